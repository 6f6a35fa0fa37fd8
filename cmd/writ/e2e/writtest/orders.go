package writtest

import (
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// Order returns a writ's document for destroying a machine.
func Order() signedop.Document {
	at := time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)
	return signedop.Document{
		Version: signedop.Version, Nonce: "00112233445566778899aabbccddeeff", Audience: "lab/3f9c2ab41d6e4a70",
		Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}},
		Expect: signedop.Expect{SMBIOSUUID: "5c6f2d3e-6b1a-4f5e-9d57-1f0c8d9a7b42", Volumes: []string{}},
		Role:   "operator", RequestedBy: "alice", NotBefore: at, ExpiresAt: at.Add(time.Hour), Reason: "test",
	}
}

// Orders returns documents for every signed class and every kind of target.
func Orders() []signedop.Document {
	at, limit := int64(1793498400), 60
	yes, no := true, false
	vm := func(c op.Class, p op.Params) signedop.Document {
		d := Order()
		d.Class, d.Params = c, p
		d.Expect = signedop.Expect{
			Name:       "web-3",
			SMBIOSUUID: d.Expect.SMBIOSUUID,
			VMGenID:    "0b9e2d3e-6b1a-4f5e-9d57-1f0c8d9a7b42",
			Volumes:    []string{"local-lvm:vm-105-disk-0"},
		}
		return d
	}

	ct := func(c op.Class, p op.Params) signedop.Document {
		d := Order()
		d.Class, d.Params = c, p
		d.Target.Guest = &op.Guest{Type: op.LXC, VMID: 106}
		d.Expect = signedop.Expect{
			Name:    "cache",
			MACs:    []string{"BC:24:11:00:00:06"},
			Volumes: []string{"local-lvm:vm-106-disk-0"},
			WritID:  "00112233445566778899aabbccddeeff",
		}
		return d
	}

	on := func(c op.Class, t op.Target, x signedop.Expect) signedop.Document {
		d := Order()
		d.Class = c
		d.Target = t
		d.Expect = x
		return d
	}

	snapshot := func(d signedop.Document) signedop.Document {
		d.Params.Snapshot, d.Expect.Snapshot = "before-upgrade", &signedop.SnapshotExpect{Time: at}
		return d
	}
	restore := func(d signedop.Document, archive string) signedop.Document {
		d.Params.Archive, d.Params.Storage = archive, "local-lvm"
		d.Expect.Archive = &signedop.VolumeExpect{Size: 3 << 29, CTime: &at}
		return d
	}
	ownStorages := func(d signedop.Document) signedop.Document {
		d.Params.Storage = ""
		return d
	}

	wipe := func(p op.Pool, params op.Params) signedop.Document {
		d := on(op.StorageWipe, op.Target{Node: "pve1", Pool: &p},
			signedop.Expect{Pool: &signedop.PoolExpect{Size: 1 << 40, Members: []string{"/dev/sdb", "/dev/sdc"}}})
		d.Params = params
		return d
	}

	const backup = "backups:backup/vzdump-qemu-105-2026_11_01-02_00_00.vma.zst"
	all := []signedop.Document{
		vm(op.GuestDestroy, op.Params{Purge: &yes}),
		ct(op.GuestDestroy, op.Params{Purge: &no, Force: &yes, DestroyUnreferencedDisks: &yes}),
		restore(vm(op.RestoreOverwrite, op.Params{Unique: &yes}), backup),
		ownStorages(restore(vm(op.RestoreOverwrite, op.Params{}), backup)),
		restore(ct(op.RestoreOverwrite, op.Params{}), "backups:backup/vzdump-lxc-106-2026_11_01-02_00_00.tar.zst"),
		restore(vm(op.RestoreOverwrite, op.Params{AllowIdentityMismatch: &yes, Start: &yes}), backup),
		snapshot(vm(op.SnapshotRollback, op.Params{SyncTimeOnResume: &yes})), snapshot(ct(op.SnapshotRollback, op.Params{Start: &yes})),
		snapshot(vm(op.SnapshotDelete, op.Params{})), snapshot(ct(op.SnapshotDelete, op.Params{Force: &yes})),
		restore(vm(op.RestoreOverwrite, op.Params{
			GuestName: "web-4", Memory: new(2048), Cores: new(2), Sockets: new(1), BWLimit: new(51200),
		}), backup),
		restore(ct(op.RestoreOverwrite, op.Params{Unprivileged: &yes, BWLimit: new(0)}),
			"backups:backup/vzdump-lxc-106-2026_11_01-02_00_00.tar.zst"),
		on(op.VolumeDelete, op.Target{Node: "pve1", Volume: "local-lvm:vm-300-disk-0"},
			signedop.Expect{Volume: &signedop.VolumeExpect{Size: 1 << 30, CTime: &at}}),
		on(op.BackupDelete, op.Target{Node: "pve1", Volume: backup}, signedop.Expect{Volume: &signedop.VolumeExpect{Size: 1000}}),
		wipe(op.Pool{Kind: op.ZFS, Name: "tank"}, op.Params{}), wipe(op.Pool{Kind: op.LVM, Name: "vg1"}, op.Params{CleanupDisks: &yes}),
		wipe(op.Pool{Kind: op.LVMThin, Name: "data", VolumeGroup: "vg1"}, op.Params{CleanupConfig: &yes}),
		wipe(op.Pool{Kind: op.Directory, Name: "old"}, op.Params{CleanupDisks: &yes, CleanupConfig: &yes}),
		on(op.StorageWipe, op.Target{Node: "pve1", Disk: "/dev/sdd"},
			signedop.Expect{Disk: &signedop.DiskExpect{Serial: "S4EWNX0M", WWN: "0x5002538e", Size: 1 << 40}}),
	}

	told := slices.Clone(all)
	for _, c := range op.Classes() { // add the classes that only act on a guest
		if c.Benign() || !c.ActsOnGuest() || slices.ContainsFunc(told, func(d signedop.Document) bool { return d.Class == c }) {
			continue
		}
		for _, d := range []signedop.Document{vm(c, op.Params{}), ct(c, op.Params{})} {
			about, kind := c.On(d.Target), d.Target.Kind()
			if _, takes := about.Param("storage", kind); takes {
				d.Params.Storage = "backups"
			}
			if _, takes := about.Param("timeout", kind); takes && kind == class.Container {
				d.Params.Timeout = &limit
			}
			if about.Requires(class.Running) {
				d.Expect.Run = &signedop.RunExpect{Started: at, PID: map[class.Kind]int64{class.VM: 4711}[kind]}
			}
			if about.ActsOn(kind) {
				all = append(all, d)
			}
		}
	}
	all = append(all, vm(op.GuestStop, op.Params{OverruleShutdown: &yes}),
		vm(op.GuestShutdown, op.Params{ForceStop: &yes, Timeout: &limit}))

	byGeneration, byConfig := vm(op.GuestDestroy, op.Params{Purge: &yes}), vm(op.GuestStop, op.Params{})
	byGeneration.Expect.SMBIOSUUID = ""
	byConfig.Expect = ct(op.GuestStop, op.Params{}).Expect
	byUID := ct(op.GuestDestroy, op.Params{})
	byUID.Expect.UID, byUID.Expect.RTime = "mfrggzdfmztwq2lknnwg", at*1000+123

	call := func(d signedop.Document, call, form, old string) signedop.Document {
		d.Params = op.Params{Call: call, Form: form, Old: old, Caller: "alice@pve"}
		return d
	}
	node := on(op.HostCall, op.Target{Node: "pve1"}, signedop.Expect{})
	return append(all, byGeneration, byConfig, byUID,
		call(node, "PUT /cluster/backup/nightly",
			"comment=t%C3%A4glich&delete=node&delete=zstd&delete=script&mailto=&mode=snapshot&notes-template=a%0A%E2%80%AEb%FF&prune-backups=keep-last%3D1",
			"mode=snapshot&node=pve1&prune-backups=keep-last%3D7"),
		call(node, "DELETE /storage/old", "", "path=%2Fmnt%2Fold&type=dir"), call(node, "POST /nodes/pve1/status", "command=reboot", ""),
		call(node, "PUT /cluster/options", "next-id=lower%3D200", "next-id=enforce%3D1%2Cunique%3D1"),
		call(node, "POST /nodes/pve1/migrateall", "target=pve2", "running-containers=106%2C107"),
		call(node, "PUT /nodes/pve1/maintenance", "maintenance-mode=enable", "running-containers=106"),
		call(ct(op.HostCall, op.Params{}), "PUT /nodes/pve1/lxc/106/config", "delete=protection", "protection=1"),
		call(vm(op.HostCall, op.Params{}), "POST /nodes/pve1/qemu/105/move_disk", "disk=scsi0&target-disk=scsi1&target-vmid=107",
			"scsi0=local-lvm%3Avm-105-disk-0&target-name=db"),
		call(on(op.HostCall, op.Target{Node: "pve1", Volume: backup}, signedop.Expect{Volume: &signedop.VolumeExpect{Size: 1000}}),
			"PUT /nodes/pve1/storage/backups/content/"+backup, "protected=0", "protected=1"),
	)
}
