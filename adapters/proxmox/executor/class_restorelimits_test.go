package executor_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

func breakArchiveReads(t *testing.T, r *proxmoxtest.ClassRig) {
	t.Helper()
	if _, err := r.Sim.Inject(cluster.Fault{Kind: cluster.FaultCut, Path: "/nodes/*/vzdump/extractconfig", Times: -1}); err != nil {
		t.Fatal(err)
	}
}

func TestResultNamesDroppedKeysWithoutReadingBackup(t *testing.T) {
	r, config := proxmoxtest.NewClassRig(t, true), map[string]string{"lxc.apparmor.profile": "unconfined"}
	for i := range 35 { // more lines than the end of a log has
		config[fmt.Sprintf("lxc.net.%d.type", i)] = "empty"
	}
	r.Guest(pvesim.LXC, func(g *pvesim.Guest) { g.Config = config })
	o := r.Order(proxmoxtest.RestoreOf(pvesim.LXC, r.Backup(107)))
	breakArchiveReads(t, r)
	o.Play().Want(t, "none", op.EffectDone, op.DidNotRestore+"lxc.apparmor.profile, lxc.net.0.type")
}

func TestRestoreFromDeadStorageNamesWayOut(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	r.Guest(pvesim.LXC)
	in := proxmoxtest.RestoreOf(pvesim.LXC, r.Backup(107))
	r.Sim.RemoveStorage("local-lvm")
	if p, err := r.Host.Plan(t.Context(), in); err != nil || !strings.Contains(p.Obstacles.String(), "free VMID") {
		t.Errorf("got %q and error %v, want the advice to use a free VMID", p.Obstacles, err)
	}
}

func TestPlanShowsDamageOfAnotherGuestsBackup(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	r.Restore(pvesim.QEMU)
	r.Sim.AddStorage(pvesim.Storage{ID: "pbs", Type: "pbs", Shared: true, Content: []string{"backup"}})
	backup, _ := r.Sim.AddBackup(106, "pbs")
	if err := r.Sim.VerifyBackup("pve1", backup.VolID, "failed"); err != nil {
		t.Fatal(err)
	}
	p, err := r.Host.Plan(t.Context(), proxmoxtest.RestoreOf(pvesim.QEMU, backup.VolID))
	if got := fmt.Sprint(p.Warnings()); err != nil || !strings.Contains(got, "The backup is damaged") {
		t.Errorf("got %s and error %v, want a warning of the damage", got, err)
	}
}
