package proxmox_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

// setUp is a typical cluster with an order.
type setUp struct {
	name string
	do   func(r *proxmoxtest.ClassRig)
	in   op.Intent
	// grants are the storages that a rule must name; nil without any.
	grants []string
	// says is the refusal, or empty if the order runs.
	says []string
}

func nfs(id, export string) pvesim.Storage {
	return pvesim.Storage{ID: id, Type: "nfs", Server: "nas", Export: export, Content: proxmoxtest.All}
}

var setUps = []setUp{
	{
		name: "local-lvm, with a cloud-init drive, EFI, an unused disk and a CD",
		do: func(r *proxmoxtest.ClassRig) {
			for _, name := range []string{"vm-107-cloudinit", "vm-107-disk-7", "vm-107-disk-8"} {
				r.Volume(pvesim.Volume{VolID: "local-lvm:" + name, VMID: 107})
			}
			r.Volume(pvesim.Volume{VolID: "local:iso/debian.iso", Content: "iso", Format: "iso"})
			r.VM(map[string]string{
				"ide0":     "local-lvm:vm-107-cloudinit,media=cdrom",
				"efidisk0": "local-lvm:vm-107-disk-7,size=4M", "unused0": "local-lvm:vm-107-disk-8",
				"ide2": "local:iso/debian.iso,media=cdrom", "ide3": "none,media=cdrom",
			}, "local-lvm:1")
		},
		in: proxmoxtest.OfVM, grants: []string{"local-lvm"},
	},
	{
		name: "a NAS that is away, for backups; the guest is on a folder",
		do: func(r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "nfs", Content: []string{"backup", "images"}, Offline: true})
			r.Sim.AddStorage(pvesim.Storage{ID: "folder", Type: "dir", Content: proxmoxtest.All})
			r.VM(nil, "folder:1")
		},
		in: proxmoxtest.OfVM, grants: []string{"folder"},
	},
	{
		name: "a left-over disk, while the NAS and the other node are off",
		do: func(r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "nfs", Content: proxmoxtest.All, Offline: true})
			r.Sim.AddStorage(pvesim.Storage{ID: "old-nas", Type: "nfs", Content: proxmoxtest.All, Disabled: true})
			r.Neighbour(106, "pve2", pvesim.QEMU, nil)
			r.Volume(pvesim.Volume{VolID: "local:107/vm-107-disk-0.raw", VMID: 107})
			r.Node("pve2", pvesim.NodeControl{Up: new(false)})
			r.Node("pve1", pvesim.NodeControl{Quorate: new(true)})
		},
		in: proxmoxtest.DeletionOf("local:107/vm-107-disk-0.raw"), grants: []string{"local"},
	},
	{
		name: "a NAS with a share for each purpose",
		do: func(r *proxmoxtest.ClassRig) {
			for _, id := range []string{"nas-vms", "nas-iso", "nas-backup"} {
				r.Sim.AddStorage(nfs(id, "/volume1/"+id))
			}
			r.VM(nil, "nas-vms:1", "local-lvm:1")
		},
		in: proxmoxtest.OfVM, grants: []string{"local-lvm", "nas-vms"},
	},
	{
		name: "a backup on that NAS",
		do: func(r *proxmoxtest.ClassRig) {
			for _, id := range []string{"nas-vms", "nas-iso", "nas-backup"} {
				r.Sim.AddStorage(nfs(id, "/volume1/"+id))
			}
			r.Volume(pvesim.Volume{
				VolID: "nas-backup:backup/vzdump-qemu-107-2026_11_01-02_00_00.vma.zst", VMID: 107, Content: "backup", Format: "vma.zst",
			})
		},
		in: proxmoxtest.BackupDeletionOf("nas-backup:backup/vzdump-qemu-107-2026_11_01-02_00_00.vma.zst"), grants: []string{"nas-backup"},
	},
	{
		name: "an ISO image in the drive of ten guests",
		do: func(r *proxmoxtest.ClassRig) {
			r.NAS()
			r.Volume(pvesim.Volume{VolID: "nas:iso/debian.iso", Content: "iso", Format: "iso"})
			for i := range 10 {
				r.Neighbour(110+i, "pve2", pvesim.QEMU, map[string]string{"ide2": "nas:iso/debian.iso,media=cdrom"})
			}
		},
		in: proxmoxtest.DeletionOf("nas:iso/debian.iso"), grants: []string{"nas"},
		says: []string{"qemu/110 ide2", "take it away there first"},
	},
	{
		name: "an ISO image that was fetched onto each node",
		do: func(r *proxmoxtest.ClassRig) {
			for i, node := range []string{"pve1", "pve2"} {
				r.Add(r.Sim.AddVolume(pvesim.Volume{
					VolID: "local:iso/debian.iso", Node: node, Content: "iso",
					Format: "iso", Size: 1 << 20, CTime: 1_800_000_000 + int64(i),
				}))
			}
			r.Neighbour(106, "pve2", pvesim.QEMU, map[string]string{"ide2": "local:iso/debian.iso,media=cdrom"})
		},
		in: proxmoxtest.DeletionOf("local:iso/debian.iso"), grants: []string{"local"},
	},
	{
		name: "ZFS, and a folder on a dataset of it",
		do: func(r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{ID: "local-zfs", Type: "zfspool", Content: []string{"images", "rootdir"}})
			r.Sim.AddStorage(pvesim.Storage{ID: "files", Type: "dir", Path: "/rpool/files", Content: proxmoxtest.All})
			r.Guest(pvesim.LXC, func(g *pvesim.Guest) { g.Disks = []string{"local-zfs:1", "files:1"} })
		},
		in: proxmoxtest.OfCT, grants: []string{"files", "local-zfs"},
	},
	{
		name: "Ceph, with one pool for machines and files beside it",
		do: func(r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{ID: "ceph", Type: "rbd", Pool: "vms", Content: []string{"images"}})
			r.Sim.AddStorage(pvesim.Storage{ID: "ceph-ct", Type: "rbd", Pool: "cts", Content: []string{"rootdir"}})
			r.Sim.AddStorage(pvesim.Storage{ID: "cephfs", Type: "cephfs", Content: []string{"iso", "backup"}})
			r.Neighbour(106, "pve2", pvesim.QEMU, map[string]string{"scsi3": "ceph:vm-106-disk-3"})
			r.VM(nil, "ceph:1")
		},
		in: proxmoxtest.OfVM, grants: []string{"ceph"},
	},
	{
		name: "two thin pools in one volume group",
		do: func(r *proxmoxtest.ClassRig) {
			r.Pools()
			r.Add(r.Sim.AddDiskPool(pvesim.DiskPool{Node: "pve1", Kind: storage.PoolLVMThin, VG: "vg2", Name: "fast", Size: 1 << 28}))
			for _, pool := range []string{"data", "fast"} {
				r.Sim.AddStorage(pvesim.Storage{
					ID: "thin-" + pool, Type: "lvmthin", VG: "vg2", ThinPool: pool, Content: []string{"images"},
				})
			}
			r.VM(nil, "thin-data:1")
		},
		in: proxmoxtest.OfVM, grants: []string{"thin-data"},
	},
	{
		name: "a linked clone",
		do: func(r *proxmoxtest.ClassRig) {
			r.Template()
		},
		in: proxmoxtest.OfVM, grants: []string{"local-zfs"},
	},
	{
		name: "the template of a linked clone",
		do: func(r *proxmoxtest.ClassRig) {
			r.Template()
		},
		in: op.Intent{Class: op.GuestDestroy, Target: proxmoxtest.Target(op.QEMU, 100)}, grants: []string{"local-zfs"},
		says: []string{"clones: ", "vm-107-disk-0", "delete those guests, or move their disks, first"},
	},
	{
		name: "a container with folders of the node",
		do: func(r *proxmoxtest.ClassRig) {
			r.Neighbour(106, "pve1", pvesim.LXC, map[string]string{"mp3": "/mnt/media,mp=/media"})
			r.Guest(pvesim.LXC)
			r.Sim.EditGuest(107, map[string]string{"mp3": "/mnt/media,mp=/media", "mp4": "/var/lib/vz,mp=/vz,ro=1"})
		},
		in: proxmoxtest.OfCT, grants: []string{"local-lvm"},
	},
	{
		name: "a container whose disk another one has a folder of",
		do: func(r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{
				ID: "local-zfs", Type: "zfspool",
				Options: map[string]string{"pool": "rpool/data", "mountpoint": "/data"}, Content: []string{"rootdir"},
			})
			r.Neighbour(106, "pve1", pvesim.LXC, map[string]string{"mp3": "/data/subvol-107-disk-0/media,mp=/media"})
			r.Guest(pvesim.LXC, func(g *pvesim.Guest) { g.Disks = []string{"local-zfs:1"} })
		},
		in: proxmoxtest.OfCT, grants: []string{"local-zfs"},
		says: []string{"lxc/106 mp3 (as /data/subvol-107-disk-0/media)"},
	},
	{
		name: "one share by the server's name and by its address, with a disk on each node",
		do: func(r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "nfs", Server: "nas", Export: "/disks", On: "x", Content: proxmoxtest.All})
			r.Sim.AddStorage(pvesim.Storage{
				ID: "nas-ip", Type: "nfs", Server: "10.0.0.5", Export: "/disks", On: "x", Content: proxmoxtest.All,
			})
			r.Neighbour(106, "pve2", pvesim.QEMU, map[string]string{"scsi3": "nas-ip:107/vm-107-disk-0.raw"})
			r.VM(nil, "nas:1")
		},
		in: proxmoxtest.OfVM, grants: []string{"nas", "nas-ip"},
		says: []string{"qemu/106 scsi3 (as nas-ip:107/vm-107-disk-0.raw)"},
	},
	{
		name: "a disk that was moved to the NAS, and what that has left",
		do: func(r *proxmoxtest.ClassRig) {
			r.NAS()
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks, g.Running = []string{"nas:1"}, true })
			r.Volume(pvesim.Volume{VolID: "local:107/vm-107-disk-0.raw", VMID: 107, Size: 1 << 30})
		},
		in: proxmoxtest.DeletionOf("local:107/vm-107-disk-0.raw"), grants: []string{"local"},
	},
	{
		name: "an unused disk of a guest",
		do: func(r *proxmoxtest.ClassRig) {
			r.Volume(pvesim.Volume{VolID: proxmoxtest.ThinDisk, VMID: 107})
			r.VM(map[string]string{"unused0": proxmoxtest.ThinDisk}, "local-lvm:1")
		},
		in: proxmoxtest.DeletionOf(proxmoxtest.ThinDisk), grants: []string{"local-lvm"},
	},
	{
		name: "a machine that sleeps, with its memory on a storage of its own",
		do: func(r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{ID: "scratch", Type: "lvmthin", Content: []string{"images"}})
			r.Volume(pvesim.Volume{VolID: "scratch:vm-107-state-suspend-2026-12-01", VMID: 107})
			r.VM(map[string]string{"lock": "suspended", "vmstate": "scratch:vm-107-state-suspend-2026-12-01"}, "local-lvm:1")
		},
		in: proxmoxtest.OfVM, grants: []string{"local-lvm", "scratch"},
	},
	{
		name: "machines with one disk in common",
		do: func(r *proxmoxtest.ClassRig) {
			r.NAS()
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.VMID, g.Name, g.Disks = 106, "first", []string{"nas:1", "nas:1"} })
			r.VM(map[string]string{"scsi5": "nas:106/vm-106-disk-1.raw,shared=1"}, "local-lvm:1")
		},
		in: proxmoxtest.OfVM, grants: []string{"local-lvm"},
	},
	{
		name: "a guest that is being copied beside it",
		do: func(r *proxmoxtest.ClassRig) {
			r.Neighbour(106, "pve1", pvesim.QEMU, map[string]string{"lock": "clone"})
			r.VM(nil, "local:1", "local-lvm:1")
		},
		in: proxmoxtest.OfVM, grants: []string{"local", "local-lvm"},
	},
	{
		name: "a disk in a folder that has been taken out of the configuration",
		do: func(r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{ID: "usb", Type: "dir", Path: "/mnt/usb", Content: proxmoxtest.All})
			r.VM(nil, "local-lvm:1", "usb:1")
			r.Sim.RemoveStorage("usb")
		},
		in: proxmoxtest.OfVM, grants: []string{"local-lvm", "usb"},
	},
	{
		name: "a guest that was made by copying another's configuration",
		do: func(r *proxmoxtest.ClassRig) {
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.VMID, g.Running = 106, true })
			r.VM(map[string]string{"scsi0": "local-lvm:vm-106-disk-0,size=1G", "scsi1": ""}, "local-lvm:1")
		},
		in: proxmoxtest.OfVM,
	},
	{
		name: "the guest whose configuration was copied",
		do: func(r *proxmoxtest.ClassRig) {
			r.Neighbour(106, "pve1", pvesim.QEMU, map[string]string{"scsi0": "local-lvm:vm-107-disk-0,size=1G"})
			r.VM(nil, "local-lvm:1")
		},
		in: proxmoxtest.OfVM, grants: []string{"local-lvm"},
		says: []string{"other guests use disks that are its own (qemu/106 scsi0 (local-lvm:vm-107-disk-0)); take them away there"},
	},
	{
		name: "a storage for one node, and a disk of the same name on the other's",
		do: func(r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{ID: "ssd", Type: "dir", Path: "/mnt/ssd", Nodes: []string{"pve1"}, Content: proxmoxtest.All})
			r.Sim.AddStorage(pvesim.Storage{ID: "ssd2", Type: "dir", Path: "/mnt/ssd", Nodes: []string{"pve2"}, Content: proxmoxtest.All})
			r.Neighbour(106, "pve2", pvesim.QEMU, map[string]string{"scsi3": "ssd2:107/vm-107-disk-0.raw"})
			r.VM(nil, "ssd:1")
		},
		in: proxmoxtest.OfVM, grants: []string{"ssd"},
	},
	{
		name: "a left-over disk of a guest that sleeps",
		do: func(r *proxmoxtest.ClassRig) {
			r.VM(map[string]string{"lock": "suspended"}, "local-lvm:1")
			r.Volume(pvesim.Volume{VolID: proxmoxtest.ThinDisk, VMID: 107})
		},
		in: proxmoxtest.DeletionOf(proxmoxtest.ThinDisk), grants: []string{"local-lvm"},
	},
	{
		name: "a disk that a task may be making",
		do: func(r *proxmoxtest.ClassRig) {
			r.VM(map[string]string{"lock": "clone"}, "local-lvm:1")
			r.Volume(pvesim.Volume{VolID: proxmoxtest.ThinDisk, VMID: 107})
		},
		in: proxmoxtest.DeletionOf(proxmoxtest.ThinDisk), grants: []string{"local-lvm"},
		says: []string{"qemu/107", "locked (clone)", "wait"},
	},
	{
		name: "a NAS that each node mounts separately, not marked as shared",
		do: func(r *proxmoxtest.ClassRig) {
			r.ByFstab()
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Node, g.Running, g.Disks = "pve2", true, []string{"mounted:1"} })
		},
		in: proxmoxtest.DeletionOf("mounted:107/vm-107-disk-0.raw"), grants: []string{"mounted"},
		says: []string{"qemu/107 scsi0", "pve2"},
	},
	{
		name: "the same, with the guest's node off",
		do: func(r *proxmoxtest.ClassRig) {
			r.ByFstab()
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Node, g.Disks = "pve2", []string{"mounted:1"} })
			r.Node("pve2", pvesim.NodeControl{Up: new(false)})
			r.Node("pve1", pvesim.NodeControl{Quorate: new(true)})
		},
		in: proxmoxtest.DeletionOf("mounted:107/vm-107-disk-0.raw"), grants: []string{"mounted"},
		says: []string{"qemu/107 on node pve2 can't be read", "turn them on"},
	},
	{
		name: "a guest in a folder, while another node does not answer",
		do: func(r *proxmoxtest.ClassRig) {
			r.Neighbour(106, "pve2", pvesim.QEMU, nil)
			r.VM(nil, "local:1")
			r.Node("pve2", pvesim.NodeControl{Proxy: cluster.Refusing})
		},
		in: proxmoxtest.OfVM, grants: []string{"local"},
	},
	{
		name: "an unused disk on that NAS",
		do: func(r *proxmoxtest.ClassRig) {
			r.ByFstab()
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Node, g.Running, g.Disks = "pve2", true, []string{"mounted:1"} })
			r.Volume(pvesim.Volume{VolID: "mounted:107/vm-107-disk-9.raw", VMID: 107})
		},
		in: proxmoxtest.DeletionOf("mounted:107/vm-107-disk-9.raw"), grants: []string{"mounted"},
	},
	{
		name: "what a migration has left in a folder of the node",
		do: func(r *proxmoxtest.ClassRig) {
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Node, g.Running, g.Disks = "pve2", true, []string{"local:1"} })
			r.Volume(pvesim.Volume{
				VolID: "local:107/vm-107-disk-0.raw", VMID: 107, Size: 1 << 30, CTime: time.Now().Add(-24 * time.Hour).Unix(),
			})
		},
		in: proxmoxtest.DeletionOf("local:107/vm-107-disk-0.raw"), grants: []string{"local"},
	},
	{
		name: "one pool of Ceph by two names, one of which is its default",
		do: func(r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{ID: "ceph", Type: "rbd", Content: []string{"images"}, On: "ceph"})
			r.Sim.AddStorage(pvesim.Storage{ID: "ceph-ct", Type: "rbd", Pool: "rbd", Content: []string{"rootdir"}, On: "ceph"})
			r.VM(nil, "ceph:1")
		},
		in: proxmoxtest.DeletionOf("ceph-ct:vm-107-disk-0"), grants: []string{"ceph", "ceph-ct"},
		says: []string{"qemu/107 scsi0 (as ceph:vm-107-disk-0)"},
	},
	{
		name: "a clone that is named without its base",
		do: func(r *proxmoxtest.ClassRig) {
			r.Template()
			r.Neighbour(106, "pve1", pvesim.QEMU, map[string]string{"scsi3": "local-zfs:vm-107-disk-0"})
		},
		in: proxmoxtest.OfVM, grants: []string{"local-zfs"},
		says: []string{"qemu/106 scsi3"},
	},
}

