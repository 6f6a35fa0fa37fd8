package call

import (
	"maps"
	"regexp"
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
	Node   string // of that guest; empty if the call reassigns a disk
}

// Attachments returns the disks that a call attaches to a guest, except those with that guest's VMID in their names. A copy with
// import-from doesn't count.
func (c Call) Attachments() []Attachment {
	node, vmid := c.receiver()
	if node == "" {
		return nil
	}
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
				all = append(all, Attachment{Param: name, Volume: volume, Owner: owner, To: vmid, Node: node})
			}
		}
	}
	return all
}

// receiver returns the node and VMID of the guest that a call creates or changes; no node for other calls.
func (c Call) receiver() (node string, vmid int) {
	part := strings.Split(c.Path, "/")
	if len(part) < 4 || part[1] != "nodes" {
		return "", 0
	}
	if kind := op.GuestType(part[3]); kind != op.QEMU && kind != op.LXC {
		return "", 0
	}
	guest := c.Params.Get("vmid") // of a new guest
	if len(part) > 4 {
		guest = part[4]
	}
	vmid, _ = strconv.Atoi(guest) // without a VMID, every disk is another guest's
	return part[2], vmid
}

var (
	deviceName = regexp.MustCompile(`^dev[0-9]+$`)
	// pathInArgs finds the absolute paths in raw options of QEMU.
	pathInArgs = regexp.MustCompile(`(?:^|[\s="':])(/[^\s,;="'\\]+)`)
)

// Paths returns the files, folders and devices of the node that a call gives to a guest. Their owners are unknown.
func (c Call) Paths() (all []Attachment) {
	node, vmid := c.receiver()
	if node == "" {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(c.Params)) {
		for _, path := range pathsIn(name, c.Params.Get(name)) {
			all = append(all, Attachment{Param: name, Volume: path, To: vmid, Node: node})
		}
	}
	return all
}

func pathsIn(param, value string) (paths []string) {
	switch {
	case param == "args":
		for _, m := range pathInArgs.FindAllStringSubmatch(value, -1) {
			paths = append(paths, m[1])
		}
	case driveName.MatchString(param), deviceName.MatchString(param), param == "vmstate", param == "cdrom":
		for part := range strings.SplitSeq(value, ",") {
			part = strings.TrimSpace(part)
			if key, named, _ := strings.Cut(part, "="); key == "file" || key == "volume" || key == "path" {
				part = named
			}
			if strings.HasPrefix(part, "/") {
				paths = append(paths, part)
			}
		}
	}
	return paths
}

// newCloudInit matches a cloud-init drive to be created, by its storage.
var newCloudInit = regexp.MustCompile(`^[^/:]+:cloudinit$`)

// isExistingDisk reports whether a drive names a volume or a path, and not a new disk or an ISO image.
func isExistingDisk(volume string) bool {
	isVolumeOrPath := strings.ContainsAny(volume, ":/")
	isNew := newDisk.MatchString(volume) || newCloudInit.MatchString(volume)
	return isVolumeOrPath && !isNew && !strings.Contains(volume, ":iso/")
}
