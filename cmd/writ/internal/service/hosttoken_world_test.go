//go:build slow || long

package service_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/attention"
)

func TestExpiringHostTokenIsAnnounced(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		alarms := func() []attention.Entry {
			w.Service.CheckHostToken(t.Context())
			return service.EntriesOf(t, w.Service, attention.Token)
		}
		expireIn := func(days int) {
			w.Sim.ExpireToken(w.Conf.Host.Proxmox.TokenID, clock.System{}.Now().AddDate(0, 0, days).Unix())
		}
		if got := alarms(); len(got) != 0 {
			t.Errorf("without an expiry: got %+v", got)
		}
		expireIn(10)
		if got := alarms(); len(got) != 1 || !strings.Contains(got[0].Text, "expires on") || !strings.Contains(got[0].Remedy, "writ setup") {
			t.Errorf("ten days before: got %+v", got)
		}
		later, _ := w.Service.AttentionToHostToken(t.Context(), clock.System{}.Now().Add(11*24*time.Hour))
		if len(later) != 1 || !strings.Contains(later[0].Text, "expired on") {
			t.Errorf("after the expiry: got %+v", later)
		}
		expireIn(90)
		if got := alarms(); len(got) != 0 {
			t.Errorf("after the renewal: got %+v", got)
		}
	})
}
