package inventory_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

func TestOwnersFromStorageList(t *testing.T) {
	for _, kind := range proxmoxtest.Kinds {
		t.Run(string(kind), func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Linstor()
			r.Guest(kind, func(g *pvesim.Guest) { g.Disks = []string{"local-lvm:1", "linstor:1"} })
			r.Neighbour(106, "pve1", kind, nil)
			g, _ := r.Sim.Guest(107)
			own := g.Disks[slices.IndexFunc(g.Disks, func(d string) bool { return strings.HasPrefix(d, "linstor:") })]
			const foreign, nobodys = "linstor:pm-0000000a_106", "linstor:pm-0000000b"
			r.Volume(pvesim.Volume{VolID: foreign, VMID: 106})
			r.Volume(pvesim.Volume{VolID: nobodys})
			key := map[pvesim.Kind][]string{pvesim.QEMU: {"scsi7", "scsi8"}, pvesim.LXC: {"mp7", "mp8"}}[kind]
			r.Sim.EditGuest(107, map[string]string{key[0]: foreign, key[1]: nobodys})
			in := proxmoxtest.GuestIntent(op.GuestDestroy, kind)

			if f := r.Facts(in.Target); !slices.Equal(f.Storages, []string{"linstor", "local-lvm"}) || f.StoragesUnclear != "" {
				t.Errorf("facts: got %+v, want both storages", f)
			}
			p := r.Plan(in)
			if !proxmoxtest.TakesAway(p, own) || proxmoxtest.TakesAway(p, foreign) || proxmoxtest.TakesAway(p, nobodys) {
				t.Errorf("plan: got %s, want %s alone taken away of linstor", proxmoxtest.FormatPlan(p), own)
			}
			if !strings.Contains(proxmoxtest.Remains(p, foreign), "counts as guest 106's") ||
				!strings.Contains(proxmoxtest.Remains(p, nobodys), "without an owner") {
				t.Errorf("plan: got %s, want the others to remain", proxmoxtest.FormatPlan(p))
			}
			o := r.Order(in)
			if got := o.L.Observed.Volumes; !slices.Contains(got, own) || len(got) != 2 {
				t.Errorf("volumes: got %q, want the two that go with it", got)
			}
			o.Play().Want(t, "none", op.EffectDone)
			left := r.Sim.Volumes()
			if slices.ContainsFunc(left, func(v pvesim.Volume) bool { return v.VolID == own }) ||
				!slices.ContainsFunc(left, func(v pvesim.Volume) bool { return v.VolID == foreign }) {
				t.Errorf("left: got %+v, want what the plan said", left)
			}
		})
	}
}

// Without the privilege to list the volumes, nothing is removed. Rules that don't grant by storage don't need it.
func TestOwnersWithoutPrivilege(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Linstor()
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks = []string{"linstor:1"} })
	r.BlindTo()
	const lacks = "Datastore.Audit on /storage/linstor and VM.Config.Disk on /vms/107"
	in := proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)
	if f := r.Facts(in.Target); !strings.Contains(f.StoragesUnclear, lacks) || !f.Found {
		t.Errorf("facts: got %+v, want the right named", f)
	}
	if _, why := r.Look(in); !strings.Contains(why, lacks) {
		t.Errorf("destroy: got %q, want the right named", why)
	}
	p := r.Plan(in)
	if _, err := p.Digest(); err == nil || !strings.Contains(err.Error(), lacks) || len(p.Obstacles) == 0 || len(p.Remains) > 0 {
		t.Errorf("plan: got %s, want an obstacle, no digest, and nothing that remains", proxmoxtest.FormatPlan(p))
	}
	if _, why := r.Look(proxmoxtest.GuestIntent(op.GuestStart, pvesim.QEMU)); why != "" {
		t.Errorf("start: got %q, want nothing in the way", why)
	}
	t.Run("names in the host's own form tell the owner, but not whether the disk is there", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, true)
		r.Guest(pvesim.QEMU)
		r.Volume(pvesim.Volume{VolID: "local:iso/a.iso", Content: "iso", Format: "iso"})
		r.Sim.EditGuest(107, map[string]string{
			"ide2": "local:iso/a.iso,media=cdrom", "scsi7": "/dev/disk/by-id/ata-x", "scsi8": "san:0.0.1.scsi-36001405",
		})
		r.BlindTo()
		if f := r.Facts(in.Target); !slices.Equal(f.Storages, []string{"local-lvm"}) || f.StoragesUnclear != "" {
			t.Errorf("facts: got %+v", f)
		}
		const lacks = "Datastore.Audit on /storage/local-lvm and VM.Config.Disk on /vms/107"
		if _, why := r.Look(in); !strings.Contains(why, lacks) {
			t.Errorf("destroy: got %q, want the right named", why)
		}
	})
}

// The guest's configuration doesn't show the memory of its snapshots.
func TestFactsIncludeSnapshotMemory(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.NAS()
	r.Guest(pvesim.QEMU, proxmoxtest.Running)
	r.AsRoot("POST", "/nodes/pve1/qemu/107/snapshot?snapname=live&vmstate=1")
	r.Sim.EditGuest(107, map[string]string{"scsi0": "", "scsi1": ""})
	if f := r.Facts(proxmoxtest.Target(op.QEMU, 107)); !slices.Equal(f.Storages, []string{"local-lvm"}) {
		t.Errorf("got %+v, want the storage of the snapshot's memory", f)
	}
}
