package executor_test

import (
	"slices"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func TestObserveReportsChangesThatShutdownWouldApply(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	r.Guest(pvesim.QEMU)
	r.Sim.PowerGuest(107, true)
	r.Sim.InterruptWrite(107, "memory", "4096")
	in := keeper.MarkIntent(proxmoxtest.Target(op.QEMU, 107))
	seen, err := r.Host.Executors()[in.Class].Observe(t.Context(), host.Attempt{Intent: in})
	if c := seen.Config; err != nil || len(c.Pending) > 0 || !slices.Equal(c.PendingUntilStop, []string{"memory"}) {
		t.Errorf("got %+v and error %v, want memory to be pending until the stop", c, err)
	}
}
