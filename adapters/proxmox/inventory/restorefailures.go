package inventory

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// RestoreFailures returns why the host would delete a machine's disks and then fail to restore it, each with a way around.
// If the backup's configuration is unreadable, pass the zero Archive: the result then only has what is true for any backup.
func (cl *Cluster) RestoreFailures(ctx context.Context, seen op.Observed, present GuestConfig, a Archive, p op.Params) ([]string, error) {
	defined, err := ReadStorages(ctx, cl)
	if err != nil {
		return nil, briefly(err)
	}

	return slices.Concat(
		defined.drivesOnRemovedStorages(present),
		defined.iSCSIDestinations(a.Targets(p)),
		cloudInitConflicts(seen, present, a, p),
	), nil
}

// drivesOnRemovedStorages describes the drives at which the host's clean-up fails. The host asks for the path of each attached
// disk before it checks the owner, so other guests' disks count too (qemu-server QemuServer.pm#restore_cleanup_oldconf).
func (st *Storages) drivesOnRemovedStorages(present GuestConfig) (failures []string) {
	if present.Seen.Type != op.QEMU {
		return nil // class.DisksRemovable covers containers
	}

	for _, key := range slices.Sorted(maps.Keys(present.Drives)) {
		volid := present.Drives[key]
		isAttached := key != "vmstate" && !detachedKey.MatchString(key)
		isDevice := strings.HasPrefix(volid, "/")
		isISO := present.DriveOption(key, "media") == "cdrom" && !cloudInitVolume.MatchString(volid)
		if !isAttached || isDevice || isISO {
			continue
		}

		if s := st.StorageOf(volid); s.Type == "" {
			failures = append(failures, fmt.Sprintf(
				"%[1]s is on storage %[2]s, which was removed: detach %[1]s first, or restore to a free VMID", key, s.Name))
		}
	}
	return failures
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

// cloudInitConflicts describes the cloud-init images that have the name of the one that a restore creates. That name only depends
// on the VMID, and the host only frees the slots that it restores (qemu-server QemuServer.pm#restore_allocate_devices).
func cloudInitConflicts(seen op.Observed, present GuestConfig, a Archive, p op.Params) (failures []string) {
	slot, destination := a.cloudInitDrive(p)

	for _, key := range slices.Sorted(maps.Keys(present.Drives)) {
		volid := present.Drives[key]
		image := cloudInitVolume.FindStringSubmatch(volid)
		if image == nil || image[1] != destination {
			continue
		}

		isOwn := slices.Contains(seen.Volumes, volid)
		isFreed := a.DefaultStorages[key] != ""
		if isOwn && !isFreed && !seen.IsMissing(volid) {
			failures = append(failures, fmt.Sprintf("the cloud-init image in %[1]s has the name that the backup's %[2]s needs on storage %[3]s: "+
				"remove %[1]s first, or choose another storage", key, slot, destination))
		}
	}
	return failures
}

// cloudInitDrive returns the slot of the backup's cloud-init drive, and the storage on which a restore creates its image. Both
// are empty if there is no such drive.
func (a Archive) cloudInitDrive(p op.Params) (slot, destination string) {
	for _, key := range slices.Sorted(maps.Keys(a.DefaultStorages)) {
		if cloudInitVolume.MatchString(DriveVolume(a.settings[key])) {
			return key, cmp.Or(p.Storage, a.DefaultStorages[key])
		}
	}
	return "", ""
}
