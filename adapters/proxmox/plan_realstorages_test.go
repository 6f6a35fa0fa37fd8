package proxmox_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/removal"
)

// wantObstacle checks that an op's obstacles contain a text, or that there are none if it is empty.
func wantObstacle(t *testing.T, r *proxmoxtest.ClassRig, in op.Intent, want string) {
	t.Helper()
	for source, got := range map[string]string{"plan": r.Plan(in).Obstacles.String(), "launch": strings.Join(r.Obstacles(in), "; ")} {
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("obstacles of the %s: got %q, want %q", source, got, want)
		}
	}
}

func newZFSRig(t *testing.T, snapshots ...string) *proxmoxtest.ClassRig {
	t.Helper()
	r := proxmoxtest.NewClassRig(t, true)
	r.Sim.AddZFS()
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks, g.Snapshots = []string{"local-zfs:1"}, snapshots })
	return r
}

func TestMachineIsNotDestroyedWhileItsPoolIsNotImported(t *testing.T) {
	r, in := newZFSRig(t), proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)
	wantObstacle(t, r, in, "")
	r.Sim.EditStorage("local-zfs", func(s *pvesim.Storage) { s.Offline = true })
	wantObstacle(t, r, in, "local-zfs:vm-107-disk-0: storage local-zfs is not active on node pve1, so the disk would stay behind")
	r.Sim.EditStorage("local-zfs", func(s *pvesim.Storage) { s.Disabled = true })
	wantObstacle(t, r, in, "")
}

func TestNestedZFSStoragesShareNoVolumes(t *testing.T) {
	r := newZFSRig(t)
	r.Sim.AddStorage(pvesim.Storage{ID: "nested", Type: "zfspool", Pool: "rpool/data/big", Content: []string{"images"}})
	// A move keeps the disk's name.
	r.Volume(pvesim.Volume{VolID: "nested:vm-107-disk-0", VMID: 107, Size: 1 << 30})
	r.Sim.EditGuest(107, map[string]string{"scsi0": "nested:vm-107-disk-0,size=1G", "unused0": "local-zfs:vm-107-disk-0"})
	old := proxmoxtest.DeletionOf("local-zfs:vm-107-disk-0")
	wantObstacle(t, r, old, "")
	wantObstacle(t, r, proxmoxtest.DeletionOf("nested:vm-107-disk-0"), "in use by qemu/107 scsi0")
	if facts, err := r.Host.Facts(t.Context(), old.Target); err != nil || fmt.Sprint(facts.Storages) != "[local-zfs]" {
		t.Errorf("storages that a rule must grant: got %v, %v; want only local-zfs", facts.Storages, err)
	}

	// This storage goes with the volume that it lies in.
	r.Sim.AddStorage(pvesim.Storage{ID: "inside", Type: "zfspool", Pool: "rpool/data/subvol-300-disk-0/vms", Content: []string{"images"}})
	if facts, err := r.Host.Facts(t.Context(), old.Target); err != nil || fmt.Sprint(facts.Storages) != "[inside local-zfs]" {
		t.Errorf("storages that a rule must grant: got %v, %v; want inside, too", facts.Storages, err)
	}
}

func TestPlanSaysZFSOnlyRollsBackToNewestSnapshot(t *testing.T) {
	r, in := newZFSRig(t, "old", proxmoxtest.Before, "newer", "newest"), proxmoxtest.GuestIntent(op.SnapshotRollback, pvesim.QEMU)
	wantObstacle(t, r, in, "local-zfs:vm-107-disk-0: ZFS only rolls back to the newest snapshot; first delete the newer ones: newer, newest")
	in.Params.Snapshot = "newest"
	wantObstacle(t, r, in, "")
	if got := proxmoxtest.FormatPlan(r.Plan(in)); !strings.Contains(got, "ZFS only rolls back to the newest snapshot, even if") {
		t.Errorf("got %s, want a note about ZFS", got)
	}
}

func TestThinVolumesRollBackToAnySnapshot(t *testing.T) {
	r, in := proxmoxtest.NewClassRig(t, true), proxmoxtest.GuestIntent(op.SnapshotRollback, pvesim.QEMU)
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Snapshots = []string{proxmoxtest.Before, "newer"} })
	if got := proxmoxtest.FormatPlan(r.Plan(in)); strings.Contains(got, "ZFS") || strings.Contains(got, "obstacle") {
		t.Errorf("got %s, want no obstacle, and nothing about ZFS", got)
	}
}

