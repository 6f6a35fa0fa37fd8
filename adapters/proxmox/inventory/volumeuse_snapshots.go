package inventory

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// ObserveRollback adds to seen the other guests that use the disks in a snapshot. The host rolls back all of them,
// regardless of their owner (pve-guest-common AbstractConfig.pm#snapshot_rollback). It also adds what their storages
// would refuse or ruin.
func (st *Storages) ObserveRollback(ctx context.Context, guest op.Guest, seen *op.Observed, volids []string) error {
	problems, err := st.rollbackProblems(ctx, guest, *seen, volids)
	if err != nil {
		return err
	}
	addProblems(seen, problems)
	uses, skipped, err := st.otherUsers(ctx, seen.Node, guest, volids)
	if err == nil {
		addUsers(seen, uses, skipped)
	}
	return err
}

// ObserveSnapshotDelete adds to seen the other guests that would lose something with a snapshot: those that use its
// memory, or have one of its disks and a snapshot of the same name. A storage only knows a snapshot by that name.
func (st *Storages) ObserveSnapshotDelete(ctx context.Context, guest op.Guest, seen *op.Observed, volids []string, memory string) error {
	uses, skipped, err := st.otherUsers(ctx, seen.Node, guest, volids)
	if err != nil {
		return err
	}
	var losing []VolumeUse
	for _, u := range uses {
		if memory == "" || u.VolID != memory {
			same, err := st.host.ReadSnapshot(ctx, u.Guest.Node, u.Guest.Guest, seen.Snapshot.Name)
			if err != nil {
				return err
			}
			if same == nil {
				continue
			}
		}
		losing = append(losing, u)
	}
	addUsers(seen, losing, skipped)
	return nil
}

// ObserveForeignMemory adds to seen the other guests that use the memory of a machine's snapshots, where it isn't the
// machine's own. A destroy spares it, but a restore doesn't (qemu-server QemuServer.pm, restore_cleanup_oldconf).
func ObserveForeignMemory(ctx context.Context, h *Cluster, guest op.Guest, seen *op.Observed) error {
	if guest.Type != op.QEMU {
		return nil
	}
	rows, _, err := h.Snapshots(ctx, seen.Node, guest)
	if err != nil {
		return err
	}

	var foreign []string
	list := h.ListOnce()
	for _, row := range rows {
		if !row.Memory {
			continue
		}
		then, err := h.ReadConfigOf(ctx, seen.Node, guest, "?snapshot="+url.QueryEscape(row.Name), list)
		if err != nil {
			return err
		}
		if memory := then.Drives["vmstate"]; memory != "" && !slices.Contains(then.Seen.Volumes, memory) {
			foreign = append(foreign, memory)
		}
	}
	if len(foreign) == 0 {
		return nil
	}

	m, err := ReadStorages(ctx, h)
	if err != nil {
		return err
	}
	uses, skipped, err := m.otherUsers(ctx, seen.Node, guest, foreign)
	if err == nil {
		addUsers(seen, uses, skipped)
	}
	return err
}

// otherUsers finds the other guests that use volumes, which may be theirs. It also searches the snapshots of such owners.
func (st *Storages) otherUsers(ctx context.Context, node string, guest op.Guest, volids []string) ([]VolumeUse, SkippedGuests, error) {
	q := VolumeQuery{Node: node, VolIDs: volids, Own: &guest, SkipUnreadable: true}
	for _, volid := range volids {
		_, name, _ := strings.Cut(volid, ":")
		if owner := op.ParseVolumeName(name).DiskOwner; owner != 0 && owner != guest.VMID {
			q.Owners = append(q.Owners, owner)
		}
	}
	return st.Users(ctx, q)
}
