package inventory

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/removal"
	"github.com/writ-pve/writ/internal/text"
)

// IsZFS reports whether the storage is a ZFS pool, on the node or over iSCSI.
func (s Storage) IsZFS() bool { return s.Type == "zfspool" || s.Type == "zfs" }

// RemovesSnapshotsFirst reports whether a failure to remove a volume may leave the volume without its snapshots (pve-storage,
// #free_image of each plugin). Nothing is known about third-party plugins.
func (s Storage) RemovesSnapshotsFirst() bool {
	return s.IsZFS() || families[s.Type] == "" || slices.Contains([]string{"lvmthin", "rbd", "btrfs"}, s.Type)
}

// StorageOf returns the storage of a volume. If the cluster doesn't define it, only the name is set.
func (st *Storages) StorageOf(volid string) Storage {
	name, _, _ := strings.Cut(volid, ":")
	return st.byName(name).Storage
}

// rollbackProblems returns why volumes can't be rolled back to a guest's snapshot, or not safely.
func (st *Storages) rollbackProblems(ctx context.Context, guest op.Guest, seen op.Observed, volids []string) (op.VolumeProblems, error) {
	var problems op.VolumeProblems
	var onZFS []string
	for _, volid := range volids {
		s := st.StorageOf(volid)
		if s.IsZFS() {
			onZFS = append(onZFS, volid)
		}
		if s.Type != "lvmthin" {
			continue
		}
		why, err := st.whySnapshotMayBeLost(ctx, guest, seen, volid)
		if err != nil {
			return nil, err
		}
		if why.Exists() {
			problems = append(problems, op.VolumeProblem{Volume: volid, Why: why.String()})
		}
	}
	blocked, err := st.blockedByNewerSnapshots(ctx, guest, seen, onZFS)
	return append(problems, blocked...), err
}

// whySnapshotMayBeLost returns why a thin volume may lack the snapshot, and what to do; empty if the ledger knows no reason. A
// rollback removes the volume before it looks for the snapshot (pve-storage LvmThinPlugin.pm#volume_snapshot_rollback).
func (st *Storages) whySnapshotMayBeLost(ctx context.Context, guest op.Guest, seen op.Observed, volid string) (op.Obstacle, error) {
	if st.host.FailedRemovals == nil {
		return op.Obstacle{}, nil
	}
	_, name, _ := strings.Cut(volid, ":")
	failures, err := st.host.FailedRemovals(ctx, op.ParseVolumeName(name).DiskOwner)
	if err != nil {
		return op.Obstacle{}, fmt.Errorf("look for failed removals of %s in the ledger: %w", volid, err)
	}
	snapshot := seen.Snapshot
	for _, f := range failures {
		if snapshot.Time > endOf(f) || !st.concerns(f, seen.Node, volid) {
			continue
		}
		tool := map[op.GuestType]string{op.QEMU: "qm", op.LXC: "pct"}[guest.Type]
		return op.Becausef("operation %s tried to remove it on %s, and may have removed its snapshots. "+
			"On LVM-thin, a rollback to a missing snapshot deletes the disk. On node %s, run lvs %s/snap_%s_%s. "+
			"If every disk still has the snapshot, roll back there with %s rollback %d %s",
			f.Nonce.Short(), text.Minute(f.At), seen.Node, st.StorageOf(volid).VGName, name, snapshot.Name,
			tool, guest.VMID, snapshot.Name), nil
	}
	return op.Obstacle{}, nil
}

// endOf returns the time up to which snapshots are older than a failure, in UNIX seconds. Snapshots have the node's time, and
// the node's clock may be ahead of the service's.
func endOf(f removal.Failure) int64 {
	end := max(f.At.Unix(), f.NodeTime)
	if task, err := api.ParseUPID(f.UPID); err == nil {
		end = max(end, int64(task.Start))
	}
	return end
}

// concerns reports whether a failed removal was about a thin volume of a node, under any storage's name.
func (st *Storages) concerns(f removal.Failure, node, volid string) bool {
	if f.Class == op.VolumeDelete && f.Node != node {
		return false // another node's volume of that name; a guest, in contrast, may have moved
	}
	_, name, _ := strings.Cut(volid, ":")
	own := storage{st.StorageOf(volid)}
	return slices.ContainsFunc(f.Volumes, func(other string) bool {
		return strings.HasSuffix(other, ":"+name) && own.names(storage{st.StorageOf(other)})
	})
}

// blockedByNewerSnapshots returns the ZFS volumes that have a newer snapshot (pve-storage
// ZFSPoolPlugin.pm#volume_rollback_is_possible). The API doesn't show snapshots that were made outside Proxmox VE.
func (st *Storages) blockedByNewerSnapshots(
	ctx context.Context, guest op.Guest, seen op.Observed, volids []string,
) (op.VolumeProblems, error) {
	if len(volids) == 0 {
		return nil, nil
	}
	rows, _, err := st.host.Snapshots(ctx, seen.Node, guest)
	if err != nil {
		return nil, err
	}

	newer := make(map[string][]string) // by volume
	list := st.host.ListOnce()
	for _, name := range descendants(rows, seen.Snapshot.Name) {
		then, err := st.host.ReadConfigOf(ctx, seen.Node, guest, "?snapshot="+url.QueryEscape(name), list)
		if err != nil {
			return nil, err
		}
		for _, volid := range then.Drives {
			newer[volid] = append(newer[volid], api.Clip(name))
		}
	}

	var problems op.VolumeProblems
	for _, volid := range volids {
		if names := slices.Compact(newer[volid]); len(names) > 0 {
			why := "ZFS only rolls back to the newest snapshot; first delete the newer ones: " + strings.Join(names, ", ")
			problems = append(problems, op.VolumeProblem{Volume: volid, Why: why})
		}
	}
	return problems, nil
}

// descendants returns the snapshots that were taken after one, the oldest first. Their parents show that even if their times are
// equal, or a clock was set back.
func descendants(rows []Snapshot, name string) []string {
	found := []string{name}
	for i := 0; i < len(found); i++ {
		for _, row := range rows {
			if row.Parent == found[i] && !slices.Contains(found, row.Name) {
				found = append(found, row.Name)
			}
		}
	}
	return found[1:]
}
