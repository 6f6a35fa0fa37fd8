package executor_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

func TestSnapshotRefusals(t *testing.T) {
	t.Parallel()
	edit := func(key, value string) func(*proxmoxtest.ClassRig) {
		return func(r *proxmoxtest.ClassRig) { r.Sim.EditGuest(107, map[string]string{key: value}) }
	}
	moved := func(r *proxmoxtest.ClassRig) { _ = r.Sim.MoveGuest(107, "pve2") }
	dropped := func(r *proxmoxtest.ClassRig) { r.Sim.DropSnapshot(107, proxmoxtest.Before) }
	replicated := func(r *proxmoxtest.ClassRig) {
		r.Sim.AddReplication(107, "pve2")
		if release, ok := r.Sim.HoldMigrationLock("pve1", 107); ok {
			t.Cleanup(release)
		}
		r.Fault(cluster.Fault{
			Kind: cluster.TaskFail, Stage: cluster.StageMigration, Text: "Failed to obtain guest migration lock - replication running?",
		})
	}
	cases := []struct {
		name   string
		class  op.Class
		before func(*proxmoxtest.ClassRig)
		kind   string
		text   string // %s is VM or CT
	}{
		{"locked", op.SnapshotRollback, edit("lock", "backup"), "none", "%s is locked (backup)"},
		{"locked", op.SnapshotDelete, edit("lock", "backup"), "none", "%s is locked (backup)"},
		{"locked", op.SnapshotCreate, edit("lock", "backup"), "none", "%s is locked (backup)"},
		{"without the snapshot by now", op.SnapshotRollback, dropped, "none", "snapshot 'before-upgrade' does not exist"},
		{"without the snapshot by now", op.SnapshotDelete, dropped, "none", "snapshot 'before-upgrade' does not exist"},
		{
			"with a snapshot of the name by now", op.SnapshotCreate, func(r *proxmoxtest.ClassRig) {
				r.Sim.AddSnapshot(107, proxmoxtest.Next, "")
			}, "none", "snapshot name 'next' already used",
		},
		{"a template by now", op.SnapshotRollback, edit("template", "1"), "none", "you can't rollback if vm is a template"},
		{"a template by now", op.SnapshotCreate, edit("template", "1"), "none", "you can't take a snapshot if it's a template"},
		{"migrated", op.SnapshotDelete, moved, "none", "does not exist"},
		{"being replicated", op.SnapshotDelete, replicated, "none", "Failed to obtain guest migration lock - replication running?"},
	}
	for _, c := range cases {
		for _, kind := range proxmoxtest.Kinds {
			t.Run(fmt.Sprintf("%s of a %s guest that is %s", c.class, kind, c.name), func(t *testing.T) {
				proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
					o := r.Order(r.Live(c.class, kind))
					e := o.PlayAfter(func() { c.before(r) })
					text := c.text
					if strings.Contains(text, "%s") {
						text = fmt.Sprintf(text, map[pvesim.Kind]string{pvesim.QEMU: "VM", pvesim.LXC: "CT"}[kind])
					}
					e.Want(t, c.kind, op.EffectNone, text)
					if got := o.Kinds(); len(got) != 0 {
						t.Errorf("effects: got %v, want none", got)
					}
				})
			})
		}
	}
}

// The host refuses for a machine before it starts a task, and for a container in the task.
func TestSnapshotCreateOfAMigratedGuest(t *testing.T) {
	for kind, want := range map[pvesim.Kind]string{pvesim.QEMU: "definite", pvesim.LXC: "none"} {
		proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
			o := r.Order(r.Live(op.SnapshotCreate, kind))
			e := o.PlayAfter(func() { _ = r.Sim.MoveGuest(107, "pve2") })
			e.Want(t, want, op.EffectNone, ".conf' does not exist")
		})
	}
}

