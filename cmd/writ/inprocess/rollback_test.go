//go:build slow || long

package inprocess_test

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/restore"
)

func TestProgramsLearnThatAnOrderMayHaveRunAfterTheBackup(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newSite(t)
		opened := s.open(inprocess.Options{})
		requested := must(opened.Client("robot").Request(t.Context(), client.Removal("qemu", 100, "web-1", "unused")))
		sitetest.NoError(t, opened.Close())

		conf := must(config.Load(s.Config, nil))
		store := must(ledger.Open(t.Context(), conf, slog.New(slog.DiscardHandler)))
		must(ledger.AcceptRollback(t.Context(), store, conf, "disk lost", restore.Comparison{}))
		sitetest.NoError(t, store.Close())
		opened = s.open(inprocess.Options{})
		clocktest.Pass(10 * time.Second)

		r := opened.RunJob(t.Context(), destroy(100), s.writ, forbidden(t))
		if !r.Answer.MayHaveRun || r.Decision.Allowed || errors.Is(r.Err, inprocess.ErrUnknown) {
			t.Errorf("got %+v, want a final refusal of a writ that may have run", r)
		}

		order, err := opened.Client("robot").Wait(t.Context(), requested.Nonce, nil)
		if !order.MayHaveRun || err == nil || strings.Contains(err.Error(), "has not succeeded") {
			t.Errorf("got %+v, %v, want an order that may have run", order, err)
		}

		listed := false
		for entry, err := range opened.AppliedKeys(t.Context()) {
			sitetest.NoError(t, err)
			listed = listed || entry.MayHaveRun
		}
		if !listed {
			t.Error("no applied key may have run")
		}
	})
}
