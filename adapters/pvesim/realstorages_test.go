package pvesim_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// The texts in this file were observed on LVM 2.03 and OpenZFS 2.3.

const ct202 = "/nodes/pve1/lxc/202"

// storageRig has local-lvm in the volume group pve, local-zfs, and guest 202 with one disk and the snapshots s1 and s2.
func storageRig(t *testing.T, kind pvesim.Kind, store string) *rig {
	t.Helper()
	r := newRig(t, pvesim.Pace{})
	r.sim.AddZFS()
	r.sim.EditStorage("local-lvm", func(st *pvesim.Storage) { st.VG = "pve" })
	r.vm(202, 0, func(g *pvesim.Guest) {
		g.Kind, g.Disks, g.Snapshots = kind, []string{store + ":1"}, []string{"s1", "s2"}
	})
	return r
}

func (r *rig) volumeSnapshots(volid string) string {
	return fmt.Sprint(r.sim.VolumeSnapshots("pve1", volid))
}

// runLogged is run, and also returns the task's log.
func (r *rig) runLogged(method, path string) (exit, log string) {
	r.t.Helper()
	upid := r.upid(method, path, admin)
	exit = r.end(upid)
	return exit, fmt.Sprint(r.call("GET", "/nodes/pve1/tasks/"+upid+"/log", admin, "").Data)
}

func TestBusyVolumeLosesItsSnapshots(t *testing.T) {
	for _, c := range []struct {
		store, volid, exit string
		logged             bool
	}{
		{"local-lvm", "local-lvm:vm-202-disk-0", "lvremove 'pve/vm-202-disk-0' error:   Logical volume pve/vm-202-disk-0 in use.", true},
		{
			"local-zfs", "local-zfs:subvol-202-disk-0",
			"zfs error: cannot unmount '/rpool/data/subvol-202-disk-0': pool or dataset is busy", false,
		},
	} {
		for _, path := range []string{ct202, "/nodes/pve1/storage/" + c.store + "/content/" + c.volid} {
			r := storageRig(t, pvesim.LXC, c.store)
			r.inject(cluster.Fault{Kind: cluster.VolumeBusy, Volume: c.volid})
			exit, log := r.runLogged("DELETE", path)
			check(t, path, exit, c.exit)
			check(t, "the log names the snapshot", strings.Contains(log, `"snap_vm-202-disk-0_s1" successfully removed.`), c.logged)
			check(t, "disks", r.disks(), 1)
			check(t, "snapshots of the volume", r.volumeSnapshots(c.volid), "[]")
			check(t, "snapshots in the config", fmt.Sprint(r.guest(202).Snapshots), "[s1 s2]")
		}
	}
}

func TestHoldKeepsAllSnapshots(t *testing.T) {
	const volid, path = "local-zfs:subvol-202-disk-0", "rpool/data/subvol-202-disk-0@s2"
	const held = "zfs error: cannot destroy snapshot " + path + ": it's being held. Run 'zfs holds -r " + path + "' to see holders."
	r := storageRig(t, pvesim.LXC, "local-zfs")
	r.inject(cluster.Fault{Kind: cluster.SnapshotHeld, Snapshot: "s2", Times: -1})
	check(t, "destroy", r.run("DELETE", ct202, ""), held)
	check(t, "snapshots", r.volumeSnapshots(volid), "[s1 s2]")
	check(t, "delete the other snapshot", r.run("DELETE", ct202+"/snapshot/s1", ""), "OK")
	check(t, "delete the held snapshot", r.run("DELETE", ct202+"/snapshot/s2", ""), held)
	check(t, "lock", r.guest(202).Lock, "snapshot-delete")
}

func TestMachineIsDestroyedWithoutItsPool(t *testing.T) {
	r := storageRig(t, pvesim.QEMU, "local-zfs")
	r.sim.EditStorage("local-zfs", func(st *pvesim.Storage) { st.Offline = true })
	exit, log := r.runLogged("DELETE", "/nodes/pve1/qemu/202")
	check(t, "exit", exit, "WARNINGS: 1")
	const why = "could not activate storage 'local-zfs', zfs error: cannot import 'rpool': no such pool available"
	check(t, "the log says why", strings.Contains(log, why), true)
	check(t, "disks", r.disks(), 1)
}