// ZFS can only roll back to the newest snapshot. The host checks that before it stops the guest.
func TestRollbackToAnOlderSnapshotOnZFS(t *testing.T) {
	for _, kind := range proxmoxtest.Kinds {
		proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{ID: "tank", Type: "zfspool", Content: []string{"images", "rootdir"}})
			r.Guest(kind, proxmoxtest.Running, func(g *pvesim.Guest) {
				g.Disks, g.Snapshots = []string{"tank:1"}, []string{proxmoxtest.Before, "newer"}
			})
			in := proxmoxtest.GuestIntent(op.SnapshotRollback, kind)
			in.Params.Snapshot = proxmoxtest.Before
			o := r.Order(in)
			o.Play().Want(t, "none", op.EffectNone, "is not most recent snapshot")
			if g, _ := r.Sim.Guest(107); !g.Running {
				t.Error("the guest was stopped")
			}
		})
	}
}

// A partly deleted snapshot can't be rolled back to.
func TestRollbackToAnIncompleteSnapshot(t *testing.T) {
	proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
		in := r.Live(op.SnapshotDelete, pvesim.QEMU)
		r.Fault(cluster.Fault{Kind: cluster.TaskFail, VMID: 107, Stage: cluster.StageVolume + "1", Text: "lvremove failed"})
		r.Order(in).Play().Want(t, "none", op.EffectPartial, "did not finish")
		r.Sim.EditGuest(107, map[string]string{"lock": ""}) // a person has unlocked it
		o := r.Order(op.Intent{Class: op.SnapshotRollback, Target: in.Target, Params: in.Params})
		if s := o.L.Observed.Snapshot; s == nil || s.State != "delete" {
			t.Errorf("observed: got %+v, want a snapshot in state delete", s)
		}
	})
}

