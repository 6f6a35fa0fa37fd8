package guest

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

const cloudInitSize = 4 << 20

var cloudInitDrive = regexp.MustCompile(`^[^,]+[:/]vm-\d+-cloudinit(?:\.\w+)?(?:,|$)`)

func isCloudInit(drive string) bool { return cloudInitDrive.MatchString(drive) }

// isDiskOrCloudInit reports whether a setting is an attached drive, other than an ordinary CD drive.
func isDiskOrCloudInit(key, drive string) bool {
	return cluster.DriveKey.MatchString(key) && (isCloudInit(drive) || !strings.Contains(drive, "media=cdrom"))
}

// allocateCloudInit creates a cloud-init image. Its name is fixed, so an old image can be in the way.
// (qemu-server: PVE::QemuServer#restore_allocate_devices)
func (r *restore) allocateCloudInit(n *cluster.Node, sl *targetDisk, format string) string {
	st := r.s.storages.Stores[sl.store]
	name := fmt.Sprintf("vm-%d-cloudinit", r.vmid)
	if st.FileBased() {
		name = fmt.Sprintf("%d/%s.%s", r.vmid, name, format)
	}

	// qemu-server 9.2.6 only adds the format to the names of files (pve-storage: LVMPlugin, verify_volname_format).
	if st.Type == "lvm" && format == "qcow2" {
		return fmt.Sprintf("volume name '%[1]s' does not match requested format 'qcow2' (did you mean '%[1]s.qcow2'?)", name)
	}

	volid := st.ID + ":" + name
	if _, old := r.s.storages.Volume(n, volid); old != nil {
		return "disk image '" + st.FilePath(volid) + "' already exists"
	}

	r.s.storages.PutVolume(st, n, storage.VolumeInfo{VolID: volid, VMID: r.vmid, Size: cloudInitSize, Format: format})
	sl.volid = volid
	r.made = append(r.made, volid)
	return ""
}
