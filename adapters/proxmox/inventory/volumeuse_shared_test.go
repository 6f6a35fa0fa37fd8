package inventory_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

func wantUser(t *testing.T, r *proxmoxtest.ClassRig, in op.Intent, user string) {
	t.Helper()
	if _, why := r.Look(in); (user == "" && why != "") || !strings.Contains(why, user) {
		t.Errorf("%s: got obstacles %q, want user %q", in.Class, why, user)
	}
}

func TestSnapshotOpsSpareOtherGuests(t *testing.T) {
	const own, theirs = "local-lvm:vm-107-disk-0", "local-lvm:vm-110-disk-0"
	type drives = map[string]string
	for name, c := range map[string]struct {
		then, now, other   drives
		otherSnapshot      string
		rollback, deletion string // the user that blocks it
	}{
		"nothing shared":   {otherSnapshot: proxmoxtest.Before},
		"the other's disk": {then: drives{"scsi3": theirs}, rollback: "qemu/110 scsi0"},
		"detached since":   {then: drives{"scsi3": theirs}, now: drives{"scsi3": ""}, rollback: "qemu/110 scsi0"},
		"attached since":   {now: drives{"scsi3": theirs}},
		"its own disk":     {other: drives{"scsi3": own}, otherSnapshot: "another", rollback: "qemu/110 scsi3"},
		"a snapshot of the same name": {
			then: drives{"scsi3": theirs}, otherSnapshot: proxmoxtest.Before, rollback: "qemu/110 scsi0", deletion: "qemu/110 scsi0",
		},
		"the memory": {then: drives{"vmstate": theirs}, now: drives{"vmstate": ""}, deletion: "qemu/110 scsi0"},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Guest(pvesim.QEMU)
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.VMID, g.Name, g.Disks = 110, "other", []string{"local-lvm:1"} })
			r.Sim.EditGuest(107, c.then)
			r.Sim.EditGuest(110, c.other)
			if !r.Sim.AddSnapshot(107, proxmoxtest.Before, "") || (c.otherSnapshot != "" && !r.Sim.AddSnapshot(110, c.otherSnapshot, "")) {
				t.Fatal("no snapshot")
			}
			r.Sim.EditGuest(107, c.now)
			wantUser(t, r, proxmoxtest.GuestIntent(op.SnapshotRollback, pvesim.QEMU), c.rollback)
			wantUser(t, r, proxmoxtest.GuestIntent(op.SnapshotDelete, pvesim.QEMU), c.deletion)
		})
	}
}

func TestRestoreSparesMemoryOfOtherGuests(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Guest(pvesim.QEMU)
	r.Neighbour(110, "pve1", pvesim.QEMU, nil)
	in := proxmoxtest.GuestIntent(op.RestoreOverwrite, pvesim.QEMU)
	in.Params.Archive = r.Backup(107)
	for _, vmid := range []int{107, 110} {
		r.Sim.AddSnapshot(vmid, proxmoxtest.Before, "")
		r.Sim.SetSnapshotMemory(vmid, proxmoxtest.Before, "local-lvm:vm-110-state-before")
	}
	wantUser(t, r, in, "qemu/110 snapshot "+proxmoxtest.Before+" vmstate")
}

func TestWipeSeesGuestsByPath(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Pools()
	r.Sim.AddStorage(pvesim.Storage{
		ID: "on-tank", Type: "zfspool", Pool: "tank/ct", Content: []string{"rootdir"}, Options: map[string]string{"mountpoint": "/srv/ct"},
	})
	r.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "nfs", Server: "nas.example", Export: "/disks", Content: []string{"images"}})
	r.Neighbour(107, "pve1", pvesim.QEMU, nil)
	r.Neighbour(108, "pve1", pvesim.LXC, nil)
	r.Neighbour(109, "pve2", pvesim.LXC, map[string]string{"mp5": "/tank/data,mp=/data"}) // another node's pool
	zfs, group, thin, dir := proxmoxtest.ZFSPool, proxmoxtest.LVMPool, proxmoxtest.ThinPool, proxmoxtest.DirPool
	for _, c := range []struct {
		key, value string
		on         []op.Pool
	}{
		{"scsi3", "/dev/zvol/tank/vms/vm-107-disk-0", []op.Pool{zfs}},
		{"scsi3", "/dev/zvol/other/tank/disk", nil},
		{"scsi3", "/dev/zd16", []op.Pool{zfs}},
		{"scsi3", "/dev/sdb1", []op.Pool{zfs}},
		{"scsi3", "/dev/vg2/dbdata", []op.Pool{thin}},
		{"scsi3", "/dev/mapper/vg1-db--data", []op.Pool{group}},
		{"scsi3", "/dev/disk/by-id/dm-name-vg2-db", []op.Pool{thin}},
		{"scsi3", "/dev/mapper/vg1--old-db", nil},
		{"scsi3", "/dev/dm-4", []op.Pool{group, thin}},
		{"args", "-drive file=/tank/a.raw,if=virtio", []op.Pool{zfs}},
		{"mp5", "/tank/data,mp=/data", []op.Pool{zfs}},
		{"mp5", "/mnt//tank/,mp=/data", []op.Pool{zfs}},
		{"mp5", "/srv/ct/data,mp=/data", []op.Pool{zfs}},
		{"mp5", "/tank2/data,mp=/tank", nil},
		{"mp5", "/mnt/pve/nas/tank,mp=/data", nil},
		{"mp5", "/mnt/pve/big/data,mp=/data", []op.Pool{dir}},
		{"mp5", "/mnt/pve/bigger,mp=/data", nil},
	} {
		vmid := 107
		if c.key == "mp5" {
			vmid = 108
		}
		r.Sim.EditGuest(vmid, map[string]string{c.key: c.value})
		for _, p := range proxmoxtest.AllPools {
			seen, why := r.Look(proxmoxtest.WipeOf(p))
			if want := slices.Contains(c.on, p); seen.Pool == nil || want != strings.Contains(why, "in use by") {
				t.Errorf("%s on %s: got obstacles %q, want in use: %v", c.value, p, why, want)
			}
		}
		r.Sim.EditGuest(vmid, map[string]string{c.key: ""})
	}
}

