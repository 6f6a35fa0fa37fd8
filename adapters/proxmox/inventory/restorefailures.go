package inventory

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// RestoreFailures returns why the host would delete a machine's disks and then fail to restore it, each with a way around.
// If the backup's configuration is unreadable, pass the zero Archive: the result then only has what is true for any backup.
// With an error, it returns those that it has found. See also [Cluster.CloudInitConflict].
func (cl *Cluster) RestoreFailures(ctx context.Context, seen op.Observed, present GuestConfig, a Archive, p op.Params) ([]string, error) {
	defined, err := ReadStorages(ctx, cl)
	if err != nil {
		return nil, briefly(err)
	}

	failures, err := defined.drivesOnRemovedStorages(ctx, seen.Node, present)
	return append(failures, defined.iSCSIDestinations(a.Targets(p))...), err
}

// drivesOnRemovedStorages describes the drives at which the host's clean-up fails. The host asks for the path of each attached
// disk before it checks the owner, so other guests' disks count too (qemu-server QemuServer.pm#restore_cleanup_oldconf).
func (st *Storages) drivesOnRemovedStorages(ctx context.Context, node string, present GuestConfig) (failures []string, _ error) {
	if present.Seen.Type != op.QEMU {
		return nil, nil // class.DisksRemovable covers containers
	}

	for _, key := range slices.Sorted(maps.Keys(present.Drives)) {
		volid := present.Drives[key]
		isAttached := key != "vmstate" && !detachedKey.MatchString(key)
		isDevice := strings.HasPrefix(volid, "/")
		isISO := present.DriveOption(key, "media") == "cdrom" && !cloudInitVolume.MatchString(volid)
		if !isAttached || isDevice || isISO {
			continue
		}

		s := st.StorageOf(volid)
		removed, err := st.isRemoved(ctx, node, s)
		if err != nil {
			return failures, err
		}
		if removed {
			failures = append(failures, fmt.Sprintf(
				"%[1]s is on storage %[2]s, which was removed: detach %[1]s first, or restore to a free VMID", key, s.Name))
		}
	}
	return failures, nil
}

// iSCSIDestinations describes the destinations that only offer existing LUNs (pve-storage ISCSIPlugin.pm and
// ISCSIDirectPlugin.pm, #alloc_image).
func (st *Storages) iSCSIDestinations(destinations []string) (failures []string) {
	for _, name := range destinations {
		if s := st.byName(name); families[s.Type] == "iscsi" {
			failures = append(failures, fmt.Sprintf("storage %s has the type %s, which can't create a disk: choose another storage", name, s.Type))
		}
	}
	return failures
}
