package inventory_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestDisksInUseByOthersBlockDestroyAndRestore(t *testing.T) {
	const disk = "local-lvm:vm-107-disk-1"
	cases := []struct {
		name  string
		disks []string
		do    func(*proxmoxtest.ClassRig)
		says  string // empty if no other guest uses it
	}{
		{"no other guest", nil, func(r *proxmoxtest.ClassRig) { r.Neighbour(106, "pve1", pvesim.QEMU, nil) }, ""},
		{
			"a machine", nil, func(r *proxmoxtest.ClassRig) {
				r.Neighbour(106, "pve1", pvesim.QEMU, map[string]string{"scsi5": disk})
			}, "qemu/106 scsi5 (" + disk + ")",
		},
		{"a container", nil, func(r *proxmoxtest.ClassRig) {
			r.Neighbour(106, "pve1", pvesim.LXC, map[string]string{"mp0": disk + ",mp=/data"})
		}, "lxc/106 mp0"},
		{"by its device", nil, func(r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{
				ID: "local-lvm", Type: "lvmthin", VG: "pve", ThinPool: "data", Content: []string{"images", "rootdir"},
			})
			r.Neighbour(106, "pve1", pvesim.QEMU, map[string]string{"scsi5": "/dev/pve/vm-107-disk-1"})
		}, "qemu/106 scsi5 (as /dev/pve/vm-107-disk-1)"},
		{"that node's own, of the same name", nil, func(r *proxmoxtest.ClassRig) {
			r.Neighbour(106, "pve2", pvesim.QEMU, map[string]string{"scsi5": disk})
		}, ""},
		{"on another node, where it is shared", []string{"nas:1", "nas:1"}, func(r *proxmoxtest.ClassRig) {
			r.Neighbour(106, "pve2", pvesim.QEMU, map[string]string{"scsi5": "nas:107/vm-107-disk-1.raw"})
		}, "qemu/106 scsi5"},
		{"by the name of another storage", []string{"nas:1", "nas:1"}, func(r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{ID: "by-hand", Type: "dir", Path: "/mnt/pve/nas", Content: []string{"images"}})
			r.Neighbour(106, "pve2", pvesim.QEMU, map[string]string{"scsi5": "by-hand:107/vm-107-disk-1.raw"})
		}, "qemu/106 scsi5 (as by-hand:107/vm-107-disk-1.raw)"},
		{"passed through by both", nil, func(r *proxmoxtest.ClassRig) {
			r.Sim.EditGuest(107, map[string]string{"scsi4": "/dev/disk/by-id/ata-x"})
			r.Neighbour(106, "pve1", pvesim.QEMU, map[string]string{"scsi5": "/dev/disk/by-id/ata-x"})
		}, ""},
		{"the same CD", nil, func(r *proxmoxtest.ClassRig) {
			r.Volume(pvesim.Volume{VolID: "local:iso/a.iso", Content: "iso", Format: "iso"})
			r.Sim.EditGuest(107, map[string]string{"ide2": "local:iso/a.iso,media=cdrom"})
			r.Neighbour(106, "pve1", pvesim.QEMU, map[string]string{"ide2": "local:iso/a.iso,media=cdrom"})
		}, ""},
	}
	for _, class := range []op.Class{op.GuestDestroy, op.RestoreOverwrite} {
		for _, c := range cases {
			t.Run(string(class)+", "+c.name, func(t *testing.T) {
				r := proxmoxtest.NewClassRig(t, true)
				r.NAS()
				r.Guest(pvesim.QEMU, func(g *pvesim.Guest) {
					if c.disks != nil {
						g.Disks = c.disks
					}
				})
				c.do(r)
				in := proxmoxtest.GuestIntent(class, pvesim.QEMU)
				if class == op.RestoreOverwrite {
					in.Params.Archive, in.Params.Storage = r.Backup(107), "local-lvm"
				}
				seen, why := r.Look(in)
				if c.says == "" && (why != "" || len(seen.Users) > 0) {
					t.Errorf("got %q, want nothing in the way", why)
				}
				if !strings.Contains(why, c.says) || (c.says != "" && !strings.Contains(why, "users: other guests use")) {
					t.Errorf("got %q, want it refused for %s", why, c.says)
				}
			})
		}
	}
}

