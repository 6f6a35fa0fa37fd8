package op

import "strings"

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
