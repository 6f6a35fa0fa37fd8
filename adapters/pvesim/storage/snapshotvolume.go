package storage

import (
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// DropSnapshot removes a snapshot of the volume and reports whether there was one.
func (v *Volume) DropSnapshot(name string) (found bool) {
	i := slices.Index(v.Snapshots, name)
	if i < 0 {
		return false
	}
	v.Snapshots = slices.Delete(v.Snapshots, i, i+1)
	return true
}

// CanSnapshot reports whether the storage can take a snapshot of the volume.
func (st *Storage) CanSnapshot(v *Volume) bool {
	switch st.Type {
	case "btrfs", "lvmthin", "zfspool", "zfs", "rbd":
		return true
	}
	return st.FileBased() && v.Format == "qcow2"
}

// NoVolume returns the error for a missing volume.
func (st *Storage) NoVolume(volid string) string {
	if st.FileBased() {
		return "unable to activate storage volume '" + volid + "' - no such file '" + st.FilePath(volid) + "'"
	}
	return "no such logical volume " + strings.TrimPrefix(st.FilePath(volid), "/dev/")
}

// RollbackBlocked returns why a volume can't be rolled back, or "". Only ZFS checks that in advance.
func (st *Storage) RollbackBlocked(v *Volume, volid, name string) string {
	if st.Type != "zfspool" && st.Type != "zfs" {
		return ""
	}
	switch {
	case v == nil || !slices.Contains(v.Snapshots, name):
		return "can't rollback, snapshot '" + name + "' does not exist on '" + volid + "'"
	case v.Snapshots[len(v.Snapshots)-1] != name:
		return "can't rollback, '" + name + "' is not most recent snapshot on '" + volid + "'"
	}
	return ""
}

// RollBack rolls a volume back, or returns an error. Lost reports that the volume is gone. V is nil if the volume is missing.
// (pve-storage: PVE::Storage#volume_snapshot_rollback)
func (st *Storage) RollBack(t *cluster.Task, v *Volume, volid, name string) (failure string, lost bool) {
	switch {
	case st.Type == "lvmthin":
		return st.rollBackThin(t, v, volid, name)
	case v == nil || !slices.Contains(v.Snapshots, name):
		return st.noSnapshotToApply(t, volid, name), false
	}
	return st.RollbackBlocked(v, volid, name), false
}

// rollBackThin removes the volume, and makes a new one from the snapshot. It doesn't look for the snapshot first.
// (pve-storage: LvmThinPlugin#volume_snapshot_rollback)
func (st *Storage) rollBackThin(t *cluster.Task, v *Volume, volid, name string) (failure string, lost bool) {
	group := st.group()
	if v == nil {
		path := group + "/" + NameOf(volid)
		return "lvremove '" + path + "' error:   Failed to find logical volume \"" + path + "\"", false
	}
	if text := st.busy(v); text != "" {
		return text, false
	}
	t.Print(removedLine(v.name))
	if !slices.Contains(v.Snapshots, name) {
		v.Drop()
		origin := thinSnapshot(v.name, name)
		return "lvm rollback '" + group + "/" + origin + "' error:   Snapshot origin LV " + origin +
			" not found in Volume group " + group + ".", true
	}
	t.Print(`  Logical volume "` + v.name + `" created.`)
	v.CTime = t.Node.Now().Unix()
	return "", false
}

// noSnapshotToApply returns the error of a rollback without the snapshot.
func (st *Storage) noSnapshotToApply(t *cluster.Task, volid, name string) string {
	if st.FileBased() {
		t.Print("qemu-img: Could not apply snapshot '" + name + "': Failed to load snapshot: No such file or directory")
		return "command '/usr/bin/qemu-img snapshot -a " + name + " " + st.FilePath(volid) + "' failed: exit code 1"
	}
	return "can't rollback, snapshot '" + name + "' does not exist on '" + volid + "'"
}

// NoSnapshotToDelete returns the error of deleting a missing snapshot.
func (st *Storage) NoSnapshotToDelete(t *cluster.Task, volid, name string) string {
	if st.FileBased() {
		t.Print("qemu-img: Could not delete snapshot '" + name + "': snapshot not found")
		return "command '/usr/bin/qemu-img snapshot -d " + name + " " + st.FilePath(volid) + "' failed: exit code 1"
	}
	if st.Type == "lvmthin" {
		path := st.group() + "/" + thinSnapshot(NameOf(volid), name)
		return "lvremove snapshot '" + path + "' error:   Failed to find logical volume \"" + path + "\""
	}
	return "zfs error: could not find any snapshots to destroy; check snapshot names."
}
