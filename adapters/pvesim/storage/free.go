package storage

import (
	"slices"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// Remove removes a volume from its backend, or returns an error. LVM-thin, ZFS and RBD remove the volume's snapshots first, and
// don't bring them back if the volume turns out to be busy. The guest's config still names them then.
// (pve-storage: free_image of LvmThinPlugin, ZFSPoolPlugin and RBDPlugin)
func (st *Storage) Remove(t *cluster.Task, v *Volume) (failure string) {
	volid := st.VolID(v)
	if text := st.s.cluster.Faults.Stuck(volid); text != "" {
		return text
	}
	for _, name := range v.Snapshots {
		if text := st.Held(v, name); text != "" {
			return text // ZFS destroys all snapshots of a dataset, or none
		}
	}

	if st.Type == "lvmthin" {
		for _, name := range v.Snapshots {
			t.Print(removedLine(thinSnapshot(v.name, name)))
		}
	}

	failure = st.busy(v)
	if failure == "" {
		v.Drop()
		return ""
	}

	if slices.Contains([]string{"lvmthin", "zfspool", "rbd"}, st.Type) {
		for _, name := range v.Snapshots {
			st.s.tasks.Record(t, cluster.Effect{Kind: cluster.VolumeSnapshotDeleted, VMID: v.VMID, Volume: volid, Snapshot: name})
		}
		v.Snapshots = nil
	}
	return failure
}

// busy returns the error of removing a volume that a process has open, or "". Files can be removed while they are open.
func (st *Storage) busy(v *Volume) string {
	if st.FileBased() || !st.s.cluster.Faults.Busy(st.VolID(v)) {
		return ""
	}
	path := st.group() + "/" + v.name
	switch {
	case st.Type == "zfspool" && v.Format == "subvol":
		return "zfs error: cannot unmount '/" + path + "': pool or dataset is busy"
	case st.Type == "zfspool":
		return "zfs error: cannot destroy '" + path + "': dataset is busy"
	case st.Type == "rbd":
		return "rbd rm '" + v.name + "' error: rbd: error: image still has watchers"
	}
	return "lvremove '" + path + "' error:   Logical volume " + path + " in use."
}

// Held returns the error of removing a snapshot that has a hold, or "". Only ZFS has holds.
func (st *Storage) Held(v *Volume, name string) string {
	if st.Type != "zfspool" || !st.s.cluster.Faults.Held(st.VolID(v), name) {
		return ""
	}
	path := st.group() + "/" + v.name + "@" + name
	return "zfs error: cannot destroy snapshot " + path + ": it's being held. Run 'zfs holds -r " + path + "' to see holders."
}

// thinSnapshot returns the name of the logical volume that holds a snapshot.
func thinSnapshot(volume, snapshot string) string { return "snap_" + volume + "_" + snapshot }

func removedLine(lv string) string { return `  Logical volume "` + lv + `" successfully removed.` }
