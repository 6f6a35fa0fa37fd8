package executor_test

import (
	"fmt"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

// A task reads the guest's configuration again in later stages, and then fails with the same texts as at its start.
func TestConfigChangedDuringTaskIsNoProof(t *testing.T) {
	t.Parallel()
	moved := func(r *proxmoxtest.ClassRig) { _ = r.Sim.MoveConfig(107, "pve2") }
	dropped := func(r *proxmoxtest.ClassRig) { r.Sim.DropSnapshot(107, proxmoxtest.Before) }
	const noConfig, noSnapshot = ".conf' does not exist", "snapshot 'before-upgrade' does not exist"
	for _, c := range []struct {
		class     op.Class
		kind      pvesim.Kind
		stage     string
		meanwhile func(*proxmoxtest.ClassRig)
		text      string
	}{
		{op.SnapshotRollback, pvesim.QEMU, cluster.StageFinish, moved, noConfig},
		{op.SnapshotRollback, pvesim.LXC, cluster.StageFinish, dropped, noSnapshot},
		{op.SnapshotDelete, pvesim.LXC, cluster.StageFinish, moved, noConfig},
		{op.SnapshotDelete, pvesim.QEMU, cluster.StageFinish, dropped, noSnapshot},
		{op.SnapshotCreate, pvesim.QEMU, cluster.StageFinish, moved, noConfig},
		{op.GuestReboot, pvesim.LXC, cluster.StageUp, moved, noConfig},
	} {
		t.Run(fmt.Sprint(c.class, " ", c.kind), func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				o := r.Order(r.Live(c.class, c.kind))
				held := r.Fault(cluster.Fault{Kind: cluster.TaskHold, VMID: 107, Stage: c.stage})
				upid, err := o.Launch(t.Context())
				c.meanwhile(r)
				held.Release()
				o.Settle(upid, err).Want(t, "none", op.EffectPartial, c.text)
			})
		})
	}
}

// On another node, nothing shows whether a running guest was stopped in between.
func TestMigratedGuestLeavesTheOutcomeUnknown(t *testing.T) {
	for _, class := range []op.Class{op.GuestStop, op.SnapshotRollback} {
		r := proxmoxtest.NewClassRig(t, true)
		e := r.Order(r.Live(class, pvesim.QEMU)).PlayAfter(func() { _ = r.Sim.MoveGuest(107, "pve2") })
		e.Want(t, "none", op.EffectUnknown, "can't tell")
	}
}

func TestLateErrorsAreNoProof(t *testing.T) {
	t.Parallel()
	live := func(class op.Class) func(*proxmoxtest.ClassRig) op.Intent {
		return func(r *proxmoxtest.ClassRig) op.Intent { return r.Live(class, pvesim.QEMU) }
	}
	thinPool := func(r *proxmoxtest.ClassRig) op.Intent {
		r.Pools()
		return proxmoxtest.WipeOf(proxmoxtest.ThinPool, proxmoxtest.WithCleanup)
	}
	onLVM := func(r *proxmoxtest.ClassRig) op.Intent {
		r.Storages()
		r.Volume(pvesim.Volume{VolID: "thick:vm-107-disk-9", VMID: 107})
		return proxmoxtest.DeletionOf("thick:vm-107-disk-9")
	}
	const snapshot = "vg/snap_vm-107-disk-9_old.qcow2"
	for _, c := range []struct {
		name        string
		intent      func(*proxmoxtest.ClassRig) op.Intent
		stage, text string
		want        op.Effect
	}{
		{"thin pool", thinPool, cluster.StageCheck, "no such volume group 'vg2'", op.EffectPartial},
		{
			"volume on LVM", onLVM, cluster.StageEnd,
			"lvremove '" + snapshot + "' error:   Failed to find logical volume \"" + snapshot + "\"", op.EffectDone,
		},
		{
			"rollback to a template", live(op.SnapshotRollback), cluster.StageFinish,
			"you can't rollback if vm is a template", op.EffectPartial,
		},
		{
			"rollback to an incomplete snapshot", live(op.SnapshotRollback), cluster.StageFinish,
			"unable to rollback to incomplete snapshot (snapstate = delete)", op.EffectPartial,
		},
		{
			"shutdown", live(op.GuestShutdown), cluster.StageEnd,
			"unable to find configuration file for VM 107 on node 'pve1'", op.EffectUnknown,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				o := r.Order(c.intent(r))
				r.Fault(cluster.Fault{Kind: cluster.TaskFail, Stage: c.stage, Text: c.text})
				o.Play().Want(t, "none", c.want, c.text)
			})
		})
	}
}

func TestRefusedRollbackHasRemovedReplicationSnapshots(t *testing.T) {
	proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
		r.Sim.AddStorage(pvesim.Storage{ID: "tank", Type: "zfspool", Content: []string{"images"}})
		r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks, g.Snapshots = []string{"tank:1"}, []string{proxmoxtest.Before} })
		r.Sim.AddReplication(107, "pve2")
		r.Sim.RunReplication(107)
		in := proxmoxtest.GuestIntent(op.SnapshotRollback, pvesim.QEMU)
		in.Params.Snapshot = proxmoxtest.Before
		e := r.Order(in).PlayAfter(func() { r.Sim.EditGuest(107, map[string]string{"lock": "backup"}) })
		e.Want(t, "none", op.EffectPartial, "VM is locked (backup)", "removing replication snapshot")
	})
}

func TestRefusedStopHasAbortedAShutdown(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false) // only a shared token may abort tasks
	in := r.Live(op.GuestStop, pvesim.QEMU)
	in.Params.OverruleShutdown = new(true)
	r.Fault(cluster.Fault{Kind: cluster.TaskHold, TaskType: "qmshutdown", Stage: cluster.StageAct})
	r.Fault(cluster.Fault{
		Kind: cluster.TaskFail, TaskType: "qmstop", Stage: cluster.StageLock,
		Text: "can't lock file '/var/lock/qemu-server/lock-107.conf' - got timeout",
	})
	e := r.Order(in).PlayAfter(func() { r.AsRoot("POST", "/nodes/pve1/qemu/107/status/shutdown") })
	e.Want(t, "none", op.EffectPartial, "overruled qmshutdown tasks")
}
