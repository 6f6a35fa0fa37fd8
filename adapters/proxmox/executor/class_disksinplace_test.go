package executor_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/slowtest"
)

// disksOf returns the disks of guest 107 on all nodes.
func disksOf(r *proxmoxtest.ClassRig) []pvesim.Volume {
	return slices.DeleteFunc(r.Sim.Volumes(), func(v pvesim.Volume) bool { return v.VMID != 107 || v.Content == "backup" })
}

// onBoth creates other volumes of the same names on pve2.
func onBoth(size func(int64) int64) func(*proxmoxtest.ClassRig) {
	return func(r *proxmoxtest.ClassRig) {
		for _, v := range disksOf(r) {
			v.Node, v.Size = "pve2", size(v.Size)
			r.Add(r.Sim.AddVolume(v))
		}
	}
}

// turnOff turns pve1 off, and connects to pve2.
func turnOff(r *proxmoxtest.ClassRig) {
	r.Node("pve1", pvesim.NodeControl{Up: new(false)})
	r.Conf.BaseURL = r.Conf.Nodes["pve2"]
	r.Host = proxmoxtest.NewHost(r.T, r.Conf)
}

// resize changes the sizes of the disks behind the configuration's back.
func resize(r *proxmoxtest.ClassRig) {
	for _, v := range disksOf(r) {
		r.Sim.DropVolume(v.Node, v.VolID)
		v.Size = larger(v.Size)
		r.Add(r.Sim.AddVolume(v))
	}
}

func asLarge(n int64) int64 { return n }
func larger(n int64) int64  { return n + 32<<20 }

// On local storages, a name can mean another volume on each node.
func TestOpsRequireTheGuestsOwnVolumes(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	move := func(r *proxmoxtest.ClassRig) { r.Add(r.Sim.MoveConfig(107, "pve2")) }
	for _, c := range []struct {
		name    string
		changes []func(*proxmoxtest.ClassRig)
		says    []string // empty: the op can run
	}{
		{"nothing has changed", nil, nil},
		{
			"migrated with its disks",
			[]func(*proxmoxtest.ClassRig){func(r *proxmoxtest.ClassRig) { r.Add(r.Sim.MoveGuest(107, "pve2")) }},
			nil,
		},
		{
			"moved without its disks",
			[]func(*proxmoxtest.ClassRig){move},
			[]string{"disk-0, local-lvm:vm-107-disk-1: node pve2 does not have it, but node pve1", "move"},
		},
		{"moved to a node without the storage", []func(*proxmoxtest.ClassRig){func(r *proxmoxtest.ClassRig) {
			r.Sim.EditStorage("local-lvm", func(st *pvesim.Storage) { st.Nodes = []string{"pve1"} })
		}, move}, []string{"disk-0, local-lvm:vm-107-disk-1: node pve2 does not have it, but node pve1"}},
		{
			"moved to a node with volumes of the same names and sizes",
			[]func(*proxmoxtest.ClassRig){onBoth(asLarge), move},
			[]string{"disk-0, local-lvm:vm-107-disk-1: node pve2 has it", "so has node pve1"},
		},
		{
			"moved to a node with larger volumes",
			[]func(*proxmoxtest.ClassRig){onBoth(larger), move},
			[]string{"the guest's configuration says", "rescan --vmid 107"},
		},
		{
			"moved there and back", []func(*proxmoxtest.ClassRig){
				move, func(r *proxmoxtest.ClassRig) { r.Add(r.Sim.MoveConfig(107, "pve1")) },
			}, nil,
		},
		{"volumes of the same names on another node", []func(*proxmoxtest.ClassRig){onBoth(asLarge)}, []string{"so has node pve2"}},
		{"half of its disks moved", []func(*proxmoxtest.ClassRig){func(r *proxmoxtest.ClassRig) {
			disk := disksOf(r)[0]
			r.Sim.DropVolume("pve1", disk.VolID)
			disk.Node = "pve2"
			r.Add(r.Sim.AddVolume(disk))
		}}, []string{"disk-0: node pve1 does not have it, but node pve2"}},
		{
			"resized by hand",
			[]func(*proxmoxtest.ClassRig){resize},
			[]string{"on node pve1 it has", "the guest's configuration says", "rescan --vmid 107 on node pve1"},
		},
		{"resized by hand, on a storage that no other node has", []func(*proxmoxtest.ClassRig){func(r *proxmoxtest.ClassRig) {
			r.Sim.EditStorage("local-lvm", func(st *pvesim.Storage) { st.Nodes = []string{"pve1"} })
		}, resize}, []string{"on node pve1 it has", "the guest's configuration says", "rescan --vmid 107 on node pve1"}},
		{
			"moved to the target of a replication that never ran",
			[]func(*proxmoxtest.ClassRig){func(r *proxmoxtest.ClassRig) { r.Sim.AddReplication(107, "pve2") }, move},
			[]string{"disk-0, local-lvm:vm-107-disk-1: node pve2 does not have it, but node pve1"},
		},
		{
			"moved while the old node is off",
			[]func(*proxmoxtest.ClassRig){onBoth(asLarge), move, turnOff},
			[]string{"pve1", "turn that node on"},
		},
	} {
		for _, class := range proxmoxtest.TakingDisks() {
			for _, kind := range proxmoxtest.Kinds {
				t.Run(string(class)+" of a "+string(kind)+" guest: "+c.name, func(t *testing.T) {
					r := proxmoxtest.NewClassRig(t, false)
					in := r.Fit(class, kind)
					for _, change := range c.changes {
						change(r)
					}
					got := strings.Join(r.Obstacles(in), "; ")
					if len(c.says) == 0 && got != "" {
						t.Errorf("got %q, want nothing in the way", got)
					}
					for _, want := range c.says {
						if !strings.Contains(got, want) {
							t.Errorf("got %q, want it to say %q", got, want)
						}
					}
				})
			}
		}
	}
}

