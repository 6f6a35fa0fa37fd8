package storage

import (
	"cmp"
	"hash/fnv"
	"path"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// Backend is the pool, volume group, share or folder that holds volumes. Storages on the same backend show the same volumes.
type Backend struct {
	Volumes map[string]*Volume         // by name, without the storage
	Owned   map[int]map[string]*Volume // by owner and name
}

type backendKey struct {
	node    string // empty if all nodes share the backend
	backing string
}

// networked lists the types whose storages are always the same on all nodes.
var networked = []string{"nfs", "cifs", "cephfs", "rbd", "pbs", "iscsi", "iscsidirect", "zfs"}

// plugin reports whether a third-party plugin provides the storage. The names of its volumes may not contain the owner.
func (st *Storage) plugin() bool {
	own := []string{"dir", "btrfs", "lvm", "lvmthin", "zfspool", "esxi"}
	return !slices.Contains(own, st.Type) && !slices.Contains(networked, st.Type)
}

// complete sets defaults for the type.
func (st *Definition) complete() {
	set := func(field *string, text string) { *field = cmp.Or(*field, text) }
	st.Shared = st.Shared || slices.Contains(networked, st.Type)
	switch st.Type {
	case "dir", "btrfs":
		set(&st.Path, "/srv/"+st.ID)
	case "nfs":
		set(&st.Path, "/mnt/pve/"+st.ID)
		set(&st.Server, "nas.example")
		set(&st.Export, "/export/"+st.ID)
	case "cifs", "cephfs":
		set(&st.Path, "/mnt/pve/"+st.ID)
	}
}

// findBacking determines the storage's backend.
func (s *Storages) findBacking(st *Storage) {
	st.ClusterWide = st.Shared
	switch {
	case st.On != "":
		st.backing = "on " + st.On
	case st.FileBased():
		st.backing, st.ClusterWide = s.fileSystemOf(path.Clean(st.Path))
	case st.Type == "lvmthin":
		st.backing = "lvm " + cmp.Or(st.VG, st.ID) + "/" + cmp.Or(st.ThinPool, defaultThinPool)
	case st.Type == "lvm":
		st.backing = "lvm " + cmp.Or(st.VG, st.ID)
	default:
		st.backing = strings.Join([]string{st.Type, st.Server, st.MonHost, st.group(), st.Options["namespace"]}, " ")
	}
}

// fileSystemOf returns the file system and path of a folder, and whether all nodes share it.
func (s *Storages) fileSystemOf(at string) (backing string, clusterWide bool) {
	mount := ""
	for m := range s.mounts {
		if (at == m || strings.HasPrefix(at, m+"/")) && len(m) > len(mount) {
			mount = m
		}
	}
	if mount == "" {
		return rootFolder + at, false
	}
	return s.mounts[mount] + at[len(mount):], true
}

const (
	rootFolder      = "folder "
	defaultThinPool = "data"
)

// mount mounts the file system of a storage. It stays mounted when the storage is removed.
func (s *Storages) mount(st *Definition) {
	at := path.Clean(st.Path)
	switch st.Type {
	case "nfs":
		s.mounts[at] = "nfs " + st.Server + ":" + path.Clean(st.Export)
	case "cifs", "cephfs":
		export := cmp.Or(st.Options["share"], st.Options["fs-name"], st.ID)
		s.mounts[at] = strings.Join([]string{st.Type, st.Server, st.MonHost, export}, " ")
	case "dir":
		if _, mounted := s.fileSystemOf(at); st.Shared && !mounted {
			s.mounts[at] = "mounted by hand at " + at
		}
	}
}

// BackendOn returns the backend of a storage on a node.
func (st *Storage) BackendOn(n *cluster.Node) *Backend {
	k := backendKey{n.Name, st.backing}
	if st.ClusterWide {
		k.node = ""
	}
	p := st.s.backends[k]
	if p == nil {
		p = &Backend{Volumes: map[string]*Volume{}, Owned: map[int]map[string]*Volume{}}
		st.s.backends[k] = p
	}
	return p
}

// VolID returns the id of a volume on this storage.
func (st *Storage) VolID(v *Volume) string { return st.ID + ":" + v.name }

// Used returns how many bytes of the capacity are in use.
func (st *Storage) Used() int64 {
	if st.PercentUsed == 0 {
		return cluster.DiskUsed
	}
	return st.Capacity() * st.PercentUsed / 100
}

// Capacity returns the size of the backend, or of the whole file system for a folder.
func (st *Storage) Capacity() int64 {
	of := st.backing
	switch {
	case strings.HasPrefix(of, rootFolder):
		return cluster.NodeDisk
	case st.FileBased():
		for _, source := range st.s.mounts {
			if st.backing == source || strings.HasPrefix(st.backing, source+"/") {
				of = source
			}
		}
	}
	h := fnv.New32a()
	h.Write([]byte(of))
	return cluster.NodeDisk + int64(1+h.Sum32()%100_000)<<20
}

// onLostShare reports whether the storage is a folder on an offline share.
func (st *Storage) onLostShare() bool {
	for _, share := range st.s.Stores {
		lost := (share.Offline || share.Silent) && share.Type != "dir" && share.FileBased()
		if lost && strings.HasPrefix(st.backing+"/", share.backing+"/") {
			return true
		}
	}
	return false
}

// NameOf returns the name in a volume id.
func NameOf(volid string) string {
	_, name, _ := strings.Cut(volid, ":")
	return name
}

// OwnerOf returns the VMID of a disk's owner, or 0.
func (s *Storages) OwnerOf(n *cluster.Node, volid string) int {
	st, v := s.Volume(n, volid)
	if st != nil && st.plugin() && v != nil {
		return v.VMID
	}
	return ownerByName(volid)
}

// StorageOf returns the storage in a volume id.
func StorageOf(volid string) string { //nolint:revive // beside OwnerOf, Of alone would say nothing
	store, _, _ := strings.Cut(volid, ":")
	return store
}

// MissingVolume returns the error for a volume that is unavailable on a node.
func (s *Storages) MissingVolume(n *cluster.Node, volid string) string {
	if text := s.Usable(StorageOf(volid), n); text != "" {
		return text
	}
	return s.Stores[StorageOf(volid)].NoVolume(volid)
}

// IsBase reports whether a volume can be the base of linked clones.
func IsBase(volid string) bool {
	name := volid[strings.LastIndexAny(volid, ":/")+1:]
	return strings.HasPrefix(name, "base-") || strings.HasPrefix(name, "basevol-")
}
