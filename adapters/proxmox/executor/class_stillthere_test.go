package executor_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/domain/op"
)

// The task reports success, but the node still lists the same pool.
func TestWipeLeavesPool(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Pools()
	o := r.Order(proxmoxtest.WipeOf(proxmoxtest.ZFSPool))
	upid, err := o.Launch(t.Context())
	e := r.Sim.AddDiskPool(pvesim.DiskPool{
		Node: "pve1", Kind: storage.PoolZFS, Name: "tank", Size: o.L.Observed.Pool.Size, Members: o.L.Observed.Pool.Members,
	})
	if e != nil {
		t.Fatal(e)
	}
	o.Settle(upid, err).Want(t, "none", op.EffectUnknown, "is there, with the same members", "yet the task ended with")
}

// The task was killed, and then another one made a backup.
func TestBackupByAnotherTask(t *testing.T) {
	proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
		o := r.Dump(pvesim.QEMU)
		r.Fault(cluster.Fault{Kind: cluster.TaskKill, TaskType: "vzdump", Stage: "job"})
		upid, err := o.Launch(t.Context())
		r.Backup(107)
		o.Settle(upid, err).Want(t, "none", op.EffectUnknown, "can't tell whether the attempt made one of them", "unexpected status")
	})
}

func TestDeletedSnapshotRecreated(t *testing.T) {
	proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
		o := r.Order(r.Live(op.SnapshotDelete, pvesim.QEMU))
		r.Fault(cluster.Fault{Kind: cluster.TaskFail, VMID: 107, Stage: "end", Text: "out of memory"})
		upid, err := o.Launch(t.Context())
		byRoot("POST", "/nodes/pve1/qemu/107/snapshot?snapname=before-upgrade")(r)
		o.Settle(upid, err).Want(t, "none", op.EffectDone, "has no such snapshot before-upgrade any more")
	})
}
