package op_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/op/optest"
)

// targetOf returns a valid target for a class.
func targetOf(c op.Class) op.Target {
	t := op.Target{Node: "pve1"}
	switch {
	case c.ActsOnGuest():
		t.Guest = &op.Guest{Type: op.QEMU, VMID: 105}
	case c == op.StorageWipe:
		t.Pool = &op.Pool{Kind: op.ZFS, Name: "tank"}
	default:
		t.Volume = "local-lvm:vm-105-disk-0"
	}
	return t
}

// paramsOf returns the required parameters of a class.
func paramsOf(c op.Class) op.Params {
	return optest.Params(c, targetOf(c), map[string]string{
		"snapshot": "before-upgrade", "archive": "local:backup/vzdump-qemu-105-2026_11_01-02_00_00.vma.zst", "storage": "local-lvm",
	})
}

func TestIntentCheckOfEachClass(t *testing.T) {
	yes, minute, never := true, 60, 0
	aim := func(c op.Class, change func(*op.Intent)) op.Intent {
		in := op.Intent{Class: c, Target: targetOf(c), Params: paramsOf(c)}
		change(&in)
		return in
	}
	for _, tt := range []struct {
		name string
		in   op.Intent
		want string // prefix of the error; empty: none
	}{
		{
			"rollback without snapshot", aim(op.SnapshotRollback, func(in *op.Intent) { in.Params.Snapshot = "" }),
			"params.snapshot: missing",
		},
		{"rollback to current", aim(op.SnapshotRollback, func(in *op.Intent) { in.Params.Snapshot = "current" }), "params.snapshot: "},
		{"path as snapshot", aim(op.SnapshotDelete, func(in *op.Intent) { in.Params.Snapshot = "a/../b" }), "params.snapshot: "},
		{
			"snapshot too long", aim(op.SnapshotDelete, func(in *op.Intent) {
				in.Params.Snapshot = strings.Repeat("s", 41)
			}), "params.snapshot: ",
		},
		{"snapshot for a stop", aim(op.GuestStop, func(in *op.Intent) { in.Params.Snapshot = "s1" }), "params.snapshot: class"},
		{"restore without archive", aim(op.RestoreOverwrite, func(in *op.Intent) { in.Params.Archive = "" }), "params.archive: missing"},
		{"file as archive", aim(op.RestoreOverwrite, func(in *op.Intent) { in.Params.Archive = "/mnt/a.vma" }), "params.archive: "},
		{"restore with unique", aim(op.RestoreOverwrite, func(in *op.Intent) { in.Params.Unique = &yes }), ""},
		{"restore without storage", aim(op.RestoreOverwrite, func(in *op.Intent) { in.Params.Storage = "" }), ""},
		{
			"restore of a container without storage", aim(op.RestoreOverwrite, func(in *op.Intent) {
				in.Target.Guest.Type, in.Params.Storage = op.LXC, ""
			}), "params.storage: missing",
		},
		{"path as storage", aim(op.BackupCreate, func(in *op.Intent) { in.Params.Storage = "a/b" }), "params.storage: "},
		{"backup without storage", aim(op.BackupCreate, func(in *op.Intent) { in.Params.Storage = "" }), "params.storage: missing"},
		{"shutdown with timeout", aim(op.GuestShutdown, func(in *op.Intent) { in.Params.Timeout = &minute }), ""},
		{"shutdown with timeout 0", aim(op.GuestShutdown, func(in *op.Intent) { in.Params.Timeout = &never }), "params.timeout: got 0"},
		{"stop with timeout", aim(op.GuestStop, func(in *op.Intent) { in.Params.Timeout = &minute }), "params.timeout: class"},
		{"volume without storage", aim(op.VolumeDelete, func(in *op.Intent) { in.Target.Volume = "vm-105-disk-0" }), "target.volume: "},
		{
			"volume with ..", aim(op.VolumeDelete, func(in *op.Intent) {
				in.Target.Volume = "local:105/../106/vm-106-disk-0.raw"
			}), "target.volume: ",
		},
		{
			"volume with a query", aim(op.VolumeDelete, func(in *op.Intent) {
				in.Target.Volume = "local:105/vm-105-disk-0.raw?delay=30"
			}), "target.volume: ",
		},
		{"volume with empty storage", aim(op.BackupDelete, func(in *op.Intent) { in.Target.Volume = ":x" }), "target.volume: "},
		{"volume and guest", aim(op.GuestDestroy, func(in *op.Intent) { in.Target.Volume = "local-lvm:x" }), "target.volume: class"},
		{"wipe without pool", aim(op.StorageWipe, func(in *op.Intent) { in.Target.Pool = nil }), "target.pool: missing"},
		{"disk", aim(op.StorageWipe, func(in *op.Intent) { in.Target.Pool, in.Target.Disk = nil, "/dev/sdb" }), ""},
		{"disk and pool", aim(op.StorageWipe, func(in *op.Intent) { in.Target.Disk = "/dev/sdb" }), "target.pool: class"},
		{
			"disk by id", aim(op.StorageWipe, func(in *op.Intent) {
				in.Target.Pool, in.Target.Disk = nil, "/dev/disk/by-id/x"
			}), "target.disk: ",
		},
		{
			"disk with an empty part", aim(op.StorageWipe, func(in *op.Intent) {
				in.Target.Pool, in.Target.Disk = nil, "/dev//sdb"
			}), "target.disk: ",
		},
		{"disk with cleanup_disks", aim(op.StorageWipe, func(in *op.Intent) {
			in.Target.Pool, in.Target.Disk, in.Params.CleanupDisks = nil, "/dev/sdb", &yes
		}), "params.cleanup_disks: class"},
		{
			"pool with cleanup", aim(op.StorageWipe, func(in *op.Intent) {
				in.Params.CleanupDisks, in.Params.CleanupConfig = &yes, &yes
			}), "",
		},
		{"unknown kind of pool", aim(op.StorageWipe, func(in *op.Intent) { in.Target.Pool.Kind = "btrfs" }), "target.pool.kind: "},
		{"path as pool", aim(op.StorageWipe, func(in *op.Intent) { in.Target.Pool.Name = "tank/data" }), "target.pool.name: "},
		{
			"thin pool without volume group",
			aim(op.StorageWipe, func(in *op.Intent) { in.Target.Pool.Kind = op.LVMThin }), "target.pool.volume_group: ",
		},
		{"thin pool", aim(op.StorageWipe, func(in *op.Intent) { in.Target.Pool.Kind, in.Target.Pool.VolumeGroup = op.LVMThin, "pve" }), ""},
		{
			"ZFS pool with volume group", aim(op.StorageWipe, func(in *op.Intent) { in.Target.Pool.VolumeGroup = "pve" }),
			"target.pool.volume_group: ",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			err := tt.in.Check()
			if (err == nil) != (tt.want == "") || (err != nil && !strings.HasPrefix(err.Error(), tt.want)) {
				t.Errorf("got error %v, want prefix %q", err, tt.want)
			}
		})
	}
}

