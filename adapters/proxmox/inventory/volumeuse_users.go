package inventory

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// A VolumeUse is a guest's reference to a volume, by any of its names.
type VolumeUse struct {
	Reference

	VolID        string      // as in the query
	whyUncertain op.Obstacle // why it may be another volume; empty if it isn't
	clone        bool        // the guest has a linked clone of it
}

// fieldNotCompared marks a use that is only suspected, because a read has failed.
const fieldNotCompared = "comparison"

func failedComparison(err error) op.Obstacle {
	return op.Obstacle{Field: fieldNotCompared, Text: err.Error()}
}

// IsSuspected reports whether the use only counts because a failed read couldn't rule it out.
func (u VolumeUse) IsSuspected() bool { return u.whyUncertain.On(fieldNotCompared) }

// String returns a text such as "qemu/106 scsi1 (as other:107/vm-107-disk-0.raw)".
func (u VolumeUse) String() string {
	text := u.Reference.String()
	if u.clone {
		text += " (linked clone " + api.Clip(u.Value) + ")"
	} else if u.Value != u.VolID {
		text += " (as " + api.Clip(u.Value) + ")"
	}
	if u.whyUncertain.Exists() {
		text += ", possibly: " + api.ClipTo(u.whyUncertain.Text, api.MaxReason)
	}
	return text
}