func TestSnapshotFindings(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	const lv = "lvcreate 'pve/snap' error: out of space"
	fails := func(stage, text string) func(*proxmoxtest.ClassRig) {
		return func(r *proxmoxtest.ClassRig) {
			r.Fault(cluster.Fault{Kind: cluster.TaskFail, VMID: 107, Stage: stage, Text: text})
		}
	}
	kill := func(stage string) func(*proxmoxtest.ClassRig) {
		return func(r *proxmoxtest.ClassRig) {
			r.Fault(cluster.Fault{Kind: cluster.TaskKill, VMID: 107, Stage: stage})
		}
	}
	lost := func(r *proxmoxtest.ClassRig) {
		for _, method := range []string{"POST", "DELETE"} {
			r.Fault(cluster.Fault{Kind: cluster.FaultCut, Method: method, Path: "/nodes/*/*/107/**"})
		}
	}
	forget := func(r *proxmoxtest.ClassRig) { r.Fault(cluster.Fault{Kind: cluster.TaskForget, VMID: 107}) }
	nothing := func(*proxmoxtest.ClassRig) {}
	start := func(r *proxmoxtest.ClassRig) { r.Sim.PowerGuest(107, true) }
	flock := map[pvesim.Kind]string{
		pvesim.QEMU: "can't lock file '/var/lock/qemu-server/lock-107.conf' - got timeout",
		pvesim.LXC:  "can't lock file '/run/lock/lxc/pve-config-107.lock' - got timeout",
	}
	onPVE2 := func(method, target string) func(*proxmoxtest.ClassRig) {
		return func(r *proxmoxtest.ClassRig) {
			if err := r.Sim.MoveGuest(107, "pve2"); err != nil {
				r.T.Fatal(err)
			}
			byRoot(method, target)(r)
		}
	}
	unlisted := func(method, target string) func(*proxmoxtest.ClassRig) {
		return func(r *proxmoxtest.ClassRig) {
			forget(r)
			byRoot(method, target)(r)
		}
	}
	muchLater := func(r *proxmoxtest.ClassRig) {
		r.Shift.Store(int64(time.Hour))
		defer r.Shift.Store(0)
		r.Sim.AddSnapshot(107, proxmoxtest.Next, "")
	}
	const qemu, lxc = pvesim.QEMU, pvesim.LXC
	cases := []struct {
		name          string
		kind          pvesim.Kind
		class         op.Class
		before, after func(*proxmoxtest.ClassRig)
		want          op.Effect
		says          string
	}{
		{"fails half-way", qemu, op.SnapshotRollback, fails("volume:1", lv), nothing, op.EffectPartial, "(qm unlock 107)"},
		{"fails half-way", lxc, op.SnapshotRollback, fails("volume:1", lv), nothing, op.EffectPartial, "locked (rollback)"},
		{"fails half-way", qemu, op.SnapshotDelete, fails("volume:1", lv), nothing, op.EffectPartial, "delete it there with force"},
		{"fails half-way", lxc, op.SnapshotDelete, fails("volume:1", lv), nothing, op.EffectPartial, "did not finish"},
		{"fails half-way, and is undone", qemu, op.SnapshotCreate, fails("volume:1", lv), nothing, op.EffectNone, "has no snapshot next"},
		{"fails half-way, and is undone", lxc, op.SnapshotCreate, fails("volume:1", lv), nothing, op.EffectNone, "has no snapshot next"},

		{
			"fails with the guest stopped", qemu, op.SnapshotRollback,
			fails("mark", lv), nothing, op.EffectPartial, "as a rollback does first",
		},
		{
			"fails with the guest stopped", lxc, op.SnapshotRollback,
			fails("mark", lv), nothing, op.EffectPartial, "as a rollback does first",
		},
		{
			"fails because HA has started the guest again", qemu, op.SnapshotRollback,
			fails("mark", "unable to rollback vm 107: vm is running"), start,
			op.EffectPartial, "stopped since, as a rollback does first, and started again",
		},
		{
			"fails because HA has started the guest again", lxc, op.SnapshotRollback,
			fails("mark", "unable to rollback vm 107: vm is running"), start,
			op.EffectPartial, "stopped since, as a rollback does first, and started again",
		},
		{
			"is lost, and the guest is restarted by someone else", qemu, op.SnapshotRollback, lost,
			func(r *proxmoxtest.ClassRig) { r.Sim.PowerGuest(107, false); start(r) },
			op.EffectUnknown, "can't tell whether the task did that",
		},
		{"fails before anything", qemu, op.SnapshotRollback, fails("check", lv), nothing, op.EffectNone, "as it was, to the byte"},
		{
			"fails before anything", lxc, op.SnapshotRollback, fails("check", lv), nothing,
			op.EffectNone, "not locked, as a rollback that fails half-way leaves it",
		},
		{"fails before anything", lxc, op.SnapshotDelete, fails("check", lv), nothing, op.EffectNone, "and whole"},

		// The lock file is taken more than once: its timeout alone tells nothing.
		{"can't lock at first", qemu, op.SnapshotDelete, fails("mark", flock[qemu]), nothing, op.EffectNone, "and whole"},
		{"can't lock in the end", qemu, op.SnapshotDelete, fails("finish", flock[qemu]), nothing, op.EffectPartial, "did not finish"},
		{"can't lock at first", lxc, op.SnapshotRollback, fails("check", flock[lxc]), nothing, op.EffectNone, "as it was"},
		{"can't lock in the end", lxc, op.SnapshotRollback, fails("finish", flock[lxc]), nothing, op.EffectPartial, "locked (rollback)"},
		{"can't lock in the end", qemu, op.SnapshotRollback, fails("finish", flock[qemu]), nothing, op.EffectPartial, "locked (rollback)"},
		{"can't lock at first", qemu, op.SnapshotCreate, fails("prepare", flock[qemu]), nothing, op.EffectNone, "no snapshot next"},
		{
			"is a template, with the lock written", qemu, op.SnapshotDelete,
			fails("prepare", "you can't delete a snapshot if vm is a template"), nothing, op.EffectPartial, "did not finish",
		},

		{"ends well, with warnings", qemu, op.SnapshotDelete, fails("end", "WARNINGS: 1"), nothing, op.EffectDone, "WARNINGS: 1"},
		{"says that it ended well, and did not", qemu, op.SnapshotDelete, fails("check", "OK"), nothing, op.EffectUnknown, "still there"},
		{
			"ends well, and goes on to another snapshot", lxc, op.SnapshotRollback, nothing,
			func(r *proxmoxtest.ClassRig) { r.Sim.AddSnapshot(107, "later", "") }, op.EffectDone, "no longer comes from",
		},
		{
			"is made, and deleted by someone else", qemu, op.SnapshotCreate, nothing,
			func(r *proxmoxtest.ClassRig) { r.Sim.DropSnapshot(107, proxmoxtest.Next) }, op.EffectDone, "was deleted",
		},

		{
			"is lost, and someone else deletes it", qemu, op.SnapshotDelete, lost, func(r *proxmoxtest.ClassRig) {
				r.Sim.DropSnapshot(107, proxmoxtest.Before)
			}, op.EffectUnknown, "can't tell who deleted it",
		},
		{
			"is lost, and someone else makes it", qemu, op.SnapshotCreate, lost, func(r *proxmoxtest.ClassRig) {
				r.Sim.AddSnapshot(107, proxmoxtest.Next, "")
			}, op.EffectUnknown, "can't tell who made it",
		},
		{
			"is lost, and someone else locks the guest", lxc, op.SnapshotRollback, lost,
			func(r *proxmoxtest.ClassRig) { r.Sim.EditGuest(107, map[string]string{"lock": "rollback"}) },
			op.EffectUnknown, "can't tell by whom",
		},
		{
			"is lost, and someone else edits the guest", qemu, op.SnapshotRollback, lost,
			func(r *proxmoxtest.ClassRig) { r.Sim.EditGuest(107, map[string]string{"name": "web-2"}) },
			op.EffectUnknown, "has changed since",
		},
		{"is lost", lxc, op.SnapshotRollback, lost, nothing, op.EffectUnknown, "no task of the attempt is known"},

		{"is forgotten", qemu, op.SnapshotRollback, forget, nothing, op.EffectUnknown, "has changed since"},
		{"is forgotten", lxc, op.SnapshotDelete, forget, nothing, op.EffectUnknown, "can't tell who deleted it"},
		{"is forgotten", qemu, op.SnapshotCreate, forget, nothing, op.EffectUnknown, "can't tell who made it"},

		{
			"is killed at once, and another task does it", qemu, op.SnapshotDelete, kill("start"),
			byRoot("DELETE", "/nodes/pve1/qemu/107/snapshot/before-upgrade"), op.EffectUnknown, "it may have been task UPID:",
		},
		{
			"is killed at once, and another task does it", qemu, op.SnapshotRollback, kill("start"),
			byRoot("POST", "/nodes/pve1/qemu/107/snapshot/before-upgrade/rollback"), op.EffectUnknown, "it may have been task UPID:",
		},
		{
			"is killed at once, and another task does it", lxc, op.SnapshotCreate, kill("start"),
			byRoot("POST", "/nodes/pve1/lxc/107/snapshot?snapname=next"), op.EffectUnknown, "it may have been task UPID:",
		},
		{
			"is killed at once, and another task does it where the guest is by then", qemu, op.SnapshotDelete,
			kill("start"), onPVE2("DELETE", "/nodes/pve2/qemu/107/snapshot/before-upgrade"), op.EffectUnknown, "on node pve2 by now",
		},
		{
			"is killed at once, and another task does it where the guest is by then", lxc, op.SnapshotCreate,
			kill("start"), onPVE2("POST", "/nodes/pve2/lxc/107/snapshot?snapname=next"), op.EffectUnknown, "on node pve2 by now",
		},

		// A task may never get into its node's list, or be forgotten by it.
		{
			"is killed at once, and a task that no list shows does it", qemu, op.SnapshotDelete, kill("start"),
			unlisted("DELETE", "/nodes/pve1/qemu/107/snapshot/before-upgrade"), op.EffectUnknown, "of which only the cluster's log knows",
		},
		{
			"is killed at once, and a task that no list shows does it", qemu, op.SnapshotRollback, kill("start"),
			unlisted("POST", "/nodes/pve1/qemu/107/snapshot/before-upgrade/rollback"),
			op.EffectUnknown, "of which only the cluster's log knows",
		},
		{
			"is killed at once, and someone else makes it later", qemu, op.SnapshotCreate,
			kill("start"), muchLater, op.EffectUnknown, "another task made it",
		},
		{
			"is killed at once, and someone else makes it later", lxc, op.SnapshotCreate,
			kill("start"), muchLater, op.EffectUnknown, "another task made it",
		},
		{
			"is killed in the end, with the snapshot made", lxc, op.SnapshotCreate,
			kill("end"), nothing, op.EffectDone, "nor does the cluster's log",
		},
	}
	for _, c := range cases {
		t.Run(fmt.Sprintf("%s of %s that %s", c.class, c.kind, c.name), func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				o := r.Order(r.Live(c.class, c.kind))
				c.before(r)
				upid, err := o.Launch(t.Context())
				c.after(r)
				o.Settle(upid, err).Want(t, proxmoxtest.LaunchKind(err), c.want, c.says)
			})
		})
	}
}

