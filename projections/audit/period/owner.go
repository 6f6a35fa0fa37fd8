package period

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// volumeNames are the names that Proxmox VE's storage plugins give to a guest's volumes, without the storage. The first one that
// matches decides. A linked clone's name begins with that of its base.
var volumeNames = []*regexp.Regexp{
	// In a directory, the folder decides, whatever the file is called.
	regexp.MustCompile(`^\d+/\S+/(\d+)/\S+$`),
	regexp.MustCompile(`^(\d+)/\S+$`),
	// LVM, ZFS and Ceph.
	regexp.MustCompile(`^(?:(?:base|basevol)-\d+-\S+/)?(?:vm|subvol|base|basevol)-(\d+)-\S+$`),
	// Backups in a directory, and on Proxmox Backup Server.
	regexp.MustCompile(`^backup/vzdump-(?:qemu|lxc|openvz)-(\d+)-[^/]+$`),
	regexp.MustCompile(`^backup/[^\s_/]+/(\d+)/[^/]+$`),
}

// inPluginFolder matches a disk that a third-party plugin keeps in a folder of its own.
var inPluginFolder = regexp.MustCompile(`^([^/]+)/(?:.*?/)??((?:vm|subvol|base|basevol)-[^/]+|\d+/[^/]+)$`)

// otherContent are the folders that hold no disks.
var otherContent = []string{"backup", "iso", "vztmpl", "snippets", "import"}

// VolumeOwner returns the VMID of the guest that owns a volume, or 0. The auditor doesn't use the service's parser, so that a
// mistake there can't hide a deletion.
func VolumeOwner(volume string) int {
	_, name, _ := strings.Cut(volume, ":")
	for _, form := range volumeNames {
		m := form.FindStringSubmatch(name)
		if m == nil {
			continue
		}
		vmid, err := strconv.Atoi(m[1])
		if err != nil || vmid < op.MinVMID || vmid > op.MaxVMID {
			return 0
		}
		return vmid
	}
	if m := inPluginFolder.FindStringSubmatch(name); m != nil && !slices.Contains(otherContent, m[1]) {
		return VolumeOwner(":" + m[2])
	}
	return 0
}

func vmidOf(t op.Target) int {
	if t.Guest != nil {
		return t.Guest.VMID
	}
	return VolumeOwner(t.Volume)
}
