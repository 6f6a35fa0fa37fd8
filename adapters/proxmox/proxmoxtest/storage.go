package proxmoxtest

import (
	"cmp"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/domain/op"
)

// Pools makes an empty pool of each kind on pve1.
func (r *ClassRig) Pools() {
	r.T.Helper()
	for _, d := range []string{"sdb", "sdc", "sdd", "sde", "sdf"} {
		if err := r.Sim.AddDisk(pvesim.Disk{Node: "pve1", DevPath: "/dev/" + d, Size: 1 << 30, Serial: "S-" + d}); err != nil {
			r.T.Fatal(err)
		}
	}
	for _, p := range []pvesim.DiskPool{
		{Kind: storage.PoolZFS, Name: "tank", Size: 1 << 30, Members: []string{"/dev/sdc", "/dev/sdb"}},
		{Kind: storage.PoolLVM, Name: "vg1", Size: 1 << 30, Members: []string{"/dev/sdd"}},
		{Kind: storage.PoolLVM, Name: "vg2", Size: 1 << 30, Members: []string{"/dev/sde"}},
		{Kind: storage.PoolLVMThin, VG: "vg2", Name: "data", Size: 1 << 29},
		{Kind: storage.PoolDirectory, Name: "big", Members: []string{"/dev/sdf"}},
	} {
		p.Node = "pve1"
		if err := r.Sim.AddDiskPool(p); err != nil {
			r.T.Fatal(err)
		}
	}
}

var (
	ZFSPool  = op.Pool{Kind: op.ZFS, Name: "tank"}
	LVMPool  = op.Pool{Kind: op.LVM, Name: "vg1"}
	ThinPool = op.Pool{Kind: op.LVMThin, Name: "data", VolumeGroup: "vg2"}
	DirPool  = op.Pool{Kind: op.Directory, Name: "big"}
	AllPools = []op.Pool{ZFSPool, LVMPool, ThinPool, DirPool}
	// TaskOf maps each pool to the type and id of the task that removes it.
	TaskOf = map[op.Pool]string{
		ZFSPool: "zfsremove:tank", LVMPool: "lvmremove:vg1", ThinPool: "lvmthinremove:vg2-data", DirPool: "dirremove:big",
	}
	// StorageOn maps each pool to a storage on it.
	StorageOn = map[op.Pool]pvesim.Storage{
		ZFSPool:  {ID: "on-tank", Type: "zfspool", Pool: "tank/vms", Content: []string{"images"}},
		LVMPool:  {ID: "on-vg1", Type: "lvm", VG: "vg1", Content: []string{"images"}},
		ThinPool: {ID: "on-data", Type: "lvmthin", VG: "vg2", ThinPool: "data", Content: []string{"images"}},
		DirPool:  {ID: "on-big", Type: "dir", Path: "/mnt/pve/big", Content: []string{"images", "iso"}},
	}
)

// DiskOn returns a disk of guest 300 on a pool's storage.
func DiskOn(p op.Pool) string {
	if p.Kind == op.Directory {
		return StorageOn[p].ID + ":300/vm-300-disk-0.raw"
	}
	return StorageOn[p].ID + ":vm-300-disk-0"
}

func WipeOf(p op.Pool, change ...func(*op.Params)) op.Intent {
	in := op.Intent{Class: op.StorageWipe, Target: op.Target{Node: "pve1", Pool: &p}}
	for _, f := range change {
		f(&in.Params)
	}
	return in
}

func WithCleanup(p *op.Params) { p.CleanupConfig, p.CleanupDisks = new(true), new(true) }

// EachPool runs a test for each kind of pool, in both modes.
func EachPool(t *testing.T, test func(t *testing.T, r *ClassRig, p op.Pool)) {
	t.Helper()
	for _, p := range AllPools {
		t.Run(string(p.Kind), func(t *testing.T) {
			InBothModes(t, func(t *testing.T, r *ClassRig) {
				r.Pools()
				test(t, r, p)
			})
		})
	}
}

