package executor_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

// withStorageTypes adds the answers that a probe needs to rule out lost snapshots of guest 107.
func withStorageTypes(r *proxmoxtest.RawHost) *proxmoxtest.RawHost {
	const disks = `"content":"images,rootdir"`
	none := proxmoxtest.Data(`[{"name":"current"}]`)
	return r.On("GET /access/permissions?path=%2Fstorage", may("/storage", "Datastore.Audit")).
		On("GET /storage", proxmoxtest.Data(`[{"storage":"local-lvm","type":"lvmthin",`+disks+`},{"storage":"local","type":"dir",`+disks+
			`}]`)).
		On("GET /nodes/pve1/qemu/107/snapshot", none).On("GET /nodes/pve1/lxc/107/snapshot", none)
}

// newStoragesRig has a storage of each type, and container 107 with a disk on one of them. It returns that disk.
func newStoragesRig(t *testing.T, store string, snapshots ...string) (*proxmoxtest.ClassRig, string) {
	t.Helper()
	r := proxmoxtest.NewClassRig(t, true)
	r.Sim.AddZFS()
	r.Sim.EditStorage("local-lvm", func(s *pvesim.Storage) { s.VG = "pve" })
	r.Sim.AddStorage(pvesim.Storage{ID: "ceph", Type: "rbd", Pool: "vms", Content: []string{"images", "rootdir"}})
	r.Sim.AddStorage(pvesim.Storage{ID: "thick", Type: "lvm", Content: []string{"images", "rootdir"}})
	r.Guest(pvesim.LXC, func(g *pvesim.Guest) { g.Disks, g.Snapshots = []string{store + ":1"}, snapshots })
	g, _ := r.Sim.Guest(107)
	return r, g.Disks[0]
}

var (
	busy = cluster.Fault{Kind: cluster.VolumeBusy, Times: -1}
	held = cluster.Fault{Kind: cluster.SnapshotHeld, Snapshot: proxmoxtest.Before, Times: -1}
)

func TestFailedDestroyIsPartialUnlessSnapshotsAreProvenSafe(t *testing.T) {
	one := []string{proxmoxtest.Before}
	for name, c := range map[string]struct {
		store     string
		snapshots []string
		fault     cluster.Fault
		want      op.Effect
		says      string
	}{
		"LVM-thin":                   {"local-lvm", one, busy, op.EffectPartial, "check on node pve1 with lvs pve. Don't roll back"},
		"LVM-thin without snapshots": {"local-lvm", nil, busy, op.EffectNone, ""},
		"ZFS":                        {"local-zfs", one, busy, op.EffectPartial, "zfs list -t snapshot rpool/data/subvol-107-disk-0"},
		"ZFS, unlisted snapshots":    {"local-zfs", nil, busy, op.EffectPartial, "may be gone"},
		"ZFS with a hold":            {"local-zfs", one, held, op.EffectNone, ""},
		"RBD":                        {"ceph", one, busy, op.EffectPartial, "rbd snap ls vms/vm-107-disk-0"},
		"thick LVM":                  {"thick", nil, busy, op.EffectNone, ""},
		"a directory":                {"local", one, cluster.Fault{Kind: cluster.VolumeStuck}, op.EffectNone, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := newStoragesRig(t, c.store, c.snapshots...)
			r.Fault(c.fault)
			r.Order(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.LXC)).Play().Want(t, "none", c.want, c.says)
		})
	}
}

func TestFailedVolumeDeletionIsPartialUnlessSnapshotsAreProvenSafe(t *testing.T) {
	for name, c := range map[string]struct {
		store string
		fault cluster.Fault
		want  op.Effect
	}{
		"LVM-thin":        {"local-lvm", busy, op.EffectPartial},
		"ZFS":             {"local-zfs", busy, op.EffectPartial},
		"ZFS with a hold": {"local-zfs", held, op.EffectNone},
		"RBD":             {"ceph", busy, op.EffectPartial},
		"thick LVM":       {"thick", busy, op.EffectNone},
	} {
		t.Run(name, func(t *testing.T) {
			r, disk := newStoragesRig(t, c.store, proxmoxtest.Before)
			r.Fault(c.fault)
			r.Order(proxmoxtest.DeletionOf(disk)).Play().Want(t, "none", c.want)
		})
	}
}

func TestRollbackReportsLostDisk(t *testing.T) {
	r, disk := newStoragesRig(t, "local-lvm", proxmoxtest.Before)
	r.Sim.DropVolumeSnapshot("pve1", disk, proxmoxtest.Before)
	e := r.Order(proxmoxtest.GuestIntent(op.SnapshotRollback, pvesim.LXC)).Play()
	e.Want(t, "none", op.EffectPartial, "disk "+disk+" is lost", "Restore the guest from a backup")
	if strings.Contains(e.Reasons(), "another rollback") {
		t.Errorf("got %s, want no advice to roll back again", e.Reasons())
	}
}

func TestRollbackOfBusyDiskReportsNoLoss(t *testing.T) {
	r, _ := newStoragesRig(t, "local-lvm", proxmoxtest.Before)
	r.Fault(busy)
	e := r.Order(proxmoxtest.GuestIntent(op.SnapshotRollback, pvesim.LXC)).Play()
	if e.Want(t, "none", op.EffectPartial, "locked (rollback)"); strings.Contains(e.Reasons(), "is lost") {
		t.Errorf("got %s, want no lost disk", e.Reasons())
	}
}

// The executor removes the protection of a guest in the recycle bin, which changes its digest. That must not leave the op undecided.
func TestFailedDestroyFromBinEnds(t *testing.T) {
	for name, c := range map[string]struct {
		snapshots []string
		meanwhile map[string]string
		want      op.Effect
	}{
		"nothing is lost":       {want: op.EffectNone},
		"snapshots may be lost": {snapshots: []string{proxmoxtest.Before}, want: op.EffectPartial},
		"others have added a disk": {
			meanwhile: map[string]string{"mp0": "local-lvm:vm-107-disk-5,mp=/data,size=1G"}, want: op.EffectPartial,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := newStoragesRig(t, "local-lvm", c.snapshots...)
			r.Sim.EditGuest(107, map[string]string{"protection": "1"})
			r.Fault(busy)
			o := r.Order(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.LXC))
			upid, err := o.Launch(t.Context())
			r.Sim.EditGuest(107, c.meanwhile)
			o.Settle(upid, err).Want(t, "none", c.want, "writ removed its protection")
		})
	}
}

func TestUnlistedDiskDoesNotCountAsLost(t *testing.T) {
	for content, wantMissing := range map[string]bool{"rootdir": true, "images": false, "iso": false} {
		r, disk := newStoragesRig(t, "local")
		r.Sim.EditStorage("local", func(s *pvesim.Storage) { s.Content = []string{content} })
		r.Fault(cluster.Fault{
			Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/pve1/storage/local/content", Status: 200, Body: `{"data":[]}`,
		})
		got := r.Host.CheckVolumes(t.Context(), "pve1", 107, []string{disk})
		if missing, unclear := len(got.Missing) == 1, len(got.Unclear) == 1; missing != wantMissing || unclear == wantMissing {
			t.Errorf("with the content %s: got %+v", content, got)
		}
	}
}