// UseTexts returns sorted, unique texts.
func UseTexts(uses []VolumeUse) []string {
	var all []string
	for _, u := range uses {
		all = append(all, u.String())
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// A VolumeQuery asks who uses volumes that a node is about to remove.
type VolumeQuery struct {
	Node   string
	VolIDs []string
	Own    *op.Guest // a guest to ignore
	Owners []int     // also search the snapshots of these guests
	// SkipUnreadable skips and returns the guests that are on offline nodes, or that the host doesn't show.
	SkipUnreadable bool
	// Unread selects the guests that aren't read; nil for none. See host.Skip.
	Unread func(op.Guest) bool
}

// Users finds the guests that refer to volumes, by any storage's name or by path. If each node has its own
// storage of that name, only guests of the same node count.
func (st *Storages) Users(ctx context.Context, q VolumeQuery) ([]VolumeUse, SkippedGuests, error) {
	if len(q.VolIDs) == 0 {
		return nil, SkippedGuests{}, nil
	}

	s := referenceSearch{
		Nodes: []string{q.Node}, owners: q.Owners, ignored: q.Own, skipUnreadable: q.SkipUnreadable, unread: q.Unread,
		others: len(q.Owners) > 0, // a guest may have moved to another node without the volume
	}
	for _, volid := range q.VolIDs {
		storage, name, _ := strings.Cut(volid, ":")
		s.raw = s.raw || folderName.MatchString(name)

		spread, err := st.seenElsewhere(ctx, q.Node, storage)
		if err != nil {
			return nil, SkippedGuests{}, err
		}
		if spread {
			s.Nodes = nil
		}
		s.others = s.others || st.byName(storage).perhapsShared()
	}

	names := st.namesOf(q.Node, q.VolIDs)
	s.Refers = func(r Reference) bool {
		isOwn := q.Own != nil && r.Guest.Guest == *q.Own
		return !isOwn && names.mayInclude(r.Value)
	}
	found, skipped, err := findReferences(ctx, st.host, s)
	if err != nil {
		return nil, SkippedGuests{}, err
	}

	var uses []VolumeUse
	for _, r := range found {
		uses = append(uses, names.uses(ctx, r)...)
	}
	return uses, skipped, nil
}

// folderName matches the volumes that are folders on their node: ZFS datasets, Btrfs subvolumes and plain directories. Other containers
// can mount those with a raw lxc.mount.entry.
var folderName = regexp.MustCompile(`(?:^|/)(?:sub|base)vol-[^/]+$|\.subvol$`)

// LeadsToDisk reports whether a guest on a node would use one of the disks of disksNode if its configuration had a volume id or a
// path. It judges as [Storages.Users] does. A linked clone doesn't count, because it never writes to its base.
func (cl *Cluster) LeadsToDisk(ctx context.Context, node, spelling, disksNode string, disks []string) (bool, error) {
	g, err := ReadStorages(ctx, cl)
	if err != nil {
		return false, err
	}
	uses := g.namesOf(disksNode, disks).uses(ctx, Reference{Guest: Placement{Node: node}, Value: spelling})
	return slices.ContainsFunc(uses, func(u VolumeUse) bool { return !u.clone }), nil
}

// volumeNames are all the ways in which guests can name some volumes of a node.
type volumeNames struct {
	storages *Storages
	node     string
	paths    map[string]string   // to volume ids
	byName   map[string][]string // the same, by their names without storage and base
}

func (st *Storages) namesOf(node string, volids []string) volumeNames {
	n := volumeNames{storages: st, node: node, paths: make(map[string]string), byName: make(map[string][]string)}
	for _, volid := range volids {
		storage, name, _ := strings.Cut(volid, ":")
		n.byName[withoutBase(name)] = append(n.byName[withoutBase(name)], volid)
		for _, p := range st.byName(storage).paths(name) {
			n.paths[p] = volid
		}
	}
	return n
}

// at returns the volume that a path leads to or into: guests can also be given a folder on a container's disk.
func (n volumeNames) at(place string) string {
	for p, volid := range n.paths {
		if isUnder(devicePath(place), p) || isUnder(normalPath(place), p) {
			return volid
		}
	}
	return ""
}

// mayInclude reports whether a volume id or path may mean one of the volumes. It asks the host nothing.
func (n volumeNames) mayInclude(value string) bool {
	if strings.HasPrefix(value, "/") {
		return n.at(value) != ""
	}
	_, name, _ := strings.Cut(value, ":")
	return n.byName[withoutBase(name)] != nil || n.byName[baseOf(name)] != nil
}

// uses returns which of the volumes a reference means.
func (n volumeNames) uses(ctx context.Context, r Reference) (uses []VolumeUse) {
	g := n.storages
	if r.Value == "" {
		return []VolumeUse{{Reference: r}}
	}
	if strings.HasPrefix(r.Value, "/") {
		volid := n.at(r.Value)
		storage, _, _ := strings.Cut(volid, ":")
		if volid != "" && (r.Guest.Node == n.node || g.Everywhere(storage)) {
			uses = append(uses, VolumeUse{Reference: r, VolID: volid})
		}
		return uses
	}

	storage, name, _ := strings.Cut(r.Value, ":")
	for _, volid := range n.byName[withoutBase(name)] {
		if means, whyUncertain := g.refersToSame(ctx, r, n.node, volid); means {
			uses = append(uses, VolumeUse{Reference: r, VolID: volid, whyUncertain: whyUncertain})
		}
	}

	base := Reference{Guest: r.Guest, Value: storage + ":" + baseOf(name)}
	for _, volid := range n.byName[baseOf(name)] {
		if means, whyUncertain := g.refersToSame(ctx, base, n.node, volid); means {
			uses = append(uses, VolumeUse{Reference: r, VolID: volid, whyUncertain: whyUncertain, clone: true})
		}
	}
	return uses
}

// seenElsewhere reports whether guests of other nodes can use what a storage holds on a node, because the
// storage is shared or may be on a shared one. An unavailable server can't have what the node just listed.
func (st *Storages) seenElsewhere(ctx context.Context, node, storage string) (bool, error) {
	if st.Everywhere(storage) {
		return true, nil
	}
	relatives, err := st.related(ctx, node, storage)
	return slices.ContainsFunc(relatives, func(r relatedStorage) bool {
		return st.Everywhere(r.Name) && (r.relation > maybeSameBacking || st.sizes[nodeStorage{r.node, r.Name}] > 0)
	}), err
}

// refersToSame reports whether a guest's reference to a volume of the same name means the volume on a node. If
// that is unclear, it returns true and the reason.
func (st *Storages) refersToSame(ctx context.Context, r Reference, node, volid string) (means bool, whyUncertain op.Obstacle) {
	storage, name, _ := strings.Cut(volid, ":")
	other, _, _ := strings.Cut(r.Value, ":")
	own, theirs := st.byName(storage), st.byName(other)
	k := own.relationTo(theirs)
	at := nodeStorage{r.Guest.Node, other}

	apart := r.Guest.Node != node && !st.Everywhere(own.Name) && !st.Everywhere(theirs.Name)
	isSameStorageHere := k == sameBacking && theirs.On(node)
	if apart && isSameStorageHere && !ownerless.MatchString(name) {
		if why := st.whyDiskMayBeLeft(ctx, at, r.Value); why.Exists() {
			return true, why
		}
	}

	switch {
	case k == unrelated, apart && !(own.perhapsShared() && theirs.perhapsShared()):
		return false, op.Obstacle{}
	case apart:
		k = maybeSameBacking
	case k == sameBacking:
		return true, op.Obstacle{}
	case theirs.On(node):
		at.node = node
	}

	if k == maybeSameBacking {
		switch alike, err := st.similarInSize(ctx, nodeStorage{node, storage}, at); {
		case err != nil:
			return true, failedComparison(err)
		case !alike:
			return false, op.Obstacle{}
		}
	}

	same, err := st.isSame(ctx, nodeStorage{node, storage}, name, at)
	switch {
	case err != nil:
		return true, failedComparison(err)
	case same && apart:
		return true, op.Becausef(
			"nodes %s and %s list the same: if they share storage %s, mark it as shared; "+
				"if this is a copy, it is too new to distinguish from the disk: remove it on the node",
			node, at.node, storage)
	}
	return same, op.Obstacle{}
}

// whyDiskMayBeLeft returns why a guest's disk may be on another node than the guest, whose configuration can move
// without its disks. Empty if the guest's node has a volume of that name.
func (st *Storages) whyDiskMayBeLeft(ctx context.Context, guest nodeStorage, volid string) op.Obstacle {
	if st.byName(guest.storage).On(guest.node) {
		_, name, _ := strings.Cut(volid, ":")
		switch there, err := st.row(ctx, guest, name); {
		case err != nil:
			return failedComparison(err)
		case there != nil:
			return op.Obstacle{}
		}
	}
	return op.Becausef("the guest is on node %s, which does not have this volume; it may have moved without its disks", guest.node)
}

// baseForm matches the base in the name of a linked clone. Storages whose clones depend on the base
// put it there: those of files, ZFS and RBD, but not LVM-thin, and Btrfs only for qcow2 (pve-storage,
// #clone_image of each plugin). The host decides by these names too (Storage.pm#volume_is_base_and_used).
var baseForm = regexp.MustCompile(`^((?:\d+/)?base(?:vol)?-[^/]+)/`)

func withoutBase(name string) string { return baseForm.ReplaceAllString(name, "") }

func baseOf(name string) string {
	if m := baseForm.FindStringSubmatch(name); m != nil {
		return m[1]
	}
	return ""
}

// paths returns where a node has a volume of the storage. Guests can refer to a disk by its path.
func (s storage) paths(name string) []string {
	switch families[s.Type] {
	case "files":
		parts := strings.Split(name, "/")
		if below, ok := contentFolders[parts[0]]; ok {
			return []string{path.Join(append([]string{s.folder(), below}, parts[1:]...)...)}
		}
		// The name of a linked clone begins with its base.
		file := path.Join(append([]string{s.folder(), "images"}, parts[max(0, len(parts)-2):]...)...)
		if s.Type == "btrfs" { // a raw image is a file in a subvolume of its own
			return []string{file, strings.TrimSuffix(file, ".raw")}
		}
		return []string{file}
	case "lvm":
		return []string{"/dev/" + s.VGName + "/" + name, fmt.Sprintf("/dev/mapper/%s-%s", escapeDashes(s.VGName), escapeDashes(name))}
	case "zfspool":
		last := name[strings.LastIndexByte(name, '/')+1:]
		return []string{"/dev/zvol/" + s.Pool + "/" + last, path.Join(cmp.Or(s.Mount, "/"+s.Pool), last)}
	case "rbd":
		return []string{path.Join("/dev/rbd", s.Pool, s.Namespace, withoutBase(name))}
	}
	return nil
}

var (
	rbdLink       = regexp.MustCompile(`^/dev/rbd-pve/(?:[0-9a-f-]{36}/)?`) // with the id of the Ceph cluster
	partitionLink = regexp.MustCompile(`^(/dev/.+)-part\d+$`)
)

// devicePath is normalPath, but a partition counts as its device. A volume's own name can also end like a partition's.
func devicePath(place string) string { return partitionLink.ReplaceAllString(normalPath(place), "$1") }

// normalPath returns a path in the form that paths uses.
func normalPath(place string) string {
	place = path.Clean(place)
	if name, ok := strings.CutPrefix(place, "/dev/disk/by-id/dm-name-"); ok {
		return "/dev/mapper/" + name
	}
	return rbdLink.ReplaceAllString(place, "/dev/rbd/")
}

// contentFolders are the folders of a file storage for content other than disks.
var contentFolders = map[string]string{"iso": "template/iso", "vztmpl": "template/cache", "snippets": "snippets", "backup": "dump"}

// escapeDashes escapes a name as the device mapper does.
func escapeDashes(name string) string { return strings.ReplaceAll(name, "-", "--") }