// ByHand returns a function that removes a pool as another administrator.
func (r *ClassRig) ByHand(p op.Pool) func() {
	return func() {
		r.T.Helper()
		target := "/nodes/pve1/disks/" + string(p.Kind) + "/" + p.Name
		if p.VolumeGroup != "" {
			target += "?volume-group=" + p.VolumeGroup
		}
		r.AsRoot("DELETE", target)
	}
}

const RootPassword = "a horse of root"

// OldDisk is a typical disk to wipe.
var OldDisk = pvesim.Disk{
	Node: "pve1", DevPath: "/dev/sdb", Size: 1 << 40, Serial: "S4EWNX0M", WWN: "0x5002538e00000001", Model: "Samsung_870", Used: "ext4",
	ByIDLink: "/dev/disk/by-id/ata-Samsung_870_S4EWNX0M",
}

// WithDisk adds the disk and configures the Host with the password of root@pam.
func (r *ClassRig) WithDisk(change ...func(*pvesim.Disk)) {
	r.T.Helper()
	r.Sim.AddUser("root@pam", RootPassword)
	r.Conf.WipePassword = RootPassword
	if r.Own {
		r.Host = r.Another(func(*proxmox.Config) {})
	} else {
		r.Host = NewHost(r.T, r.Conf)
	}
	r.Plug(change...)
}

// Plug adds or replaces the disk at /dev/sdb.
func (r *ClassRig) Plug(change ...func(*pvesim.Disk)) {
	r.T.Helper()
	d := OldDisk
	for _, f := range change {
		f(&d)
	}
	r.Add(r.Sim.AddDisk(d))
}

func WipeDisk() op.Intent {
	return op.Intent{Class: op.StorageWipe, Target: op.Target{Node: "pve1", Disk: "/dev/sdb"}}
}

func Partitions(d *pvesim.Disk) {
	d.Used = ""
	d.GPT = true
	d.Partitions = twoPartitions()
}

func twoPartitions() []storage.Partition {
	return []storage.Partition{{DevPath: "/dev/sdb1", Size: 1 << 30, Used: "ext4"}, {DevPath: "/dev/sdb2", Size: 1 << 30, Used: "xfs"}}
}

// Wipes counts the tasks of root@pam that wipe the disk.
func (o *Order) Wipes() int {
	o.r.T.Helper()
	s, err := o.X.FindTasks(o.r.T.Context(), o.L)
	if err != nil {
		o.r.T.Fatal(err)
	}
	return strings.Count(strings.Join(s.Reasons, "; "), ":wipedisk:sdb:root@pam:")
}

// Volume makes a volume on pve1.
func (r *ClassRig) Volume(v pvesim.Volume) {
	r.T.Helper()
	v.Node = "pve1"
	v.Size = cmp.Or(v.Size, 1<<20)
	if err := r.Sim.AddVolume(v); err != nil {
		r.T.Fatal(err)
	}
}

// Storages adds a storage of each kind.
func (r *ClassRig) Storages() {
	r.Sim.AddStorage(pvesim.Storage{ID: "tank", Type: "zfspool", Content: []string{"images", "rootdir"}})
	r.Sim.AddStorage(pvesim.Storage{ID: "thick", Type: "lvm", Content: []string{"images", "rootdir"}})
}

func DeletionOf(volid string) op.Intent {
	return op.Intent{Class: op.VolumeDelete, Target: op.Target{Node: "pve1", Volume: volid}}
}

func BackupDeletionOf(volid string) op.Intent {
	return op.Intent{Class: op.BackupDelete, Target: op.Target{Node: "pve1", Volume: volid}}
}

const ThinDisk = "local-lvm:vm-107-disk-9"

// Orphan makes an unreferenced disk and orders its deletion.
func (r *ClassRig) Orphan() *Order {
	r.T.Helper()
	r.Volume(pvesim.Volume{VolID: ThinDisk, VMID: 107})
	return r.Order(DeletionOf(ThinDisk))
}

// OldBackup makes a backup of a guest that is gone and orders its deletion.
func (r *ClassRig) OldBackup() *Order {
	r.T.Helper()
	r.Guest(pvesim.QEMU)
	volid := r.Backup(107)
	r.Sim.DestroyGuest(107)
	return r.Order(BackupDeletionOf(volid))
}
