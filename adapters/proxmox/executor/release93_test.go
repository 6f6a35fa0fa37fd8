package executor_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

func release93(o *pvesim.Options) { o.Release = "9.3" }

func TestRestoreOfAnotherGuestsBackup(t *testing.T) {
	for _, kind := range proxmoxtest.Kinds {
		t.Run(string(kind)+" without the signed choice", func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true, release93)
			r.Restore(kind).Play().Want(t, "none", op.EffectNone, "backup belongs to another guest")
			if g, _ := r.Sim.Guest(107); g.Lock != "" || g.Name != "web" {
				t.Errorf("guest: got %+v, want it as it was", g)
			}
		})
		t.Run(string(kind)+" with it", func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true, release93)
			r.Guest(kind)
			r.Guest(kind, func(g *pvesim.Guest) { g.VMID, g.Name, g.Disks = 106, "saved", []string{"local-lvm:1"} })
			in := proxmoxtest.RestoreOf(kind, r.Backup(106))
			in.Params.AllowIdentityMismatch = new(true)
			r.Order(in).Play().Want(t, "none", op.EffectDone)
		})
	}
}

func TestRollbackSendsTheChoiceToSetTheClock(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true, release93)
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Snapshots = []string{proxmoxtest.Before} })
	in := proxmoxtest.GuestIntent(op.SnapshotRollback, pvesim.QEMU)
	in.Params.Snapshot, in.Params.SyncTimeOnResume = proxmoxtest.Before, new(false)
	o := r.Order(in)
	if query := o.L.Request.Query; !strings.Contains(query, "sync-time-on-resume=0") {
		t.Errorf("query: got %q, want the signed choice", query)
	}
	o.Play().Want(t, "none", op.EffectDone)
}
