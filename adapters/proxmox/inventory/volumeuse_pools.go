package inventory

import (
	"context"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// GuestsOnPool returns where guests refer to a pool of a node: by one of its storages, by a path, or by a disk on a
// directory storage that seems to be on it. All disks on such a storage count, and so do the node's guests with a disk on a
// storage that the node no longer has. Removing a storage, or restricting it to other nodes, leaves its disks on the pool,
// where no list shows them.
func GuestsOnPool(ctx context.Context, h *Cluster, node string, p op.PoolSeen) ([]string, error) {
	m, err := ReadStorages(ctx, h)
	if err != nil {
		return nil, err
	}

	holds := func(place string) bool { return m.onPool(node, p, devicePath(place)) }
	var likely, disks []string
	for _, s := range m.rows {
		isFolderOnPool := s.Type == "dir" && s.On(node) && holds(s.Path)
		if !isFolderOnPool || slices.Contains(p.Storages, s.Name) {
			continue
		}

		// A snapshot's memory, or the disk of a guest that has moved, is in no configuration of this node.
		rows, err := h.ListVolumes(ctx, node, s.Name)
		if err != nil {
			return nil, err
		}
		likely = append(likely, s.Name)
		for _, row := range rows {
			if row.Content == "images" || row.Content == "rootdir" {
				disks = append(disks, row.VolID)
			}
		}
	}

	// Another node may have a pool of the same name, with its own volumes.
	s := referenceSearch{Nodes: []string{node}, raw: true}
	if slices.ContainsFunc(slices.Concat(p.Storages, likely), m.Everywhere) {
		s.Nodes = nil
	}
	s.Refers = func(r Reference) bool {
		here := r.Guest.Node == node
		if strings.HasPrefix(r.Value, "/") {
			return here && holds(r.Value)
		}

		storage, _, _ := strings.Cut(r.Value, ":")
		isDisk := op.Target{Volume: r.Value}.Owner() != 0
		isLikelyOnPool := isDisk && slices.Contains(likely, storage)
		if slices.Contains(p.Storages, storage) || isLikelyOnPool {
			return here || m.Everywhere(storage)
		}
		return isDisk && here && !m.isDefined(storage, node)
	}

	found, _, err := findReferences(ctx, h, s)
	return append(disks, referenceTexts(found)...), err
}

// These devices don't show which pool they are on, so they count for every pool of their kind.
var (
	anyZvol          = regexp.MustCompile(`^/dev/zd\d+(?:p\d+)?$`)
	anyLogicalVolume = regexp.MustCompile(`^/dev/(?:dm-\d+$|disk/by-id/dm-uuid-LVM-)`)
)

// onPool reports whether a path of a node may lead to a pool. The API shows neither mount points nor the thin pool of a
// logical volume, so the check relies on names.
func (st *Storages) onPool(node string, p op.PoolSeen, place string) bool {
	if slices.ContainsFunc(p.Members, func(member string) bool { return overlap(devicePath(member), place) }) {
		return true
	}

	remote := false
	for _, s := range st.rows {
		under := func(folder string) bool { return folder != "" && isUnder(place, path.Clean(folder)) }
		if slices.Contains(p.Storages, s.Name) && (under(s.folder()) || under(s.Mount)) {
			return true
		}
		hasServer := s.Server != "" || s.Monitors != ""
		if hasServer && s.On(node) && under(s.folder()) {
			remote = true
		}
	}

	switch p.Kind {
	case op.ZFS:
		namesPool := !remote && hasComponent(place, p.Name)
		return anyZvol.MatchString(place) || namesPool
	case op.LVM:
		return inGroup(place, p.Name)
	case op.LVMThin:
		return inGroup(place, p.VolumeGroup)
	case op.Directory:
		return isUnder(place, MountFolder+p.Name)
	}
	return false
}

// hasComponent reports whether a path has a ZFS pool's name in it. A zvol's path shows its pool for certain.
func hasComponent(place, pool string) bool {
	if isUnder(place, "/dev/zvol") {
		return isUnder(place, "/dev/zvol/"+pool)
	}
	return slices.Contains(strings.Split(place, "/"), pool)
}

// inGroup reports whether a device may be a logical volume of a group.
func inGroup(device, group string) bool {
	// A second dash belongs to the name of another group.
	name, mapped := strings.CutPrefix(device, "/dev/mapper/"+escapeDashes(group)+"-")
	mappedInGroup := mapped && !strings.HasPrefix(name, "-")
	return mappedInGroup || isUnder(device, "/dev/"+group) || anyLogicalVolume.MatchString(device)
}

// overlap reports whether two devices are the same, or one is a partition of the other.
func overlap(a, b string) bool {
	return a == b || partitionName.ReplaceAllString(a, "$1$2") == b || partitionName.ReplaceAllString(b, "$1$2") == a
}

var partitionName = regexp.MustCompile(`^(?:(/dev/[a-z]*d[a-z]+)|(/dev/\w+\d)p)\d+$`)