// If each node has its own storage of a name, guests of other nodes use other volumes.
func TestUsersOfLocalStorage(t *testing.T) {
	t.Run("the copy that a migration has left", func(t *testing.T) {
		proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Node = "pve2" })
			r.Volume(pvesim.Volume{VolID: "local-lvm:vm-107-disk-0", VMID: 107, Size: 1 << 30})
			r.Order(proxmoxtest.DeletionOf("local-lvm:vm-107-disk-0")).Play().Want(t, "none", op.EffectDone)
			if !slices.ContainsFunc(r.Sim.Volumes(), func(v pvesim.Volume) bool {
				return v.Node == "pve2" && v.VolID == "local-lvm:vm-107-disk-0"
			}) {
				t.Error("the disk that the guest uses is gone")
			}
		})
	})
	t.Run("the copy that a migration is making", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, true)
		r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Node = "pve2" })
		r.Volume(pvesim.Volume{VolID: "local-lvm:vm-107-disk-0", VMID: 107, Size: 1 << 30})
		r.Sim.EditGuest(107, map[string]string{"lock": "migrate"})
		_, why := r.Look(proxmoxtest.DeletionOf("local-lvm:vm-107-disk-0"))
		if !strings.Contains(why, "in use by qemu/107 locked (migrate)") {
			t.Errorf("got %q, want it in use", why)
		}
	})
	t.Run("the copy that a replication keeps", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, true)
		r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Node = "pve2" })
		r.Volume(pvesim.Volume{VolID: "local-lvm:vm-107-disk-0", VMID: 107, Size: 1 << 30})
		if r.Sim.AddReplication(107, "pve1") == "" {
			t.Fatal("no replication job")
		}
		_, why := r.Look(proxmoxtest.DeletionOf("local-lvm:vm-107-disk-0"))
		if !strings.Contains(why, "in use by replication 107-0 to pve1") {
			t.Errorf("got %q, want it in use", why)
		}
	})
	t.Run("the live disk itself", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, true)
		r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Node = "pve2" })
		in := proxmoxtest.DeletionOf("local-lvm:vm-107-disk-0")
		in.Target.Node = "pve2"
		if _, why := r.Look(in); !strings.Contains(why, "in use by qemu/107 scsi0") {
			t.Errorf("got %q, want it in use", why)
		}
	})
	t.Run("a shared storage, from another node", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, true)
		r.NAS()
		r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Node, g.Disks = "pve2", []string{"nas:1"} })
		if _, why := r.Look(proxmoxtest.DeletionOf("nas:107/vm-107-disk-0.raw")); !strings.Contains(why, "in use by qemu/107 scsi0") {
			t.Errorf("got %q, want it in use", why)
		}
	})
	t.Run("a pool that another node has, too", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, true)
		r.Pools()
		r.Sim.AddStorage(proxmoxtest.StorageOn[proxmoxtest.ZFSPool])
		r.Neighbour(106, "pve2", pvesim.QEMU, map[string]string{"scsi5": proxmoxtest.StorageOn[proxmoxtest.ZFSPool].ID + ":vm-106-disk-5"})
		if users := r.Order(proxmoxtest.WipeOf(proxmoxtest.ZFSPool)).L.Observed.Pool.Users; len(users) > 0 {
			t.Errorf("users: got %q, want none", users)
		}
		r.Neighbour(105, "pve1", pvesim.QEMU, map[string]string{"scsi5": proxmoxtest.StorageOn[proxmoxtest.ZFSPool].ID + ":vm-105-disk-5"})
		if users := r.Order(proxmoxtest.WipeOf(proxmoxtest.ZFSPool)).L.Observed.Pool.Users; !slices.Equal(users,
			[]string{"qemu/105 scsi5"}) {
			t.Errorf("users: got %q, want the guest of the node alone", users)
		}
	})
}

