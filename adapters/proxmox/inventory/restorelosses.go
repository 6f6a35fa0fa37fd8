package inventory

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// This file finds the restores that writ expects to fail, although they might work. They are only refused to save the guest's disks.
// Once those are gone, as after a failed restore, trying costs nothing.

// HasDisksToLose reports whether a failed restore over a guest could delete data. A cloud-init image holds none, and the host leaves
// a machine's unused disks alone (qemu-server QemuServer.pm#restore_cleanup_oldconf).
func HasDisksToLose(seen op.Observed, present GuestConfig) bool {
	survives := make(map[string]bool)
	for key, volid := range present.Drives {
		survives[volid] = seen.Type == op.QEMU && detachedKey.MatchString(key)
	}

	return slices.ContainsFunc(seen.Volumes, func(volid string) bool {
		return !seen.IsMissing(volid) && !survives[volid] && !cloudInitVolume.MatchString(volid)
	})
}

// ExpectedLosses returns why a restore would probably delete a guest's disks and then fail, each with a way around. With an error, it
// returns those that it has found. It may wait for the destinations, so prove first that they work.
func (cl *Cluster) ExpectedLosses(ctx context.Context, seen op.Observed, present GuestConfig, a Archive, p op.Params) ([]string, error) {
	if !HasDisksToLose(seen, present) {
		return nil, nil
	}

	losses, err := cl.missingVolumeLosses(ctx, seen, p)
	if err != nil {
		return losses, briefly(err)
	}

	chain, err := cl.CloudInitOnVolumeChain(ctx, seen.Node, a, p)
	if err != nil {
		return losses, briefly(err)
	}
	if chain != "" {
		losses = append(losses, fmt.Sprintf("some versions of Proxmox VE can't create the backup's qcow2 cloud-init drive on storage %s, "+
			"which has snapshot-as-volume-chain, and writ can't tell whether this one can: choose another storage", chain))
	}

	shortages, err := cl.thickShortages(ctx, seen, present, a, p)
	return append(losses, shortages...), err
}

// ignoresMissingVolume lists the types of storage that delete a missing volume without an error. Thick LVM, RBD, btrfs and ZFS over
// iSCSI fail, and other plugins may (pve-storage, #free_image of each plugin).
var ignoresMissingVolume = []string{"dir", "nfs", "cifs", "cephfs", "glusterfs", "lvmthin", "zfspool"}

// missingVolumeLosses describes the missing volumes at which a container's restore may fail. The host deletes the old volumes last.
// Before 9.3, it may remove the whole container if that fails (pve-container LXC.pm#destroy_lxc_container).
func (cl *Cluster) missingVolumeLosses(ctx context.Context, seen op.Observed, p op.Params) (losses []string, _ error) {
	if seen.Type != op.LXC {
		return nil, nil
	}

	st, err := ReadStorages(ctx, cl)
	if err != nil {
		return nil, err
	}

	reusable := ReusableNames(seen, p)
	undeletable := slices.DeleteFunc(slices.Clone(seen.Volumes), func(volid string) bool {
		isIgnored := slices.Contains(ignoresMissingVolume, st.StorageOf(volid).Type)
		return !seen.IsMissing(volid) || isIgnored || slices.Contains(reusable, volid)
	})

	if len(undeletable) > 0 {
		if onlyWarns, _ := cl.Has93(ctx, seen.Node); onlyWarns { // an unknown version counts as an old one
			undeletable = nil
		}
	}

	const loss = "the container is missing %s, and %s: restore to a free VMID"
	if len(reusable) > 0 {
		losses = append(losses, fmt.Sprintf(loss, strings.Join(reusable, ", "), "the host deletes a new volume if it gets that name"))
	}
	if len(undeletable) > 0 {
		losses = append(losses, fmt.Sprintf(loss, strings.Join(undeletable, ", "), "the host may fail to delete a missing volume there"))
	}
	return losses, nil
}

// ReusableNames returns the volumes that a container is missing on its restore's destination. The host may give such a name to a new
// volume, and then deletes that volume as the old one (pve-container API2/LXC.pm#create_vm).
func ReusableNames(seen op.Observed, p op.Params) (missing []string) {
	if seen.Type != op.LXC {
		return nil
	}

	for _, volid := range seen.Volumes {
		if seen.IsMissing(volid) && strings.HasPrefix(volid, p.Storage+":") {
			missing = append(missing, volid)
		}
	}
	return missing
}

// thickShortages describes the destinations on thick LVM that lack room for whole disks.
func (cl *Cluster) thickShortages(
	ctx context.Context, seen op.Observed, present GuestConfig, a Archive, p op.Params,
) (shortages []string, _ error) {
	defined, err := cl.Storages(ctx)
	if err != nil {
		return nil, briefly(err)
	}

	sizes := make(map[string]int64)
	if seen.Disks != nil {
		for _, v := range seen.Disks.Volumes {
			sizes[v.ID] = v.Size
		}
	}

	for _, s := range defined {
		needed := a.SpaceNeeded(p, StorageUse{Storage: s.Name, Type: s.Type})
		freed := a.SpaceFreed(s.Name, defined, present.Drives, sizes)
		freesSnapshots := freed > 0 && bool(s.VolumeChains) && present.Option("parent") != "" // no list has their sizes
		if s.Type != "lvm" || needed <= freed || freesSnapshots {
			continue
		}

		free, err := cl.freeSpace(ctx, seen.Node, s.Name, needed-freed)
		if err != nil {
			return shortages, fmt.Errorf("the room on storage %s can't be read: %w", s.Name, briefly(err))
		}
		if room := free + freed; needed > room {
			shortages = append(shortages, fmt.Sprintf("the disks need %s, and storage %s only has room for %s: "+
				"choose another storage, or free some room", text.Bytes(needed), s.Name, text.Bytes(room)))
		}
	}
	return shortages, nil
}

// confirmRoomTimeout limits the wait for a node if its last report has enough room.
const confirmRoomTimeout = 5 * time.Second

// freeSpace returns how many bytes are free on a storage for disks. It asks the node, because the cluster's list can be minutes old.
// But the node first waits for each share that is off. So if it doesn't answer, a last report with the wanted room counts.
func (cl *Cluster) freeSpace(ctx context.Context, node, storage string, wanted int64) (int64, error) {
	reports, _ := cl.StorageUses(ctx) // without them, only the node's answer counts
	i := slices.IndexFunc(reports, func(u StorageUse) bool {
		return u.Node == node && u.Storage == storage && int64(u.Size-u.Used) >= wanted
	})
	if i < 0 {
		return cl.askForFreeSpace(ctx, node, storage)
	}

	ctx, cancel := context.WithTimeout(ctx, confirmRoomTimeout)
	defer cancel()
	if free, err := cl.askForFreeSpace(ctx, node, storage); err == nil {
		return free, nil
	}
	return int64(reports[i].Size - reports[i].Used), nil
}

func (cl *Cluster) askForFreeSpace(ctx context.Context, node, storage string) (int64, error) {
	rows, err := cl.nodeStorages(ctx, node)
	if err != nil {
		return 0, err
	}

	for _, row := range rows {
		if row.Storage == storage && bool(*row.Active) && row.Free != nil {
			return int64(*row.Free), nil
		}
	}
	return 0, fmt.Errorf("node %s doesn't report it", node)
}
