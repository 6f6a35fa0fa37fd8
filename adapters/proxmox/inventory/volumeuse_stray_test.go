package inventory_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

// destroyWithStray orders a destroy that takes unreferenced disks along.
func destroyWithStray(kind pvesim.Kind) op.Intent {
	in := proxmoxtest.GuestIntent(op.GuestDestroy, kind)
	in.Params.DestroyUnreferencedDisks = new(true)
	return in
}

func TestDestroyWithUnreferencedDisks(t *testing.T) {
	const stray = "local-lvm:vm-107-disk-7"
	for _, kind := range proxmoxtest.Kinds {
		t.Run(string(kind), func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Guest(kind)
			r.Volume(pvesim.Volume{VolID: stray, VMID: 107, Size: 1 << 30})
			r.Volume(pvesim.Volume{VolID: "local-lvm:vm-108-disk-0", VMID: 108, Size: 1 << 30})
			if p := r.Plan(proxmoxtest.GuestIntent(op.GuestDestroy, kind)); proxmoxtest.TakesAway(p, stray) {
				t.Error("a destroy takes it away without the parameter")
			}
			in := destroyWithStray(kind)
			p := r.Plan(in)
			if !proxmoxtest.TakesAway(p, stray) || proxmoxtest.TakesAway(p, "local-lvm:vm-108-disk-0") || len(p.Obstacles) > 0 {
				t.Errorf("plan: got %s, want %s taken away, and no other's", proxmoxtest.FormatPlan(p), stray)
			}
			o := r.Order(in)
			if seen := o.L.Observed; !slices.Equal(seen.Stray, []string{stray}) || !slices.Contains(seen.Volumes, stray) {
				t.Errorf("got volumes %q, of these stray %q", seen.Volumes, seen.Stray)
			}
			o.Play().Want(t, "none", op.EffectDone)
			for _, v := range r.Sim.Volumes() {
				if v.VMID == 107 {
					t.Errorf("%s is still there", v.VolID)
				}
			}
		})
	}
}

func TestDestroySparesUnreferencedDisksInUse(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(*proxmoxtest.ClassRig)
		says string
	}{
		"another guest uses it": {func(r *proxmoxtest.ClassRig) {
			r.Neighbour(106, "pve1", pvesim.QEMU, map[string]string{"scsi5": "local-lvm:vm-107-disk-7"})
		}, "users: other guests use disks that are its own (qemu/106 scsi5"},
		"it is where the guest has nothing": {func(r *proxmoxtest.ClassRig) {
			r.NAS()
			r.Volume(pvesim.Volume{VolID: "nas:107/vm-107-disk-8.raw", VMID: 107, Size: 1 << 30})
		}, "are on storages where it has no others (nas:107/vm-107-disk-8.raw)"},
		"not everything can be seen": {func(r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{
				ID: "nas", Type: "nfs", Server: "nas.example", Export: "/disks", Content: []string{"images"}, Offline: true,
			})
		}, "is not active on node pve1: bring the storage back, or leave destroy_unreferenced_disks out. " +
			"If the storage is gone for good, disable it: any disks on it then stay behind"},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Guest(pvesim.QEMU)
			r.Volume(pvesim.Volume{VolID: "local-lvm:vm-107-disk-7", VMID: 107, Size: 1 << 30})
			c.do(r)
			if got := r.Plan(destroyWithStray(pvesim.QEMU)).Obstacles.String(); !strings.Contains(got, c.says) {
				t.Errorf("got obstacles %q, want %q", got, c.says)
			}
		})
	}
}

// A storage that two definitions name lists one disk twice.
func TestOneDiskUnderTwoNamesIsNotStray(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.NAS()
	r.Sim.AddStorage(pvesim.Storage{ID: "by-hand", Type: "dir", Path: "/mnt/pve/nas", Content: []string{"images"}})
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks = []string{"nas:1"} })
	in := destroyWithStray(pvesim.QEMU)
	if o := r.Order(in); len(o.L.Observed.Stray) > 0 {
		t.Errorf("got stray %q, want none", o.L.Observed.Stray)
	} else {
		o.Play().Want(t, "none", op.EffectDone)
	}
}

func TestPlanShowsUnreferencedDisksOnNewContentTypes(t *testing.T) {
	const stray = "narrow:vm-107-disk-7"
	for _, c := range []struct {
		kind    pvesim.Kind
		content string
		taken   bool
	}{
		{pvesim.QEMU, "vm-vol", true},
		{pvesim.QEMU, "vm-state", true},
		{pvesim.QEMU, "ct-vol", false},
		{pvesim.LXC, "ct-vol", true},
		{pvesim.LXC, "vm-vol", false},
	} {
		t.Run(string(c.kind)+" on "+c.content, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true, func(o *pvesim.Options) { o.Release = "9.3" })
			r.Sim.AddStorage(pvesim.Storage{ID: "narrow", Type: "zfspool", Content: []string{c.content}})
			r.Guest(c.kind)
			r.Volume(pvesim.Volume{VolID: stray, VMID: 107, Size: 1 << 30})
			in := destroyWithStray(c.kind)
			if p := r.Plan(in); proxmoxtest.TakesAway(p, stray) != c.taken {
				t.Errorf("plan: got %s, want %s taken away: %v", proxmoxtest.FormatPlan(p), stray, c.taken)
			}
			r.Order(in).Play().Want(t, "none", op.EffectDone)
			if left := slices.ContainsFunc(r.Sim.Volumes(), func(v pvesim.Volume) bool { return v.VolID == stray }); left == c.taken {
				t.Errorf("the host left the disk: got %v, want %v", left, !c.taken)
			}
		})
	}
}