// A volume group with large extents makes small disks larger than the host notes.
func TestDestroyIgnoresFixedDiskSizes(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	r.Guest(pvesim.QEMU)
	drives := make(map[string]string)
	for i, key := range []string{"efidisk0", "tpmstate0", "ide2"} {
		volid := fmt.Sprintf("local-lvm:vm-107-disk-%d", 7+i)
		if key == "ide2" {
			volid = "local-lvm:vm-107-cloudinit"
		}
		r.Volume(pvesim.Volume{VolID: volid, VMID: 107, Size: 32 << 20})
		drives[key] = volid + ",size=4M"
	}
	drives["ide2"] += ",media=cdrom"
	r.Sim.EditGuest(107, drives)
	if seen, got := r.Look(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)); got != "" || len(seen.Volumes) != 5 {
		t.Errorf("got %q and the volumes %q, want nothing in the way of five", got, seen.Volumes)
	}
}

// A missing volume doesn't stop a destroy, so that an interrupted one can be repeated. But a
// node that is off may have it.
func TestDestroyWithMissingDisks(t *testing.T) {
	lose := func(r *proxmoxtest.ClassRig) {
		if disk := disksOf(r)[0]; !r.Sim.DropVolume(disk.Node, disk.VolID) {
			r.T.Fatal("there is no disk to lose")
		}
	}
	move := func(r *proxmoxtest.ClassRig) { r.Add(r.Sim.MoveGuest(107, "pve2")) }
	for _, c := range []struct {
		name             string
		before           []func(*proxmoxtest.ClassRig) // the plan is made
		after            []func(*proxmoxtest.ClassRig)
		planned, without string // what keeps it from running, signed with the plan and without one
	}{
		{name: "gone before it was signed", before: []func(*proxmoxtest.ClassRig){lose}},
		{
			name: "gone since it was signed", after: []func(*proxmoxtest.ClassRig){lose},
			planned: "local-lvm:vm-107-disk-0 is missing on node pve1",
		},
		{
			name: "gone before it was signed, with a node off", before: []func(*proxmoxtest.ClassRig){move, lose, turnOff},
			without: "node pve1, which can't be asked, may have it",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, false)
			in := r.Fit(op.GuestDestroy, pvesim.QEMU)
			for _, change := range c.before {
				change(r)
			}
			at, _ := r.Sim.Guest(107)
			in.Target.Node = at.Node
			digest, err := r.Plan(in).Digest()
			r.Add(err)
			for _, change := range c.after {
				change(r)
			}
			for plan, want := range map[string]string{digest.String(): c.planned, "": c.without} {
				seen, err := r.Host.Executors()[in.Class].Observe(t.Context(), host.Attempt{Intent: in, Planned: plan != ""})
				r.Add(err)
				expect := signedop.ExpectSeen(in, seen, false)
				expect.Plan = plan
				got := host.Unmet(in, signedop.Document{Expect: expect}, seen).String()
				if (got == "") != (want == "") || !strings.Contains(got, want) {
					t.Errorf("signed with plan %q: got %q, want %q", plan, got, want)
				}
			}
		})
	}
}

