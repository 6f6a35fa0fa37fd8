package executor_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// The host shows a pending protection like one that is in force, but it doesn't stop a destroy.
func TestPendingProtectionConfirmsNoFence(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	a, l := r.Attempt(1)
	held := r.Late(l, a, cluster.PointFork)
	r.Sim.InterruptWrite(107, "protection", "1")
	proxmoxtest.WantFence(t, r.Fence(l), false, false, "only pending", "qm set 107 --protection 1")
	held.Release()
	if _, there := r.Sim.Guest(107); there {
		t.Error("the pending protection has stopped the destroy")
	}
}
