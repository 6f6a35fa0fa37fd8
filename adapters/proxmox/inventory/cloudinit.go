package inventory

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// A backup has no data for a cloud-init drive. Its restore creates a new image under a fixed name, after it has deleted the machine's
// disks (qemu-server QemuServer.pm#restore_allocate_devices).

// A cloudInitImage is the image that a restore creates.
type cloudInitImage struct {
	slot   string
	on     storage
	format string
}

// volid returns the image's id. On LVM, that of a qcow2 image is the only one that the storage accepts.
func (i cloudInitImage) volid(vmid int) string {
	switch {
	case i.on.folder() != "":
		return fmt.Sprintf("%[1]s:%[2]d/vm-%[2]d-cloudinit.%[3]s", i.on.Name, vmid, i.format)
	case i.isOnVolumeChain():
		return fmt.Sprintf("%s:vm-%d-cloudinit.qcow2", i.on.Name, vmid)
	}
	return fmt.Sprintf("%s:vm-%d-cloudinit", i.on.Name, vmid)
}

func (i cloudInitImage) isOnVolumeChain() bool {
	return i.on.Type == "lvm" && bool(i.on.VolumeChains) && i.format == "qcow2"
}

// cloudInitSlot returns the slot of the backup's cloud-init drive; empty if it has none.
func (a Archive) cloudInitSlot() string {
	for _, key := range slices.Sorted(maps.Keys(a.DefaultStorages)) {
		if cloudInitVolume.MatchString(DriveVolume(a.settings[key])) {
			return key
		}
	}
	return ""
}

// newCloudInitImage returns the image for a backup that has a cloud-init drive.
func (st *Storages) newCloudInitImage(ctx context.Context, node string, a Archive, p op.Params) (cloudInitImage, error) {
	slot := a.cloudInitSlot()
	original := DriveVolume(a.settings[slot])
	image := cloudInitImage{slot: slot, on: st.byName(cmp.Or(p.Storage, a.DefaultStorages[slot])), format: "raw"}

	_, format, hasFormat := strings.Cut(path.Base(original), "-cloudinit.")
	if !hasFormat || image.on.Type == "btrfs" { // which only has raw images
		return image, nil
	}

	// The host asks the original's storage for the format, and falls back to raw (qemu-server QemuServer.pm#parse_backup_hints).
	removed, err := st.isRemoved(ctx, node, st.StorageOf(original))
	if !removed {
		image.format = format
	}
	return image, err
}

// CloudInitConflict describes the volume that has the name of a restore's cloud-init image, with a way around. It returns an empty
// string if there is none, or if the restore frees it first. It lists the destination, so prove first that that works.
func (cl *Cluster) CloudInitConflict(ctx context.Context, seen op.Observed, present GuestConfig, a Archive, p op.Params) (string, error) {
	if a.cloudInitSlot() == "" {
		return "", nil
	}

	st, err := ReadStorages(ctx, cl)
	if err != nil {
		return "", briefly(err)
	}
	image, err := st.newCloudInitImage(ctx, seen.Node, a, p)
	if err != nil {
		return "", err
	}

	volid := image.volid(seen.VMID)
	rows, err := cl.VolumesOf(ctx, seen.Node, image.on.Name, seen.VMID)
	if err != nil {
		return "", briefly(err)
	}
	if !slices.ContainsFunc(rows, func(row Volume) bool { return row.VolID == volid }) {
		return "", nil
	}

	keys := st.drivesWith(seen.Node, present, volid)
	freed := slices.IndexFunc(keys, func(key string) bool { return a.DefaultStorages[key] != "" }) // only restored slots are
	switch {
	case freed >= 0:
		return st.offlineAlias(ctx, seen, present, keys[freed], image)
	case len(keys) > 0:
		return fmt.Sprintf("the cloud-init image in %[1]s has the name that the backup's %[2]s needs on storage %[3]s: "+
			"remove %[1]s first, or choose another storage", keys[0], image.slot, image.on.Name), nil
	}
	return fmt.Sprintf("the leftover cloud-init image %[1]s has the name that the backup's %[2]s needs: choose another storage, "+
		"or delete it first with writ request --class volume-delete --node %[3]s --volume %[1]s --reason leftover",
		volid, image.slot, seen.Node), nil
}

// offlineAlias describes a cloud-init drive that the restore must free through a second name of its destination, if that storage is
// offline. The host then can't free the image, and fails to create the new one.
func (st *Storages) offlineAlias(ctx context.Context, seen op.Observed, present GuestConfig, key string, i cloudInitImage) (string, error) {
	alias := st.StorageOf(present.Drives[key]).Name
	if alias == i.on.Name || !HasDisksToLose(seen, present) {
		return "", nil
	}

	why, err := st.unusable(ctx, seen.Node, alias)
	if err != nil || !why.Exists() {
		return "", briefly(err)
	}
	return fmt.Sprintf("the host can't free the old cloud-init image in %s, whose name it needs on storage %s (%s): "+
		"restore to a free VMID, or bring storage %s back", key, i.on.Name, why, alias), nil
}

// drivesWith returns the drives of a guest that have a volume, also under another name of its storage. Only the storages' definitions
// prove that. If a file that merely looks the same counted as freed, the restore would fail after it has deleted the disks.
func (st *Storages) drivesWith(node string, guest GuestConfig, volid string) (keys []string) {
	storage, name, _ := strings.Cut(volid, ":")
	own := st.byName(storage)

	for _, key := range slices.Sorted(maps.Keys(guest.Drives)) {
		storage, has, _ := strings.Cut(guest.Drives[key], ":")
		other := st.byName(storage)
		if has == name && other.freesFor(own, node) {
			keys = append(keys, key)
		}
	}
	return keys
}

// freesFor reports whether freeing a volume on this storage also frees its name on a restore's destination.
// It only reads definitions: see offlineAlias for the rest.
func (s storage) freesFor(destination storage, node string) bool {
	if s.Name == destination.Name {
		return true
	}

	// A node frees nothing on a storage that it can't use. Two storages of ZFS over iSCSI may differ only in their portals,
	// which relationTo ignores.
	isUsable := s.On(node) && !bool(s.Disabled)
	isAlias := s.relationTo(destination) == sameBacking && s.ThinPool == destination.ThinPool && s.Type != "zfs"
	return isUsable && isAlias
}

// CloudInitOnVolumeChain returns the destination of a restore's cloud-init image, if that is a qcow2 image on LVM with volume chains.
// qemu-server 9.2.6 leaves the format out of its name, which the storage refuses (pve-storage LVMPlugin.pm#verify_volname_format).
func (cl *Cluster) CloudInitOnVolumeChain(ctx context.Context, node string, a Archive, p op.Params) (storage string, _ error) {
	if a.cloudInitSlot() == "" {
		return "", nil
	}

	st, err := ReadStorages(ctx, cl)
	if err != nil {
		return "", err
	}
	image, err := st.newCloudInitImage(ctx, node, a, p)
	if err != nil || !image.isOnVolumeChain() {
		return "", err
	}
	return image.on.Name, nil
}
