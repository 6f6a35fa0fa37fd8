package proxmoxtest

import (
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/pveumtest"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/domain/hostversion"
	"github.com/writ-pve/writ/domain/op"
)

// SetUp runs the printed setup commands for some classes, and checks that the rights are exactly those needed. It first
// upgrades the cluster to the newest release, which demands the most rights.
func (r *ClassRig) SetUp(classes map[op.Class]access.Reach) {
	r.T.Helper()
	r.Add(r.Sim.Upgrade(hostversion.Newest.String()))
	r.SetUpWithoutUpgrade(classes)
}

// SetUpWithoutUpgrade is SetUp on the cluster's present release.
func (r *ClassRig) SetUpWithoutUpgrade(classes map[op.Class]access.Reach) {
	r.T.Helper()
	progress := func(string) {}
	have, unread, err := r.Host.Access.ReadAccess(r.T.Context(), progress)
	if err != nil || len(unread) > 0 {
		r.T.Fatalf("read the cluster's rights: %q, %v", unread, err)
	}

	setup := r.Host.Access.Setup(classes)
	for _, line := range setup.Commands(have) {
		if _, err := pveumtest.Run(r.Sim, line, "correct horse"); err != nil {
			r.T.Fatal(err)
		}
	}

	if have, _, err = r.Host.Access.ReadAccess(r.T.Context(), progress); err != nil {
		r.T.Fatal(err)
	}
	if again := setup.Commands(have); len(again) > 0 {
		r.T.Errorf("once the commands have run: got %q to be done, want nothing", again)
	}

	needs := access.Needs(r.Host.Mode(), classes)
	if lacks, err := r.Host.Access.MissingPrivileges(r.T.Context(), needs); err != nil || len(lacks) > 0 {
		r.T.Errorf("what is missing: got %+v, %v, want nothing", lacks, err)
	}
	if more, err := r.Host.Access.ExcessPrivileges(r.T.Context(), needs); err != nil || len(more) > 0 {
		r.T.Errorf("what is not needed: got %+v, %v, want nothing", more, err)
	}
}

// OneOf returns an intent of a class on an existing target.
func (r *ClassRig) OneOf(class op.Class) op.Intent {
	r.T.Helper()
	const volid = "local-lvm:vm-300-disk-0"
	in := GuestIntent(class, pvesim.QEMU)

	switch class { //nolint:exhaustive // the others have their own helper
	case op.VolumeDelete:
		r.Add(r.Sim.AddVolume(pvesim.Volume{VolID: volid, Node: "pve1", VMID: 300, Size: 1 << 30, Content: "images", Format: "raw"}))
		return op.Intent{Class: class, Target: op.Target{Node: "pve1", Volume: volid}}
	case op.StorageWipe:
		yes := true
		r.Add(r.Sim.AddDisk(pvesim.Disk{Node: "pve1", DevPath: "/dev/sdb", Size: 1 << 40, Serial: "S1"}))
		r.Add(r.Sim.AddDiskPool(pvesim.DiskPool{
			Kind: storage.PoolZFS, Name: "tank", Node: "pve1", Size: 1 << 40, Members: []string{"/dev/sdb"},
		}))
		return op.Intent{
			Class: class, Target: op.Target{Node: "pve1", Pool: &op.Pool{Kind: op.ZFS, Name: "tank"}},
			Params: op.Params{CleanupConfig: &yes},
		}
	case op.BackupDelete, op.BackupProtect:
		r.Guest(pvesim.QEMU)
		in.Target = op.Target{Node: "pve1", Volume: r.Backup(107)}
	case op.RestoreOverwrite:
		r.Guest(pvesim.QEMU)
		in.Params = op.Params{Archive: r.Backup(107), Storage: "local-lvm"}
	case op.GuestDestroy, op.BackupCreate:
		r.Guest(pvesim.QEMU)
	default:
		return r.Live(class, pvesim.QEMU)
	}
	return in
}
