package inventory

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// A storage wraps a Storage so that it can be compared with others.
type storage struct{ Storage }

// A relation is how the backing storages of two storages relate, by their definitions.
type relation int

const (
	unrelated        relation = iota
	maybeSameBacking          // a server can have several names, and a folder can be mounted twice or linked
	nested                    // one is inside the other
	sameBacking               // the same volumes under two names
)

// families groups the types of storages by the form of their volumes' names. Third-party types are in no family.
var families = map[string]string{
	"dir": "files", "btrfs": "files", "nfs": "files", "cifs": "files", "cephfs": "files", "glusterfs": "files",
	"lvm": "lvm", "lvmthin": "lvm", "zfspool": "zfspool", "zfs": "zfs", "rbd": "rbd",
	"iscsi": "iscsi", "iscsidirect": "iscsi", "pbs": "pbs", "esxi": "esxi",
}

// relationTo compares two storages as one node would see them.
func (s storage) relationTo(o storage) relation {
	a, b := families[s.Type], families[o.Type]
	if s.Name == o.Name {
		return sameBacking
	}
	if a != b && a != "" && b != "" {
		return unrelated
	}
	if k := nesting(s.folder(), o.folder()); k > maybeSameBacking {
		return k
	}
	if a == "" || b == "" {
		return maybeSameBacking
	}

	switch a {
	case "lvm": // names are unique in a volume group, across its thin pools
		return byName(s.VGName, o.VGName)
	case "zfspool":
		if insideVolume(s.Pool, o.Pool) || insideVolume(o.Pool, s.Pool) {
			return nested
		}
		return byName(s.Pool, o.Pool)
	case "files":
		switch {
		case s.Server != o.Server || s.Monitors != o.Monitors:
		case s.Export != "" && o.Export != "":
			return nesting(s.Export, o.Export)
		case s.share() != "" && s.share() == o.share():
			return nesting("/"+s.Folder, "/"+o.Folder)
		}
		return maybeSameBacking
	case "iscsi":
		return byName(s.Target, o.Target)
	case "pbs":
		return s.shared(o, s.Datastore == o.Datastore && s.Namespace == o.Namespace)
	}
	return s.shared(o, s.Pool == o.Pool && s.Namespace == o.Namespace && s.Target == o.Target)
}

// names reports whether the volumes of one storage are also on the other, by their definitions alone.
// Thin pools of one volume group share no volumes.
func (s storage) names(o storage) bool {
	return s.relationTo(o) > maybeSameBacking && s.ThinPool == o.ThinPool
}

// insideVolume reports whether a dataset is inside a volume of the ZFS storage on another dataset, and goes with that volume. Other
// nested storages share nothing: each lists only the children of its own dataset (pve-storage ZFSPoolPlugin.pm#zfs_list_zvol).
func insideVolume(dataset, parent string) bool {
	below, ok := strings.CutPrefix(dataset, parent+"/")
	child, _, _ := strings.Cut(below, "/")
	return ok && op.ParseVolumeName(child).DiskOwner != 0
}

// byName compares names that are unique on a node.
func byName(a, b string) relation {
	switch {
	case a == "" || b == "":
		return maybeSameBacking
	case a == b:
		return sameBacking
	}
	return unrelated
}

// shared compares storages on servers. Part reports whether both use the same part of their server.
func (s storage) shared(o storage, part bool) relation {
	mine, theirs := strings.FieldsFunc(s.Server+" "+s.Monitors, isSeparator), strings.FieldsFunc(o.Server+" "+o.Monitors, isSeparator)
	switch {
	case !part:
		return unrelated
	case len(mine)+len(theirs) == 0 || slices.ContainsFunc(mine, func(name string) bool { return slices.Contains(theirs, name) }):
		return sameBacking
	}
	return maybeSameBacking
}

func isSeparator(r rune) bool { return strings.ContainsRune(" ,;", r) }

// share returns the name of a share that isn't a folder; empty if there is none.
func (s storage) share() string {
	return cmp.Or(s.Share, s.Volume, s.FSName)
}

// folder returns where a node has the files of a storage; empty for other storages.
func (s storage) folder() string {
	switch {
	case s.Path != "":
		return path.Clean(s.Path)
	case slices.Contains([]string{"nfs", "cifs", "cephfs", "glusterfs"}, s.Type):
		return MountFolder + s.Name
	}
	return ""
}

// nesting compares two folders. Links and mounts may lead to the same place from unrelated ones.
func nesting(a, b string) relation {
	switch {
	case a == "" || b == "":
		return maybeSameBacking
	case path.Clean(a) == path.Clean(b):
		return sameBacking
	case isUnder(path.Clean(a), strings.TrimRight(path.Clean(b), "/")) || isUnder(path.Clean(b), strings.TrimRight(path.Clean(a), "/")):
		return nested
	}
	return maybeSameBacking
}
