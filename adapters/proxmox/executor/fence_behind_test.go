package executor_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// The guest's node has an old copy of the cluster's files and still accepts the token, so the fence isn't confirmed.
func TestFenceOfANodeThatStaysBehind(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	a, l := r.Attempt(1)
	held := r.Late(l, a, cluster.PointQueue)
	r.Host.SyncTimeout = 50 * time.Millisecond
	r.Node("pve1", pvesim.NodeControl{Behind: new(true)})
	proxmoxtest.WantFence(t, r.Fence(l), false, false, "not known to refuse")

	t.Log("once it has caught up, it is known to be dead")
	r.Node("pve1", pvesim.NodeControl{Behind: new(false)})
	proxmoxtest.WantFence(t, r.Fence(l), true, false, "itself shows the token as void")
	held.Release()
	r.WantEffects(0, 0)
}
