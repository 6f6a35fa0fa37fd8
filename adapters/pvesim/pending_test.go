package pvesim_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
)

func TestWriteToStoppedMachineAppliesPendingChanges(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.vm(105, 2)
	r.sim.EditGuest(105, map[string]string{"hotplug": "0", "memory": "32"})
	r.sim.PowerGuest(105, true)
	check(t, "change", r.call("PUT", del105+"/config", admin, "memory=48&delete=scsi1").Status, 200)
	check(t, "write while it runs", r.call("PUT", del105+"/config", admin, "protection=1").Status, 200)
	r.sim.PowerGuest(105, false)
	g, _ := r.sim.Guest(105)
	check(t, "memory in force", g.Config["memory"], "32")
	check(t, "write", r.call("PUT", del105+"/config", admin, "description=a+%0D%0A").Status, 200)
	g, _ = r.sim.Guest(105)
	check(t, "memory", g.Config["memory"], "48")
	check(t, "detached disk", g.Config["unused0"], "local-lvm:vm-105-disk-1")
	check(t, "notes", g.Description, "a")
	check(t, "long notes", r.call("PUT", del105+"/config", admin, "description="+strings.Repeat("%D0%B6", 8192)).Status, 200)
	check(t, "longer notes", r.call("PUT", del105+"/config", admin, "description="+strings.Repeat("x", 8193)).Status, 400)
}