// The host would roll back the disks before the missing one, and leave the guest locked.
func TestSnapshotOpsRequireAllDisks(t *testing.T) {
	for _, class := range []op.Class{op.SnapshotRollback, op.SnapshotDelete} {
		r := proxmoxtest.NewClassRig(t, false)
		in := r.Fit(class, pvesim.QEMU)
		r.Sim.DropVolume("pve1", "local-lvm:vm-107-disk-1")
		_, got := r.Look(in)
		if !strings.Contains(got, "local-lvm:vm-107-disk-1 is missing on node pve1") || !strings.Contains(got, "restore the guest") {
			t.Errorf("%s: got %q, want the volume, its node and advice", class, got)
		}
	}
}

// If a guest moved without its disks, those on the old node are still in use.
func TestVolumeDeleteSparesDisksOfGuestThatMoved(t *testing.T) {
	for _, storage := range []string{"local-lvm", "local", "tank"} {
		for _, c := range []struct {
			name   string
			change func(*proxmoxtest.ClassRig)
			says   string
		}{
			{"the guest's node lacks the disk", func(*proxmoxtest.ClassRig) {}, "on node pve2, which does not have this volume"},
			{"the guest's node lacks the storage", func(r *proxmoxtest.ClassRig) {
				r.Sim.EditStorage(storage, func(st *pvesim.Storage) { st.Nodes = []string{"pve1"} })
			}, "on node pve2, which does not have this volume"},
			{"the guest's node has a disk of that name", onBoth(larger), ""},
			{
				"the guest's node is off",
				func(r *proxmoxtest.ClassRig) { r.Node("pve2", pvesim.NodeControl{Up: new(false)}) }, "turn them on",
			},
		} {
			t.Run(storage+": "+c.name, func(t *testing.T) {
				r := proxmoxtest.NewClassRig(t, false)
				r.Storages()
				r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks = []string{storage + ":1"} })
				in := proxmoxtest.DeletionOf(disksOf(r)[0].VolID)
				r.Add(r.Sim.MoveConfig(107, "pve2"))
				c.change(r)
				if _, got := r.Look(in); (got == "") != (c.says == "") || !strings.Contains(got, c.says) {
					t.Errorf("got %q, want %q", got, c.says)
				}
			})
		}
	}
}

// Kubernetes names volumes for a VMID that no guest has.
func TestVolumeDeleteSparesAttachedVolumeOfGuestThatMoved(t *testing.T) {
	const volume = "local-lvm:vm-9999-pvc-1"
	r := proxmoxtest.NewClassRig(t, false)
	r.Guest(pvesim.QEMU)
	r.Volume(pvesim.Volume{VolID: volume, VMID: 9999})
	r.Sim.EditGuest(107, map[string]string{"scsi5": volume + ",size=1M"})
	r.Add(r.Sim.MoveConfig(107, "pve2"))
	if _, got := r.Look(proxmoxtest.DeletionOf(volume)); !strings.Contains(got, "in use by qemu/107 scsi5") {
		t.Errorf("got %q, want it to be in use", got)
	}
}

