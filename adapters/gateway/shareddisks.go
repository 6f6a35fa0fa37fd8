package gateway

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/op"
)

// A namedDisk is a disk's name without storage and folder, and the guest that owns the disk.
type namedDisk struct {
	name  string
	owner int
}

// afterPrefix matches a disk's name in that of a device, which may have a prefix: /dev/mapper/san-vm-105-disk-0.
var afterPrefix = regexp.MustCompile(`(?:vm|subvol)-[0-9]+-.+`)

// disksIn returns the disks that a volume id or a path leads to or into. The same disk can be named by another storage, or by a
// path, and a mount point can be a folder in a subvolume.
func disksIn(volume string) []namedDisk {
	var disks []namedDisk
	parts := strings.FieldsFunc(volume, func(r rune) bool { return r == ':' || r == '/' })
	for _, part := range parts {
		name := cmp.Or(afterPrefix.FindString(part), part)
		if owner := op.ParseVolumeName(name).DiskOwner; owner != 0 {
			disks = append(disks, namedDisk{name, owner})
		}
	}
	if owner := op.ParseVolumeID(volume).DiskOwner; owner != 0 { // in a directory, the folder names the owner
		disks = append(disks, namedDisk{parts[len(parts)-1], owner})
	}
	return slices.Compact(disks)
}

// disownAttached records that a call attaches one guest's disks to another, before the host gets the call. A client may delete
// the unused disks of its own guest as long as they hold nothing new, and the other guest may write to them. It returns false if
// it has answered.
func (g *Gateway) disownAttached(w http.ResponseWriter, r *http.Request, c call.Call) bool {
	for _, a := range c.Attachments() {
		for _, disk := range disksIn(a.Volume) {
			if _, ok := g.identify(w, r, c); !ok {
				return false
			}
			g.awaitNewGuest(r.Context(), disk.owner)
			err := g.cfg.Book.Disown(r.Context(), disk.owner, func(volid string) bool { return strings.HasSuffix(volid, disk.name) })
			if err != nil {
				replyNotDone(w, c, "writ can't record that another guest gets "+a.Volume, err)
				return false
			}
		}
	}
	return true
}
