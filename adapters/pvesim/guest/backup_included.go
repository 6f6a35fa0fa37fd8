package guest

import (
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// A drive is a disk or mount point of a guest to back up.
type drive struct {
	key, volid string
	at         string // the mount point in a container
	kind       string // of a mount point: volume, bind or device
	excluded   string // why the backup leaves it out, in the host's words; empty if it doesn't
}

// drivesIn returns the drives that a backup includes or leaves out.
// (qemu-server: PVE::QemuConfig#get_backup_volumes, pve-container: PVE::LXC::Config#mountpoint_backup_enabled)
func drivesIn(kind cluster.GuestKind, config map[string]string) []drive {
	var all []drive
	for _, k := range slices.SortedFunc(maps.Keys(config), cluster.ByDriveOrder) {
		volid, _, _ := strings.Cut(config[k], ",")
		d := drive{key: k, volid: volid, kind: "volume"}
		switch saved := cluster.Option(config[k], "backup"); {
		case !cluster.DriveKey.MatchString(k), cluster.Option(config[k], "media") == "cdrom":
			continue
		case kind == cluster.QEMU && strings.HasPrefix(k, "efidisk") && config["bios"] != "ovmf":
			d.excluded = "efidisk but no OMVF BIOS"
		case kind == cluster.QEMU && saved == "0":
			d.excluded = "backup=no"
		case kind == cluster.QEMU:
		case k == "rootfs":
			d.at = "/"
		default:
			d.at = cluster.Option(config[k], "mp")
			if strings.HasPrefix(volid, "/dev/") {
				d.kind = "device"
			} else if strings.HasPrefix(volid, "/") {
				d.kind = "bind"
			}

			if d.kind != "volume" {
				d.excluded = "not a volume"
			} else if saved != "1" {
				d.excluded = "disabled"
			}
		}

		all = append(all, d)
	}
	return all
}