// byRoot is another administrator's request.
func byRoot(method, target string) func(*proxmoxtest.ClassRig) {
	return func(r *proxmoxtest.ClassRig) { r.AsRoot(method, target) }
}

// After a reboot of the node, no process of a killed task is left. So an unchanged guest is untouched.
func TestSnapshotKilledByReboot(t *testing.T) {
	down, up := false, true
	proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
		o := r.Order(r.Live(op.SnapshotDelete, pvesim.QEMU))
		r.Fault(cluster.Fault{Kind: cluster.TaskKill, VMID: 107, Stage: cluster.StageStart})
		upid, err := o.Launch(t.Context())
		r.Node("pve1", pvesim.NodeControl{Up: &down})
		r.Node("pve1", pvesim.NodeControl{Up: &up})
		o.Settle(upid, err).Want(t, "none", op.EffectNone, "and whole")
	})
}

// A container's configuration can be identical after a rollback. If the task was killed at its very end, and the node
// rebooted, nothing shows that data was rolled back.
func TestRollbackWithoutATrace(t *testing.T) {
	down, up := false, true
	proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
		r.Guest(pvesim.LXC, func(g *pvesim.Guest) { g.Snapshots = []string{proxmoxtest.Before} })
		in := proxmoxtest.GuestIntent(op.SnapshotRollback, pvesim.LXC)
		in.Params.Snapshot = proxmoxtest.Before
		o := r.Order(in)
		r.Fault(cluster.Fault{Kind: cluster.TaskKill, VMID: 107, Stage: cluster.StageEnd})
		upid, err := o.Launch(t.Context())
		r.Node("pve1", pvesim.NodeControl{Up: &down})
		r.Node("pve1", pvesim.NodeControl{Up: &up})
		o.Settle(upid, err).Want(t, "none", op.EffectUnknown, "it could look the same after a rollback")
	})
}

