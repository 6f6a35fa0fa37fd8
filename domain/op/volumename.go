package op

import (
	"cmp"
	"regexp"
	"strings"
)

// A VolumeName is what the name of a volume says about its guest. A VMID is 0 if the name doesn't show one: third-party storage
// plugins may name volumes by their own rules.
//
// This is the service's only parser of such names. The audit's report and the simulator have their own.
type VolumeName struct {
	// DiskOwner is the guest that Proxmox VE destroys the volume with.
	DiskOwner int
	// BackupOwner is the guest of which the volume is a backup.
	BackupOwner int
	// BackupID is the number in a backup's name, as it is written. The host checks rights on it even if it is no valid VMID.
	BackupID string
	// NamedAfter is the owner, or else the guest in a name such as iso/vm-105-seed.iso, which has no owner on the host. That
	// guest's keeps and waits guard the volume. Ledgers have this number in the names of streams, so a volume that has one
	// must keep it.
	NamedAfter int
}

// The forms of names, after parse_volname in pve-storage's plugins. A linked clone's name begins with that of its base, so
// only the end counts.
var (
	inGuestFolder = regexp.MustCompile(`(?:^|[:/])([1-9]\d{2,8})/[^/]+$`)
	diskName      = regexp.MustCompile(`(?:^|[:/])(?:vm|base|subvol|basevol)-([1-9]\d{2,8})-[^/]*$`)
	archiveName   = regexp.MustCompile(`(?:^|[:/])vzdump-(?:qemu|lxc|openvz)-([1-9]\d{2,8})-[^/]*$`)

	backupInFolder = regexp.MustCompile(`^backup/vzdump-(?:qemu|lxc|openvz)-(\d+)-[^/]+$`)
	backupOnServer = regexp.MustCompile(`^backup/[^\s_/]+/(\d+)/[^/]+$`)
	backupFile     = regexp.MustCompile(`:backup/[^/]+\.(?:tgz|(?:tar|vma)(?:\.\w+)?)$`)
	notADisk       = regexp.MustCompile(`^(?:backup|iso|vztmpl|snippets|import)/`)
)

// ParseVolumeID parses an id such as local-lvm:vm-105-disk-0, or the path of a disk.
func ParseVolumeID(id string) VolumeName {
	storage, name, hasColon := strings.Cut(id, ":")
	if hasColon && !strings.Contains(storage, "/") { // a path may have a colon, too
		return ParseVolumeName(name)
	}
	return ParseVolumeName(id)
}

// ParseVolumeName parses the part of a volume's id that follows the storage.
func ParseVolumeName(name string) VolumeName {
	// In a directory the folder decides, whatever the file is called.
	guest := vmidOf(cmp.Or(numberIn(name, inGuestFolder), numberIn(name, diskName)))
	v := VolumeName{NamedAfter: cmp.Or(guest, vmidOf(numberIn(name, archiveName)))}

	if notADisk.MatchString(name) {
		v.BackupID = cmp.Or(numberIn(name, backupInFolder), numberIn(name, backupOnServer))
		v.BackupOwner = vmidOf(v.BackupID)
	} else {
		v.DiskOwner = guest
	}
	return v
}

// OwnerForRights returns the guest whose rights the host checks for a volume; 0 if there is none. The host's list also takes other
// numbers in a backup's file name for its owner, such as a year. For a storage plugin's own names, only the list knows the owner.
func (v VolumeSeen) OwnerForRights() int {
	if backupFile.MatchString(v.ID) {
		return ParseVolumeID(v.ID).BackupOwner
	}
	return v.VMID
}

// numberIn returns the group that a form captures; empty if the name has another form.
func numberIn(name string, form *regexp.Regexp) string {
	if m := form.FindStringSubmatch(name); m != nil {
		return m[1]
	}
	return ""
}

// diskContents are the content types with which a storage holds disks, with the type of their guests. Proxmox VE 9.3 added the
// last three. The host finds all volumes of a virtual machine under vm-vol and under vm-state alike (pve-storage
// Storage/Common.pm#content_allows).
var diskContents = map[string]GuestType{"images": QEMU, "rootdir": LXC, "vm-vol": QEMU, "vm-state": QEMU, "ct-vol": LXC}

// HoldsDisks reports whether a storage with this content, such as "iso,vm-vol", can hold disks of a type of guest. An empty type
// means any guest.
func HoldsDisks(content string, of GuestType) bool {
	for name := range strings.SplitSeq(content, ",") {
		if owner, disks := diskContents[name]; disks && (of == "" || of == owner) {
			return true
		}
	}
	return false
}
