package executor_test

import (
	"slices"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

// These rollbacks change the disks of a stopped guest, and leave its configuration as it was. None may end as "no effect".

func wantRolledBack(t *testing.T, o *proxmoxtest.Order) {
	t.Helper()
	if !slices.Contains(o.Kinds(), cluster.VolumeRolledBack) {
		t.Fatalf("got the effects %v, want a volume rolled back", o.Kinds())
	}
}

func TestUnlockDuringRollbackIsNoProofOfNoEffect(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		begin := func(t *testing.T) (r *proxmoxtest.ClassRig, o *proxmoxtest.Order, unlock func()) {
			r = newStillRig(t, true)
			in := r.Fit(op.SnapshotRollback, kind)
			r.Sim.PowerGuest(107, false)
			return r, r.Order(in), func() { r.Sim.EditGuest(107, map[string]string{"lock": ""}) }
		}

		t.Run(string(kind)+", and the task goes on", func(t *testing.T) {
			_, o, unlock := begin(t)
			ending := o.PlayAt("volume:0", unlock)

			wantRolledBack(t, o)
			ending.Want(t, "none", op.EffectPartial, "got wrong lock", "its volumes were rolled back")
		})

		t.Run(string(kind)+", and its child is killed", func(t *testing.T) {
			r, o, unlock := begin(t)
			r.Fault(cluster.Fault{Kind: cluster.TaskFail, Stage: "volume:1", Text: "command failed: got signal 9"})
			ending := o.PlayAt("volume:0", unlock)

			wantRolledBack(t, o)
			wantLate(t, ending.Finding)
		})
	}
}

func TestRollbackWhoseStartFailsIsNoProofOfNoEffect(t *testing.T) {
	r := newStillRig(t, true)
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) {
		g.Config = map[string]string{"vmgenid": "0", "ide2": "local:iso/gone.iso,media=cdrom"}
		g.Snapshots = []string{proxmoxtest.Before}
	})
	const memory = "local-lvm:vm-107-state-before"
	r.Volume(pvesim.Volume{VolID: memory, VMID: 107, Content: "images", Format: "raw"})
	r.Sim.SetSnapshotMemory(107, proxmoxtest.Before, memory)

	o := r.Order(proxmoxtest.GuestIntent(op.SnapshotRollback, pvesim.QEMU))
	ending := o.Play()

	wantRolledBack(t, o)
	ending.Want(t, "none", op.EffectUnknown, "volume 'local:iso/gone.iso' does not exist", "as it was, to the byte")
	wantLate(t, ending.Finding)
}