// Typical clusters of homes and small firms work: a rule with the target's storages grants it, and the order runs or is
// refused with advice.
func TestOrdinarySetUps(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	for _, c := range setUps {
		t.Run(c.name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			c.do(r)
			if f := r.Facts(c.in.Target); !slices.Equal(f.Storages, c.grants) || f.StoragesUnclear != "" {
				t.Errorf("facts: got %q, %q, want %q", f.Storages, f.StoragesUnclear, c.grants)
			}
			_, why := r.Look(c.in)
			if len(c.says) == 0 {
				if why != "" {
					t.Fatalf("got %q, want nothing in the way", why)
				}
				r.Order(c.in).Play().Want(t, "none", op.EffectDone)
				return
			}
			for _, part := range c.says {
				if !strings.Contains(why, part) {
					t.Errorf("got %q, want it to say %q", why, part)
				}
			}
		})
	}
}

// A single node needs no quorum.
func TestOneNode(t *testing.T) {
	r := proxmoxtest.NewRig(t, func(o *pvesim.Options) { o.Nodes = []string{"pve1"} })
	r.Guest(pvesim.QEMU)
	l := r.Announce(op.QEMU, op.Params{})
	if why := host.Obstacles(op.Intent{Class: op.GuestDestroy, Target: l.Target}, l.Observed); len(why) > 0 || !l.Observed.Quorate {
		t.Errorf("got %+v, %q, want nothing in the way", l.Observed, why)
	}
	upid, err := proxmoxtest.Launch(t.Context(), r.Exec, l)
	if err != nil {
		t.Fatal(err)
	}
	proxmoxtest.WantEffect(t, r.Probe(l, r.Task(upid)), op.EffectDone, 0)
}

// The number of reads before a destroy depends only on the guests that could use its disks.
func TestRequestsOfADestroy(t *testing.T) {
	const most = 25 // of a guest that is alone: for the facts that rules are about, and for the look
	for _, neighbours := range []int{0, 10} {
		r := proxmoxtest.NewClassRig(t, true)
		r.VM(nil, "local-lvm:1", "local-lvm:1")
		for i := range neighbours {
			r.Neighbour(110+i, "pve1", pvesim.QEMU, nil)
			r.Neighbour(210+i, "pve2", pvesim.LXC, nil)
		}
		r.SetUp(map[op.Class]access.Reach{op.GuestDestroy: {Guests: true}})
		r.Order(proxmoxtest.OfVM) // only the first look has to find out who lists storages
		before := r.Calls.Number("")
		r.Facts(proxmoxtest.OfVM.Target)
		r.Order(proxmoxtest.OfVM)
		if got := r.Calls.Number("") - before; got > most+neighbours {
			t.Errorf("requests with %d neighbours: got %d, want %d at most", neighbours, got, most+neighbours)
		}
	}
}
