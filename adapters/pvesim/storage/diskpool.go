package storage

import (
	"maps"
	"slices"
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// poolKind has the differences in the removal of the kinds of pools.
type poolKind struct {
	kind, task string
	missing    func(vg, name string) string // error for a missing pool; nil if that isn't an error
	matches    func(st *Definition, vg, name string) bool
}

var poolKinds = []poolKind{
	{PoolZFS, "zfsremove", func(_, name string) string {
		return "command 'zpool destroy " + name + "' failed: exit code 1"
	}, func(st *Definition, _, name string) bool { return st.Type == "zfspool" && topOf(st.Pool) == name }},
	{PoolLVM, "lvmremove", func(_, name string) string {
		return "no such volume group '" + name + "'"
	}, func(st *Definition, _, name string) bool { return st.Type == "lvm" && st.VG == name }},
	{PoolLVMThin, "lvmthinremove", func(vg, name string) string {
		return "no such thin pool " + vg + "/" + name
	}, func(st *Definition, vg, name string) bool {
		return st.Type == "lvmthin" && st.VG == vg && st.ThinPool == name
	}},
	{PoolDirectory, "dirremove", nil, func(st *Definition, _, name string) bool {
		return st.Type == "dir" && st.Path == "/mnt/pve/"+name
	}},
}

// removePool is DELETE of a pool, a volume group, a thin pool or a directory. Nothing checks whether it is in use.
// (pve-storage: PVE::API2::Disks::ZFS, ::LVM, ::LVMThin and ::Directory, delete)
func removePool(k poolKind) func(*call) {
	return func(c *call) {
		if c.On("cleanup-config") {
			if text := c.Rights().All("/storage", "Datastore.Allocate"); text != "" {
				c.Forbid(text)
				return
			}
		}
		r := &poolRemoval{
			s: c.s, poolKind: k, name: c.Params["name"], vg: c.Params["volume-group"],
			config: c.On("cleanup-config"), disks: c.On("cleanup-disks"),
		}
		id := r.name
		if k.kind == PoolLVMThin {
			id = r.vg + "-" + r.name
		}
		c.s.tasks.Fork(c.Call, k.task, id, c.s.tasks.StartStage(),
			cluster.Stage{Name: cluster.StageLock, Wait: func(t *cluster.Task, resume func(string)) {
				t.TakeLock(diskLock(t.Node), cluster.LockTimeout, cluster.LockFailure("/run/lock/pve-diskmanage.lck"), resume)
			}}, cluster.Instant(cluster.StageDestroy, c.s.cluster.Pace.Volume, r.destroy))
	}
}

type poolRemoval struct {
	s *Storages
	poolKind
	name, vg      string
	config, disks bool

	configErr string
}

// destroy destroys the pool and plans the cleanup. Later failures don't bring it back.
func (r *poolRemoval) destroy(t *cluster.Task) string {
	h := r.s.HardwareOf(t.Node)
	p := h.Pool(r.kind, r.vg, r.name)
	if p == nil && r.missing != nil {
		if r.kind == PoolZFS {
			t.Print("cannot open '" + r.name + "': no such pool")
		}
		return r.missing(r.vg, r.name)
	}

	var members []string
	if p != nil {
		members = r.members(t, p)
		r.dropVolumes(t)
		r.dropUnlisted(t, p)
		h.Pools = slices.DeleteFunc(h.Pools, func(o *DiskPool) bool {
			thinPoolInside := r.kind == PoolLVM && o.Kind == PoolLVMThin && o.VG == r.name
			return o == p || thinPoolInside
		})
		r.mark(t, p)
		r.s.tasks.Record(t, cluster.Effect{Kind: cluster.PoolDestroyed, Device: r.device()})
	}
	if r.kind == PoolLVM {
		t.Print("  Volume group \"" + r.name + "\" successfully removed")
	}

	var plan []cluster.Stage
	if r.config {
		plan = append(plan, cluster.Stage{Name: cluster.StageConfig, Takes: r.s.cluster.Pace.Cleanup, Wait: r.cleanConfig})
	}
	if r.disks {
		if r.kind == PoolLVMThin {
			plan = append(plan, cluster.Instant(cluster.StageCheck, 0, r.groupUnused))
		}
		for i, dev := range members {
			plan = append(plan, r.wipe(i, dev))
		}
	}

	t.Prepend(append(plan, cluster.Instant(cluster.StageEnd, 0, func(*cluster.Task) string {
		if r.configErr != "" {
			return "config cleanup failed - " + r.configErr
		}
		return ""
	}))...)
	return ""
}

func (r *poolRemoval) device() string {
	if r.kind == PoolLVMThin {
		return r.kind + ":" + r.vg + "/" + r.name
	}
	return r.kind + ":" + r.name
}

// members returns the devices to wipe: for a thin pool those of its volume group, and for a directory on a disk's only partition
// the whole disk.
func (r *poolRemoval) members(t *cluster.Task, p *DiskPool) []string {
	h := r.s.HardwareOf(t.Node)
	devs := p.Members
	if g := h.Pool(PoolLVM, "", r.vg); r.kind == PoolLVMThin && g != nil {
		devs = g.Members
	}
	var out []string
	for _, dev := range devs {
		if d, part := h.find(dev); part != nil && len(d.Partitions) == 1 && r.kind == PoolDirectory {
			dev = d.DevPath
		}
		out = append(out, dev)
	}
	return out
}

// mark updates the members as the tools leave them.
func (r *poolRemoval) mark(t *cluster.Task, p *DiskPool) {
	for _, dev := range p.Members {
		d, part := r.s.HardwareOf(t.Node).find(dev)
		switch {
		case d == nil:
		case r.kind == PoolDirectory && part != nil:
			part.Mounted = false
		case r.kind == PoolDirectory:
			d.Mounted = false
		case r.kind == PoolLVM && part == nil && d.Used == "":
			d.Used = "LVM2_member" // the label of the physical volume stays
		case r.kind == PoolLVM && part != nil && part.Used == "":
			part.Used = "LVM2_member"
		}
	}
}

// dropVolumes removes the pool's volumes. For a directory, the data stay on the unmounted disk.
func (r *poolRemoval) dropVolumes(t *cluster.Task) {
	for _, id := range slices.Sorted(maps.Keys(r.s.Stores)) {
		st := r.s.Stores[id]
		thin := r.kind == PoolLVM && st.Type == "lvmthin" && st.VG == r.name
		if !thin && !r.matches(&st.Definition, r.vg, r.name) {
			continue
		}
		for _, v := range st.VolumesOn(t.Node, 0) {
			v.Drop()
			if r.kind != PoolDirectory {
				r.s.tasks.Record(t, cluster.Effect{Kind: cluster.VolumeDeleted, VMID: v.VMID, Volume: st.VolID(v), Device: r.device()})
			}
		}
	}
}

// dropUnlisted removes the thin volumes that no storage lists.
func (r *poolRemoval) dropUnlisted(t *cluster.Task, p *DiskPool) {
	if r.kind != PoolLVMThin {
		return
	}
	for i := range p.Volumes {
		name := "unlisted-" + strconv.Itoa(i)
		t.Print(removedLine(name))
		r.s.tasks.Record(t, cluster.Effect{Kind: cluster.VolumeDeleted, Volume: r.vg + "/" + name, Device: r.device()})
	}
}

func (r *poolRemoval) cleanConfig(t *cluster.Task, resume func(string)) {
	r.s.removeFromNode(t, func(st *Definition) bool { return r.matches(st, r.vg, r.name) }, func(failure string) {
		if failure != "" && t.Alive {
			t.Print(failure)
			r.configErr = failure
		}
		resume("")
	})
}

func (r *poolRemoval) groupUnused(t *cluster.Task) string {
	g := r.s.HardwareOf(t.Node).Pool(PoolLVM, "", r.vg)
	switch {
	case g == nil:
		return "no such volume group '" + r.vg + "'"
	case r.s.logicalVolumes(t.Node, g) > 0:
		return "volume group '" + r.vg + "' still in use"
	}
	return ""
}

func (r *poolRemoval) wipe(i int, dev string) cluster.Stage {
	st := r.s.wipeStage(cluster.StageWipe+":"+strconv.Itoa(i), dev)
	wipe := st.Do
	st.Do = func(t *cluster.Task) string {
		if failure := wipe(t); failure != "" {
			if r.kind == PoolDirectory {
				return failure
			}
			return "cleanup failed - " + failure
		}
		r.s.printZeroing(t, dev)
		return ""
	}
	return st
}