func TestWipeOfThinPoolShowsUnlistedVolumes(t *testing.T) {
	for name, c := range map[string]struct {
		volumes  int
		used     int64
		obstacle string
	}{
		"none":         {},
		"with data":    {1, 12562779, "thin volumes with 12562779 bytes of data that are on no storage (lvs -S pool_lv=thin2 vg2)"},
		"without data": {volumes: 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Pools()
			r.Add(r.Sim.AddDiskPool(pvesim.DiskPool{
				Node: "pve1", Kind: storage.PoolLVMThin, VG: "vg2", Name: "thin2", Size: 1 << 28, Used: c.used, Volumes: c.volumes,
			}))
			in := proxmoxtest.WipeOf(op.Pool{Kind: op.LVMThin, VolumeGroup: "vg2", Name: "thin2"})
			wantObstacle(t, r, in, c.obstacle)
			got := proxmoxtest.FormatPlan(r.Plan(in))
			if strings.Contains(got, "unknown which other logical volumes of vg2") != (c.volumes > 0) {
				t.Errorf("with %d unlisted volumes: got %s", c.volumes, got)
			}
		})
	}
}

func TestThinRollbackIsRefusedAfterFailedRemoval(t *testing.T) {
	const disk = "local-lvm:vm-107-disk-1"
	const refusal = "On node pve1, run lvs pve/snap_vm-107-disk-1_before-upgrade. " +
		"If every disk still has the snapshot, roll back there with qm rollback 107 before-upgrade"
	now := time.Now() // the snapshot is an hour old
	earlier := now.Add(-2 * time.Hour)
	deletion := func(node, volid string) removal.Failure {
		return removal.Failure{Class: op.VolumeDelete, Node: node, Volumes: []string{volid}, At: now}
	}
	destroy := func(at time.Time, nodeTime int64, upid string) removal.Failure {
		return removal.Failure{Class: op.GuestDestroy, Node: "pve2", Volumes: []string{disk}, At: at, NodeTime: nodeTime, UPID: upid}
	}
	task := fmt.Sprintf("UPID:pve2:0000ABCD:000186A0:%08X:qmdestroy:107:root@pam:", now.Unix())
	for name, c := range map[string]struct {
		failure removal.Failure
		want    string
	}{
		"a destroy":                          {destroy(now, 0, ""), refusal},
		"a destroy before the snapshot":      {destroy(earlier, 0, ""), ""},
		"the node's clock is ahead":          {destroy(earlier, now.Unix(), ""), refusal},
		"the task shows that it is ahead":    {destroy(earlier, 0, task), refusal},
		"a deletion":                         {deletion("pve1", disk), refusal},
		"a deletion under another name":      {deletion("pve1", "alias:vm-107-disk-1"), refusal},
		"a deletion on another node":         {deletion("pve2", disk), ""},
		"a deletion in another volume group": {deletion("pve1", "other:vm-107-disk-1"), ""},
		"a deletion of another volume":       {deletion("pve1", "local-lvm:vm-107-disk-11"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			for id, group := range map[string]string{"local-lvm": "pve", "alias": "pve", "other": "vg9"} {
				r.Sim.AddStorage(pvesim.Storage{ID: id, Type: "lvmthin", VG: group, Content: []string{"images"}})
			}
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Snapshots = []string{proxmoxtest.Before} })
			r.Host.FailedRemovals = func(context.Context, int) ([]removal.Failure, error) { return []removal.Failure{c.failure}, nil }
			wantObstacle(t, r, proxmoxtest.GuestIntent(op.SnapshotRollback, pvesim.QEMU), c.want)
		})
	}
}

func TestThinRollbackNeedsTheLedger(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Snapshots = []string{proxmoxtest.Before} })
	r.Host.FailedRemovals = func(context.Context, int) ([]removal.Failure, error) { return nil, errors.New("the ledger is away") }
	if _, why := r.Look(proxmoxtest.GuestIntent(op.SnapshotRollback, pvesim.QEMU)); !strings.Contains(why, "the ledger is away") {
		t.Errorf("got %q, want the ledger's error", why)
	}
}
