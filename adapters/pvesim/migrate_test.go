package pvesim_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

func TestMigrate(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.vm(105, 1)
	const path = del105 + "/migrate"
	check(t, "unknown node", r.reason("POST", path, "target=pve9"), "no such cluster node 'pve9'")
	check(t, "same node", r.call("POST", path, admin, "target=pve1").Errors["target"], "target is local node.")
	r.sim.PowerGuest(105, true)
	check(t, "running", r.reason("POST", path, "target=pve2"), "can't migrate running VM without --online")
	check(t, "local disk", r.run("POST", path, "target=pve2&online=1"), "migration aborted")
	check(t, "still there", r.guest(105).Node, "pve1")
	check(t, "with local disk", r.run("POST", path, "target=pve2&online=1&with-local-disks=1"), "OK")
	check(t, "moved", r.guest(105).Node, "pve2")
	check(t, "running all the time", r.count(cluster.GuestStopped), 0)
}
