package inventory_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/domain/op"
)

// A volume can have the names of several storages. A rule must grant each of them, and a guest uses the
// volume by any of them.
func TestOneVolumeUnderSeveralNames(t *testing.T) {
	images := []string{"images", "iso"}
	nfs := func(id, server, export string) pvesim.Storage {
		return pvesim.Storage{ID: id, Type: "nfs", Server: server, Export: export, Content: images}
	}
	dir := func(id, path string) pvesim.Storage {
		return pvesim.Storage{ID: id, Type: "dir", Path: path, Content: images}
	}
	cases := []struct {
		name string
		a, b pvesim.Storage
		same bool
	}{
		{"a folder where a share is mounted", nfs("one", "nas", "/disks"), dir("two", "/mnt/pve/one/"), true},
		{"the share, from its folder", dir("one", "/mnt/pve/two"), nfs("two", "nas", "/disks"), true},
		{"one share mounted twice", nfs("one", "nas", "/disks"), nfs("two", "nas", "/disks/"), true},
		{
			"one server by two names", pvesim.Storage{
				ID: "one", Type: "nfs", Server: "nas", Export: "/disks", On: "x", Content: images,
			}, pvesim.Storage{ID: "two", Type: "nfs", Server: "10.0.0.5", Export: "/disks", On: "x", Content: images}, true,
		},
		{"one folder", dir("one", "/srv/x"), dir("two", "/srv/x"), true},
		{
			"one pool",
			pvesim.Storage{ID: "one", Type: "zfspool", Pool: "tank", Content: images},
			pvesim.Storage{ID: "two", Type: "zfspool", Pool: "tank", Content: images},
			true,
		},
		{
			"one volume group",
			pvesim.Storage{ID: "one", Type: "lvm", VG: "vg1", Content: images},
			pvesim.Storage{ID: "two", Type: "lvm", VG: "vg1", Content: images},
			true,
		},
		{
			"one pool of a cluster",
			pvesim.Storage{ID: "one", Type: "rbd", Pool: "vms", MonHost: "m1 m2", On: "rbd", Content: images},
			pvesim.Storage{ID: "two", Type: "rbd", Pool: "vms", MonHost: "m2,m3", On: "rbd", Content: images},
			true,
		},
		{"two shares", nfs("one", "nas", "/disks"), nfs("two", "nas", "/more"), false},
		{"two folders", dir("one", "/srv/x"), dir("two", "/srv/y"), false},
		{
			"two pools",
			pvesim.Storage{ID: "one", Type: "zfspool", Pool: "tank", Content: images},
			pvesim.Storage{ID: "two", Type: "zfspool", Pool: "fast", Content: images},
			false,
		},
		{
			"two volume groups",
			pvesim.Storage{ID: "one", Type: "lvm", VG: "vg1", Content: images},
			pvesim.Storage{ID: "two", Type: "lvm", VG: "vg2", Content: images},
			false,
		},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Pools()
			r.Add(r.Sim.AddDisk(pvesim.Disk{Node: "pve1", DevPath: "/dev/sdg", Size: 1 << 30}))
			r.Add(r.Sim.AddDiskPool(pvesim.DiskPool{
				Node: "pve1", Kind: storage.PoolZFS, Name: "fast", Size: 1 << 30, Members: []string{"/dev/sdg"},
			}))
			r.Sim.AddStorage(c.a)
			r.Sim.AddStorage(c.b)
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks, g.Running = []string{"two:1"}, true })
			g, _ := r.Sim.Guest(107)
			name := strings.TrimPrefix(g.Disks[0], "two:")
			if !c.same { // what moving the disk has left
				r.Volume(pvesim.Volume{VolID: "one:" + name, VMID: 107, Size: 1 << 30, CTime: time.Now().Add(-24 * time.Hour).Unix()})
			}
			in := proxmoxtest.DeletionOf("one:" + name)
			want := []string{"one"}
			if c.same {
				want = []string{"one", "two"}
			}
			if f := r.Facts(in.Target); !slices.Equal(f.Storages, want) {
				t.Errorf("facts: got %q, want %q", f.Storages, want)
			}
			_, why := r.Look(in)
			if used := strings.Contains(why, "in use by qemu/107 scsi0 (as two:"+name+")"); used != c.same || (!c.same && why != "") {
				t.Errorf("got %q, want it in use: %t", why, c.same)
			}
			if !c.same {
				r.Order(in).Play().Want(t, "none", op.EffectDone)
			}
			_, there := r.Sim.Guest(107)
			if !there || !slices.ContainsFunc(r.Sim.Volumes(), func(v pvesim.Volume) bool { return strings.HasSuffix(v.VolID, ":"+name) }) {
				t.Error("the disk that the guest runs with is gone")
			}
		})
	}
}

func TestStoragesOfAGuestByAllNames(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.NAS()
	r.Sim.AddStorage(pvesim.Storage{ID: "inside", Type: "dir", Path: "/mnt/pve/nas/more", Content: []string{"images"}})
	r.Sim.AddStorage(pvesim.Storage{ID: "beside", Type: "dir", Path: "/mnt/pve/nas-2", Content: []string{"images"}})
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks = []string{"nas:1"} })
	if f := r.Facts(proxmoxtest.Target(op.QEMU, 107)); !slices.Equal(f.Storages, []string{"inside", "nas"}) {
		t.Errorf("got %q, want what lies within each other", f.Storages)
	}
}
