package service

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/attention"
)

func TestExpiringHostTokenIsAnnounced(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	alarms := func() []attention.Entry {
		w.service.hostToken.check(t.Context())
		return entriesOf(t, w.service, attention.Token)
	}
	expireIn := func(days int) {
		w.sim.ExpireToken(w.conf.Host.Proxmox.TokenID, clock.System{}.Now().AddDate(0, 0, days).Unix())
	}
	if got := alarms(); len(got) != 0 {
		t.Errorf("without an expiry: got %+v", got)
	}
	expireIn(10)
	if got := alarms(); len(got) != 1 || !strings.Contains(got[0].Text, "expires on") || !strings.Contains(got[0].Remedy, "writ setup") {
		t.Errorf("ten days before: got %+v", got)
	}
	later, _ := look{service: w.service, now: clock.System{}.Now().Add(11 * 24 * time.Hour)}.hostToken(t.Context())
	if len(later) != 1 || !strings.Contains(later[0].Text, "expired on") {
		t.Errorf("after the expiry: got %+v", later)
	}
	expireIn(90)
	if got := alarms(); len(got) != 0 {
		t.Errorf("after the renewal: got %+v", got)
	}
}

func TestAttemptsComplyWithTokenPolicy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newFaultWorld(t, pvesim.QEMU, nil)
		w.must(w.sim.Upgrade("9.3"))
		w.sim.SetOption("token-policy", "max-lifetime=3600,require-privilege-separation=1,disallow-expiry-extension=1")
		w.submit()
		w.settle(time.Hour)
		if _, guests, _ := w.done(); guests != 1 {
			t.Errorf("%d guests were destroyed; the op has %s", guests, w.eventTypes())
		}
	})
}