// The disk moves to another node after the last look.
func TestDestroyLeavesDisksBehindOnOtherNodes(t *testing.T) {
	for _, kind := range proxmoxtest.Kinds {
		t.Run(string(kind), func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Guest(kind, func(g *pvesim.Guest) { g.Disks = []string{"local:1", "local-lvm:1"} })
			o := r.Order(proxmoxtest.GuestIntent(op.GuestDestroy, kind))
			e := o.PlayAfter(func() {
				disk := disksOf(r)[1]
				r.Sim.DropVolume("pve1", disk.VolID)
				disk.Node = "pve2"
				r.Add(r.Sim.AddVolume(disk))
			})
			e.Want(t, "none", op.EffectDone, "left behind")
			if got := e.Finding.Residue; len(got) != 1 || !strings.HasSuffix(got[0], " on node pve2") {
				t.Errorf("left behind: got %q, want the disk on pve2", got)
			}
		})
	}
	t.Run("gone from everywhere", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, true)
		r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks = []string{"local:1"} })
		o := r.Order(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU))
		e := o.PlayAfter(func() { r.Sim.DropVolume("pve1", "local:107/vm-107-disk-0.raw") })
		e.Want(t, "none", op.EffectDone, "by the task's log it did not exist")
		if len(e.Finding.Residue) == 0 {
			t.Error("the disk isn't reported as left behind")
		}
	})
}

// After a restore the next replication removes replicas that the guest lacks. Nothing removes those
// of a guest that was destroyed with its jobs.
func TestReplicasLeftBehind(t *testing.T) {
	for class, want := range map[op.Class]int{op.GuestDestroy: 1, op.RestoreOverwrite: 0} {
		t.Run(string(class), func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, false)
			r.Storages()
			onZFS := func(g *pvesim.Guest) { g.Disks = []string{"tank:1"} }
			var o *proxmoxtest.Order
			if class == op.GuestDestroy {
				r.Guest(pvesim.QEMU, onZFS)
				in := proxmoxtest.GuestIntent(class, pvesim.QEMU)
				in.Params.Purge = new(true)
				o = r.Order(in)
			} else {
				o = r.Restore(pvesim.QEMU, onZFS)
			}
			r.Sim.AddReplication(107, "pve2")
			r.Sim.RunReplication(107)
			if got := r.Obstacles(o.A.Intent); len(got) > 0 {
				t.Errorf("got %q, want no obstacle from replicas", got)
			}
			if got := o.PlayAfter(func() {}).Finding; got.Evidence.Effect != op.EffectDone || len(got.Residue) != want {
				t.Errorf("got %s with %q left behind, want it done with %d left", got.Evidence.Effect, got.Residue, want)
			}
		})
	}
}

// The interrupted destroy has removed the guest's volumes, but not its configuration and the replicas.
func TestRepeatDestroyOfReplicatedGuest(t *testing.T) {
	for _, off := range []bool{false, true} {
		t.Run(fmt.Sprint("target of the replication off: ", off), func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, false)
			r.Storages()
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks = []string{"tank:1", "tank:1"} })
			r.Sim.AddReplication(107, "pve2")
			r.Sim.RunReplication(107)
			in := proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)
			in.Params.Purge = new(true)
			r.Fault(cluster.Fault{Kind: cluster.TaskKill, VMID: 107, Stage: cluster.StageZombie})
			r.AsRoot("DELETE", "/nodes/pve1/qemu/107?purge=1")
			if left := disksOf(r); len(left) != 2 || left[0].Node != "pve2" {
				t.Fatalf("got %+v, want the replicas alone", left)
			}
			if off {
				r.Node("pve2", pvesim.NodeControl{Up: new(false)})
				r.Node("pve1", pvesim.NodeControl{Quorate: new(true)})
			}
			if got := r.Obstacles(in); len(got) > 0 {
				t.Fatalf("got %q, want nothing in the way of the next destroy", got)
			}
			r.Order(in).Play().Want(t, "none", op.EffectDone)
		})
	}
}

func TestDestroyNamesNodesThatMayHaveDisks(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	r.Guest(pvesim.QEMU)
	onBoth(asLarge)(r)
	r.Add(r.Sim.MoveConfig(107, "pve2"))
	turnOff(r)
	in := proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)
	in.Target.Node = "pve2"
	r.Order(in).PlayAfter(func() {}).Want(t, "none", op.EffectDone, "may have volumes of these names: pve1")
}
