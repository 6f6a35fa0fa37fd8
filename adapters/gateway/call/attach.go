package call

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// An Attachment is an existing disk that a call gives to a guest.
type Attachment struct {
	Param  string
	Volume string // empty if the call reassigns a disk
	Owner  int    // the VMID of the guest that has the disk; 0 if the volume's name doesn't show that
	To     int    // the VMID of the guest that gets it
}

// Attachments returns the disks that a call attaches to a guest, except those with that guest's VMID in their names. A copy with
// import-from doesn't count.
func (c Call) Attachments() []Attachment {
	part := strings.Split(c.Path, "/")
	if len(part) < 4 || part[1] != "nodes" {
		return nil
	}
	if kind := op.GuestType(part[3]); kind != op.QEMU && kind != op.LXC {
		return nil
	}
	guest := c.Params.Get("vmid") // of a new guest
	if len(part) > 4 {
		guest = part[4]
	}
	vmid, _ := strconv.Atoi(guest) // without a VMID, every disk is another guest's
	moves := strings.HasSuffix(c.Path, "/move_disk") || strings.HasSuffix(c.Path, "/move_volume")
	if moves && c.Params.Has("target-vmid") {
		to, _ := strconv.Atoi(c.Params.Get("target-vmid"))
		return []Attachment{{Param: "target-vmid", Owner: vmid, To: to}}
	}
	var all []Attachment
	for _, name := range slices.Sorted(maps.Keys(c.Params)) {
		if !driveName.MatchString(name) && name != "vmstate" {
			continue
		}
		for _, drive := range c.Params[name] {
			volume := strings.TrimSpace(mountedVolume(drive))
			if owner := (op.Target{Volume: volume}).Owner(); isExistingDisk(volume) && owner != vmid {
				all = append(all, Attachment{Param: name, Volume: volume, Owner: owner, To: vmid})
			}
		}
	}
	return all
}

// isExistingDisk reports whether a drive names a volume or a path, and not a new disk or an ISO image.
func isExistingDisk(volume string) bool {
	isVolumeOrPath := strings.ContainsAny(volume, ":/")
	return isVolumeOrPath && !newDisk.MatchString(volume) && !strings.Contains(volume, ":iso/")
}