func TestThinRollbackRemovesTheDiskFirst(t *testing.T) {
	r := storageRig(t, pvesim.LXC, "local-lvm")
	created := r.sim.Volumes()[0].CTime
	r.clock.Advance(time.Minute)
	check(t, "to an older snapshot", r.run("POST", ct202+"/snapshot/s1/rollback", ""), "OK")
	check(t, "the volume is new", r.sim.Volumes()[0].CTime > created, true)

	r.sim.DropVolumeSnapshot("pve1", "local-lvm:vm-202-disk-0", "s2")
	check(t, "without its snapshot", r.run("POST", ct202+"/snapshot/s2/rollback", ""),
		"lvm rollback 'pve/snap_vm-202-disk-0_s2' error:   Snapshot origin LV snap_vm-202-disk-0_s2 not found in Volume group pve.")
	check(t, "disks", r.disks(), 0)
	check(t, "lock", r.guest(202).Lock, "rollback")
}

func TestThinRollbackRestoresTheVolumesSize(t *testing.T) {
	r := storageRig(t, pvesim.LXC, "local-lvm")
	size := r.sim.Volumes()[0].Size
	check(t, "resize", r.run("PUT", ct202+"/resize", "disk=rootfs&size=%2B1G"), "OK")
	check(t, "grown", r.sim.Volumes()[0].Size > size, true)
	check(t, "rollback", r.run("POST", ct202+"/snapshot/s1/rollback", ""), "OK")
	check(t, "size", r.sim.Volumes()[0].Size, size)
}

func TestZFSOnlyRollsBackToNewestSnapshot(t *testing.T) {
	r := storageRig(t, pvesim.LXC, "local-zfs")
	check(t, "older", r.run("POST", ct202+"/snapshot/s1/rollback", ""),
		"can't rollback, 's1' is not most recent snapshot on 'local-zfs:subvol-202-disk-0'")
	check(t, "lock", r.guest(202).Lock, "")
	check(t, "newest", r.run("POST", ct202+"/snapshot/s2/rollback", ""), "OK")
}

func TestThinPoolTakesUnlistedVolumes(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.diskPool(pvesim.DiskPool{Kind: storage.PoolLVM, Name: "vg2", Size: 1 << 33, Members: []string{"/dev/sdc"}})
	r.diskPool(pvesim.DiskPool{Kind: storage.PoolLVMThin, VG: "vg2", Name: "thin2", Size: 1 << 30, Used: 1 << 20, Volumes: 1})
	groups := fmt.Sprint(r.call("GET", "/nodes/pve1/disks/lvm", admin, "").Data)
	check(t, "the group counts pool and volume", strings.Contains(groups, "lvcount:2"), true)
	check(t, "wipe", r.run("DELETE", "/nodes/pve1/disks/lvmthin/thin2?volume-group=vg2", ""), "OK")
	check(t, "lost volumes", r.count(cluster.VolumeDeleted), 1)
}

func TestNestedZFSStoragesShareNoVolumes(t *testing.T) {
	r := storageRig(t, pvesim.QEMU, "local-zfs")
	r.sim.AddStorage(pvesim.Storage{ID: "nested", Type: "zfspool", Pool: "rpool/data/big", Content: []string{"images"}})
	must(t, r.sim.AddVolume(pvesim.Volume{VolID: "nested:vm-202-disk-0", Node: "pve1", VMID: 202, Size: 1 << 20}))
	check(t, "delete", r.run("DELETE", "/nodes/pve1/storage/nested/content/nested:vm-202-disk-0", ""), "OK")
	check(t, "what is left", r.sim.Volumes()[0].VolID, "local-zfs:vm-202-disk-0")
}