// The rollback was killed half-way, and people have unlocked the guest.
func TestRollbackOfGuestUnlockedSince(t *testing.T) {
	for _, kind := range proxmoxtest.Kinds {
		for name, fault := range map[string]cluster.Fault{
			"killed": {Kind: cluster.TaskKill, VMID: 107, Stage: cluster.StageVolume + "1"},
			"failed": {Kind: cluster.TaskFail, VMID: 107, Stage: cluster.StageVolume + "1", Text: "lvcreate failed"},
		} {
			t.Run(string(kind)+" "+name, func(t *testing.T) {
				proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
					r.Guest(kind, func(g *pvesim.Guest) { g.Snapshots = []string{proxmoxtest.Before} })
					in := proxmoxtest.GuestIntent(op.SnapshotRollback, kind)
					in.Params.Snapshot = proxmoxtest.Before
					o := r.Order(in)
					r.Fault(fault)
					upid, err := o.Launch(t.Context())
					r.Node("pve1", pvesim.NodeControl{Up: new(false)})
					r.Node("pve1", pvesim.NodeControl{Up: new(true)})
					r.Sim.EditGuest(107, map[string]string{"lock": ""})
					r.Shift.Add(int64(5 * time.Second))
					o.Settle(upid, err).Want(t, "none", op.EffectUnknown)
				})
			})
		}
	}
}
