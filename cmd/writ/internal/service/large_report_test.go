//go:build slow || long

package service

import (
	"context"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/period"
)

func TestOrdinaryDaysDoNotFloodTheReport(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "site")
	fillLedger(t, dir, agedPlan{periods: 3, workdays: 2, until: time.Now()})
	store, err := pebblestore.Open(filepath.Join(dir, config.LedgerFolder), pebblestore.Options{})
	sitetest.NoError(t, err)
	defer store.Close()
	noChanges := func(context.Context, io.Writer) error { return nil }
	r, err := period.Build(t.Context(), audit.NewStoreReader(store), noChanges, period.Scope{}, audit.Options{})
	sitetest.NoError(t, err)
	var page strings.Builder
	sitetest.NoError(t, r.Write(period.Origin{}, func(string) (io.Writer, error) { return &page, nil }))
	kinds := make(map[period.Kind]int)
	for _, x := range r.Exceptions {
		kinds[x.Kind]++
	}
	// In each period, carol is overruled once after a keep, and once after a decline.
	if cards := strings.Count(page.String(), "<br>carol "); kinds[period.Overruled] != 6 || kinds[period.NewRule] != 0 || cards != 2 {
		t.Errorf("got %v on %d cards, want six overruled on two", kinds, cards)
	}
}
