//go:build slow || long

package service_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/attention"
)

func TestOnlyNewestStandingOrderOfClientIsListedAsEnding(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewUndoWorld(t)
		for range 2 { // the second renews the first
			w.AllowRemovals("terraform@pve!tf", "1s")
			orders, _, err := w.Service.StandingDesk.List(t.Context())
			sitetest.NoError(t, err)
			got := service.EntriesOf(t, w.Service, attention.OrderEnds)
			if len(got) != 1 || !strings.HasSuffix(got[0].Remedy, "writ standing renew "+string(orders[0].Nonce[:8])) {
				t.Errorf("got %+v", got)
			}
		}
	})
}