// A destroy ignores guests on offline nodes, and reports them. Deleting a single volume fails.
func TestUsersOnOfflineNodes(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.NAS()
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks = []string{"nas:1", "nas:1"} })
	r.Neighbour(106, "pve2", pvesim.QEMU, map[string]string{"scsi5": "nas:107/vm-107-disk-1.raw"})
	r.Volume(pvesim.Volume{VolID: "nas:107/vm-107-disk-9.raw", VMID: 107})
	r.Node("pve2", pvesim.NodeControl{Up: new(false)})
	r.Node("pve1", pvesim.NodeControl{Quorate: new(true)})
	in := proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)
	o := r.Order(in)
	if got := o.L.Observed; !slices.Equal(got.NotSeen, []string{"qemu/106 on node pve2"}) || len(got.Users) > 0 {
		t.Errorf("got users %q, not seen %q", got.Users, got.NotSeen)
	}
	p := r.Plan(in)
	if len(p.Obstacles) > 0 || !slices.ContainsFunc(p.Unknown, func(g op.PlanGap) bool {
		return !g.TakenAway && strings.Contains(g.Why, "qemu/106 on node pve2")
	}) {
		t.Errorf("plan: got %s, want no obstacle, and the guest named", proxmoxtest.FormatPlan(p))
	}
	if _, why := r.Look(proxmoxtest.DeletionOf("nas:107/vm-107-disk-9.raw")); !strings.Contains(why, "qemu/106 on node pve2") {
		t.Errorf("a single volume: got %q, want it refused", why)
	}
	o.Play().Want(t, "none", op.EffectDone, "not seen whether", "qemu/106 on node pve2")
}

// A request shows the error, and would otherwise change with every look.
func TestSeveralFailingNodesCauseTheSameError(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Guest(pvesim.QEMU)
	r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/*/storage/local-lvm/content", Status: 403, Times: -1})
	for range 50 {
		if _, why := r.Look(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)); !strings.Contains(why, "/nodes/pve1/storage") {
			t.Fatalf("got %q, want the error of the first node", why)
		}
	}
}

func TestApprovalCoversExactlyTheUnreadGuestsOfALargeNode(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.NAS()
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks = []string{"nas:1"} })
	for vmid := 300; vmid < 360; vmid++ {
		r.Neighbour(vmid, "pve2", pvesim.QEMU, nil)
	}
	r.Node("pve2", pvesim.NodeControl{Up: new(false)})
	r.Node("pve1", pvesim.NodeControl{Quorate: new(true)})
	in := proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)
	shown := r.Plan(in).UnreadGuests()
	held := func() string {
		seen, _ := r.Look(in)
		return host.UnshownUnread(signedop.Document{}, seen, shown).String()
	}
	r.Sim.DestroyGuest(359)
	if why := held(); why != "" {
		t.Errorf("one guest fewer: got %q, want no obstacle", why)
	}
	r.Neighbour(360, "pve2", pvesim.QEMU, nil)
	if why := held(); !strings.Contains(why, "qemu/360 on node pve2") || strings.Contains(why, "qemu/300") {
		t.Errorf("another guest in its place: got %q, want only that guest named", why)
	}
}

// The host shows raw lines in a container's config, but not among its pending changes.
func TestFolderMountedByRawLineIsInUse(t *testing.T) {
	for name, c := range map[string]struct {
		storage, mounts string
		isInUse         bool
	}{
		"a folder inside the volume": {"local-zfs", "/rpool/data/subvol-107-disk-0/srv/books", true},
		"another folder":             {"local-zfs", "/rpool/data/subvol-108-disk-0", false},
		"no volume is a folder":      {"local-lvm", "/srv/books", false},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Sim.AddZFS()
			r.Guest(pvesim.LXC, func(g *pvesim.Guest) { g.Disks = []string{c.storage + ":1"} })
			r.Neighbour(106, "pve1", pvesim.LXC, map[string]string{"lxc.mount.entry": c.mounts + " books none bind,create=dir 0 0"})
			if c.storage == "local-lvm" { // the second read isn't needed, so its failure does no harm
				r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/pve1/lxc/106/config", Status: 500})
			}

			_, why := r.Look(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.LXC))
			if strings.Contains(why, "lxc/106 lxc (as "+c.mounts+")") != c.isInUse {
				t.Errorf("got the obstacles %q, want in use: %t", why, c.isInUse)
			}
		})
	}
}
