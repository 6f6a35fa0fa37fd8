package proxmox_test

import (
	"slices"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

func TestPlanSaysWhetherABackupIsVerified(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Guest(pvesim.QEMU)
	r.Sim.AddStorage(pvesim.Storage{ID: "pbs", Type: "pbs", Content: []string{"backup"}})
	backup, err := r.Sim.AddBackup(107, "pbs")
	if err != nil {
		t.Fatal(err)
	}
	archive := backup.VolID
	for _, state := range []string{"", "ok", "failed"} {
		if state != "" {
			r.Add(r.Sim.VerifyBackup(backup.Node, archive, state))
		}
		p := r.Plan(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU))
		i := slices.IndexFunc(p.Remains, func(i op.PlanItem) bool { return i.Name == archive })
		if i < 0 || p.Remains[i].Verification != state {
			t.Errorf("verification %q: got %+v", state, p.Remains)
		}
		p = r.Plan(op.Intent{Class: op.BackupDelete, Target: op.Target{Node: backup.Node, Volume: archive}})
		if len(p.TakesAway) != 1 || p.TakesAway[0].Verification != state {
			t.Errorf("verification %q, of the backup itself: got %+v", state, p.TakesAway)
		}
	}
}
