//go:build slow || long

package service

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
)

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