func TestWipeSeesDirectoryStoragesMountedElsewhere(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Pools()
	in := proxmoxtest.WipeOf(proxmoxtest.ZFSPool)
	plain := r.Plan(in)
	before, err := plain.Digest()
	if err != nil {
		t.Fatal(err)
	}
	r.Sim.AddStorage(pvesim.Storage{ID: "vms", Type: "dir", Path: "/mnt/tank/vms", Content: []string{"images"}})
	r.Sim.AddStorage(pvesim.Storage{ID: "other", Type: "dir", Path: "/srv/vms", Content: []string{"images"}})
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks = []string{"other:1"} })
	wantUser(t, r, in, "")
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.VMID, g.Disks = 110, []string{"vms:1"} })
	wantUser(t, r, in, "in use by qemu/110 scsi0")
	p := r.Plan(in)
	if !slices.ContainsFunc(p.Unknown, func(g op.PlanGap) bool { return strings.Contains(g.Why, "findmnt -T /srv/vms") }) {
		t.Errorf("unknown: got %+v, want storage other", p.Unknown)
	}
	if after, err := p.Digest(); err != nil || after != before {
		t.Errorf("digest: got %s, %v, want %s", after, err, before)
	}
}

func TestVolumeDeleteSeesOtherPaths(t *testing.T) {
	zfs := pvesim.Storage{ID: "disks", Type: "zfspool", Pool: "tank"}
	for place, s := range map[string]pvesim.Storage{
		"/dev/zvol/tank/vm-300-disk-0-part1":                                  zfs,
		"/dev/disk/by-id/dm-name-vg1-vm--300--disk--0":                        {ID: "disks", Type: "lvm", VG: "vg1"},
		"/dev/rbd-pve/0b5c2a1e-7c1d-4e0a-9d55-3f6a8b9c0d1e/vms/vm-300-disk-0": {ID: "disks", Type: "rbd", Pool: "vms"},
	} {
		r := proxmoxtest.NewClassRig(t, true)
		r.Pools()
		s.Content = []string{"images"}
		r.Sim.AddStorage(s)
		r.Volume(pvesim.Volume{VolID: "disks:vm-300-disk-0", VMID: 300, Size: 1 << 30})
		r.Neighbour(110, "pve1", pvesim.QEMU, map[string]string{"scsi5": place})
		wantUser(t, r, proxmoxtest.DeletionOf("disks:vm-300-disk-0"), "qemu/110 scsi5")
	}
}

func TestVolumeNamedLikeAPartitionIsFoundByItsPath(t *testing.T) {
	const name = "vm-300-db-part1"
	for _, device := range []string{"/dev/vg1/" + name, "/dev/vg1/" + name + "-part2"} {
		r := proxmoxtest.NewClassRig(t, true)
		r.Pools()
		r.Sim.AddStorage(pvesim.Storage{ID: "disks", Type: "lvm", VG: "vg1", Content: []string{"images"}})
		r.Volume(pvesim.Volume{VolID: "disks:" + name, VMID: 300, Size: 1 << 30})
		r.Neighbour(110, "pve1", pvesim.QEMU, map[string]string{"scsi5": device})
		if _, why := r.Look(proxmoxtest.DeletionOf("disks:" + name)); !strings.Contains(fmt.Sprint(why), "qemu/110 scsi5") {
			t.Errorf("%s: got %q, want guest 110 as an obstacle", device, why)
		}
	}
}

func TestWipeSparesDisksThatNoGuestOfTheNodeNames(t *testing.T) {
	const disk = "vms:110/vm-110-disk-1.raw"
	r := proxmoxtest.NewClassRig(t, true)
	r.Pools()
	r.Sim.AddStorage(pvesim.Storage{ID: "vms", Type: "dir", Path: "/mnt/tank/vms", Content: []string{"images"}})
	r.Volume(pvesim.Volume{VolID: disk, VMID: 110, Format: "raw"})
	r.Neighbour(110, "pve2", pvesim.QEMU, map[string]string{"scsi5": disk})
	if _, why := r.Look(proxmoxtest.WipeOf(proxmoxtest.ZFSPool)); !strings.Contains(fmt.Sprint(why), disk) {
		t.Errorf("got %q, want the disk as an obstacle", why)
	}
}
