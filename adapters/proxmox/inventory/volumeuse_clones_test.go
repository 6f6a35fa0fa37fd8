package inventory_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

// The configurations of other guests show which of them have linked clones, where the host would refuse
// to destroy the template. No storage is listed in full for that: it takes 100 ms for each image.
func TestLinkedClones(t *testing.T) {
	for _, c := range []struct {
		kind, disk string
		depends    bool
	}{
		{"dir", "pool:1,format=qcow2", true},
		{"nfs", "pool:1", true},
		{"btrfs", "pool:1", false},
		{"lvmthin", "pool:1", false},
		{"zfspool", "pool:1", true},
		{"rbd", "pool:1", true},
	} {
		t.Run(c.kind, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, false)
			r.Sim.AddStorage(pvesim.Storage{ID: "pool", Type: c.kind, Content: []string{"images"}})
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks = []string{c.disk} })
			r.AsRoot("POST", "/nodes/pve1/qemu/107/template")
			r.AsRoot("POST", "/nodes/pve1/qemu/107/clone?newid=108")
			clone, _ := r.Sim.Guest(108)
			in := proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)
			seen, why := r.Look(in)
			if r.Calls.ListedInFull() {
				t.Error("a storage was listed in full")
			}
			if c.depends {
				if !slices.Equal(seen.Clones, clone.Disks) || !strings.HasPrefix(why, "clones: ") {
					t.Errorf("got clones %q and %q, want %q in the way", seen.Clones, why, clone.Disks)
				}
				r.Order(in).Play().Want(t, "none", op.EffectNone, "is still in use by linked cloned")
				return
			}
			if why != "" {
				t.Errorf("got %q, want nothing in the way", why)
			}
			r.Order(in).Play().Want(t, "none", op.EffectDone)
		})
	}
}

func TestHostRefusesTemplateInRecycleBinWhoseFileStorageIsNotListed(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	r.Sim.AddStorage(pvesim.Storage{ID: "pool", Type: "nfs", Content: []string{"images"}})
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks = []string{"pool:1"} })
	r.AsRoot("POST", "/nodes/pve1/qemu/107/template")
	r.AsRoot("POST", "/nodes/pve1/qemu/107/clone?newid=108")
	r.Sim.EditGuest(108, map[string]string{"scsi0": ""}) // so no configuration names the clone
	in := proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)
	r.Sim.EditGuest(107, map[string]string{"description": inventory.BinLine(strings.Repeat("a", 32), *in.Target.Guest, "2027-01-01")})
	if seen, why := r.Look(in); seen.InBin == "" || why != "" || r.Calls.ListedInFull() {
		t.Errorf("got the mark %q and the obstacle %q, and listed the storage: %v", seen.InBin, why, r.Calls.ListedInFull())
	}
	r.Order(in).Play().Want(t, "none", op.EffectNone, "is still in use by linked cloned")
}

// A snapshot, or an interrupted clone, can be all that knows of a linked clone. The host removes a container's
// volumes up to the one that has clones.
func TestLinkedClonesOfContainerThatNoGuestNames(t *testing.T) {
	for _, c := range []struct{ kind, base, clone string }{
		{"zfspool", "pool:basevol-107-disk-0", "pool:basevol-107-disk-0/subvol-108-disk-0"},
		{"rbd", "pool:base-107-disk-0", "pool:base-107-disk-0/vm-108-disk-0"},
		{"rbd", "pool:vm-107-disk-0", "pool:vm-108-disk-0"}, // of a snapshot
	} {
		t.Run(c.kind+" "+c.clone, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, false)
			r.Sim.AddStorage(pvesim.Storage{ID: "pool", Type: c.kind, Content: []string{"rootdir"}})
			r.Volume(pvesim.Volume{VolID: c.base, VMID: 107})
			r.Volume(pvesim.Volume{VolID: c.clone, VMID: 108, Parent: c.base})
			r.Guest(pvesim.LXC, func(g *pvesim.Guest) {
				g.Template, g.Disks = strings.Contains(c.base, "base"), []string{"local-lvm:1", c.base}
			})
			in := proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.LXC)
			if seen, why := r.Look(in); !slices.Equal(seen.Clones, []string{c.clone}) || !strings.HasPrefix(why, "clones: ") {
				t.Errorf("got clones %q and %q, want %s in the way", seen.Clones, why, c.clone)
			}
			r.Order(in).Play().Want(t, "none", op.EffectPartial, "volumes that are gone: local-lvm:")
		})
	}
}