func TestCloneIsDeep(t *testing.T) {
	yes, n := true, 1
	in := op.Intent{
		Target: op.Target{Guest: &op.Guest{VMID: 1}, Pool: &op.Pool{Name: "a"}},
		Params: op.Params{
			BWLimit: &n, Memory: &n, Cores: &n, Sockets: &n, Unprivileged: &yes,
			AllowIdentityMismatch: &yes, Purge: &yes, Force: &yes, Unique: &yes, Timeout: &n, CleanupDisks: &yes, CleanupConfig: &yes,
			DestroyUnreferencedDisks: &yes, ForceStop: &yes, OverruleShutdown: &yes, LeaveProtected: &yes, Autostart: &yes, Start: &yes,
			SyncTimeOnResume: &yes,
		},
	}
	var walk func(path string, a, b reflect.Value)
	walk = func(path string, a, b reflect.Value) {
		switch a.Kind() {
		case reflect.Struct:
			for i := range a.NumField() {
				walk(path+"."+a.Type().Field(i).Name, a.Field(i), b.Field(i))
			}
		case reflect.Pointer:
			if a.IsNil() || b.IsNil() || a.Pointer() == b.Pointer() {
				t.Errorf("%s: got %v and %v, want distinct non-nil pointers", path, a, b)
			}
		}
	}
	walk("intent", reflect.ValueOf(in), reflect.ValueOf(in.Clone()))
}

// If Differs ignored a parameter, callers could request more than was signed.
func TestDiffersComparesEveryParameter(t *testing.T) {
	for i := range reflect.TypeFor[op.Params]().NumField() {
		var p op.Params
		v := reflect.ValueOf(&p).Elem().Field(i)
		if v.Kind() == reflect.Pointer {
			v.Set(reflect.New(v.Type().Elem()))
		} else {
			v.SetString("x")
		}
		name, _, _ := strings.Cut(reflect.TypeFor[op.Params]().Field(i).Tag.Get("json"), ",")
		if got := p.Differs(op.Params{}); got != name {
			t.Errorf("difference in %s: got %q", name, got)
		}
	}
}

// Strings become part of a request, so all of them must be validated.
func TestEveryStringParameterIsValidated(t *testing.T) {
	for _, c := range optest.Classes() {
		for _, f := range new(op.Params).Fields() {
			in := op.Intent{Class: c, Target: targetOf(c), Params: paramsOf(c)}
			if _, taken := in.About().Param(f.Name, in.Target.Kind()); !taken {
				continue
			}
			for _, own := range in.Params.Fields() {
				if text, ok := own.At.(*string); ok && own.Name == f.Name {
					*text = "../x"
					if err := in.Check(); err == nil || !strings.Contains(err.Error(), `"../x"`) {
						t.Errorf("%s, %s: got error %v, want one that quotes the value", c, f.Name, err)
					}
				}
			}
		}
	}
}
