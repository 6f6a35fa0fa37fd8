package storage

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// Definition is the configuration of a storage.
type Definition struct {
	ID string `json:"id"`
	// Type is dir, nfs, lvmthin, lvm, zfspool, rbd, pbs or another type. Unknown types count as third-party plugins.
	Type string `json:"type"`
	// Path is the folder of a file-based storage. A dir storage on the mount point of another storage shows the same volumes.
	Path string `json:"path,omitempty"`
	// Server and Export identify the share of an nfs storage, MonHost the monitors of an external Ceph cluster.
	Server  string   `json:"server,omitempty"`
	Export  string   `json:"export,omitempty"`
	MonHost string   `json:"monhost,omitempty"`
	Content []string `json:"content,omitempty"`
	// Nodes restricts the storage to these nodes.
	Nodes    []string `json:"nodes,omitempty"`
	Shared   bool     `json:"shared,omitempty"`
	Disabled bool     `json:"disabled,omitempty"`
	// Offline storages are enabled but unreachable. The pool of a ZFS storage is not imported then.
	Offline bool `json:"offline,omitempty"`
	// Silent is like Offline, but each check of the storage holds a worker for ten seconds, as with an NFS server that doesn't answer.
	Silent bool `json:"silent,omitempty"`
	// VG, ThinPool and Pool identify the [DiskPool] of lvm, lvmthin and zfspool storages, which must exist on the node. A
	// storage without them is always available.
	VG       string `json:"vg,omitempty"`
	ThinPool string `json:"thinpool,omitempty"`
	Pool     string `json:"pool,omitempty"`
	// SafeRemove makes an lvm storage overwrite freed volumes in a second task.
	SafeRemove bool `json:"saferemove,omitempty"`
	// PruneBackups has the retention options, such as "keep-last=3".
	PruneBackups string `json:"prune_backups,omitempty"`
	// Options has further options, which the API returns unchanged.
	Options map[string]string `json:"options,omitempty"`
	// On identifies the backend if the definition doesn't. Storages with the same On show the same volumes.
	On string `json:"on,omitempty"`
	// BackupServer is for storages of the type pbs.
	BackupServer BackupServer `json:"backup_server,omitzero"`
}

// VolumeInfo describes one volume.
type VolumeInfo struct {
	VolID   string `json:"volid"`             // "storage:name"
	Node    string `json:"node"`              // for local storages
	VMID    int    `json:"vmid,omitempty"`    // owner; 0 for none
	Size    int64  `json:"size"`              // bytes
	Content string `json:"content,omitempty"` // images, rootdir, backup, iso, ...
	Format  string `json:"format,omitempty"`
	// CTime is the creation time in seconds. Zero means now, or the time in the name of a backup.
	CTime int64 `json:"ctime,omitempty"`
	// Parent is the base volume of a linked clone.
	Parent    string `json:"parent,omitempty"`
	Notes     string `json:"notes,omitempty"`
	Protected bool   `json:"protected,omitempty"`
	// Verification is the result of the last verification on a Proxmox Backup Server: ok or failed.
	Verification string `json:"verification,omitempty"`
	// Archive is the content of a backup. Backups without it are unreadable.
	Archive *Archive `json:"archive,omitempty"`
}

// Storage is a configured storage.
type Storage struct {
	s *Storages
	Definition
	backing     string // identifies the backend
	ClusterWide bool   // the same on all nodes
	PercentUsed int64  // 0: the same amount as on a fresh node
	// ListedUntil is the time until which the cluster lists the storage as available, even if it is off.
	ListedUntil time.Time
}

// Volume is a volume on a backend.
type Volume struct {
	VolumeInfo
	backend      *Backend
	name         string // without the storage
	LinkedClones int
	activated    bool     // without its guest; see [Storages.isActive]
	Snapshots    []string // names, oldest first
}

// AddStorage adds a storage or replaces its definition.
func (s *Storages) AddStorage(st Definition) {
	st.complete()
	s.mount(&st)
	if old := s.Stores[st.ID]; old != nil {
		old.Definition = st
	} else {
		s.Stores[st.ID] = &Storage{s: s, Definition: st}
	}
	for _, other := range s.Stores {
		s.findBacking(other) // the new mount may contain its folder
	}
}

// PutVolume creates a volume.
func (s *Storages) PutVolume(st *Storage, n *cluster.Node, v VolumeInfo) {
	v.Node = n.Name
	v.Content = cmp.Or(v.Content, "images")
	v.Format = cmp.Or(v.Format, "raw")
	if v.CTime == 0 {
		v.CTime = n.Now().Unix()
		if at, named := archiveTime(v.VolID); named {
			v.CTime = at
		}
	}
	p := st.BackendOn(n)
	vol := &Volume{VolumeInfo: v, backend: p, name: NameOf(v.VolID)}
	p.Volumes[vol.name] = vol
	if p.Owned[v.VMID] == nil {
		p.Owned[v.VMID] = map[string]*Volume{}
	}
	p.Owned[v.VMID][vol.name] = vol
	if base := p.Volumes[NameOf(v.Parent)]; base != nil {
		base.LinkedClones++
	}
}

// Drop removes the volume.
func (v *Volume) Drop() {
	p := v.backend
	delete(p.Volumes, v.name)
	delete(p.Owned[v.VMID], v.name)
	if len(p.Owned[v.VMID]) == 0 {
		delete(p.Owned, v.VMID)
	}
	if base := p.Volumes[NameOf(v.Parent)]; base != nil {
		base.LinkedClones--
	}
}

// Volume finds a volume on node n, and its storage.
func (s *Storages) Volume(n *cluster.Node, volid string) (*Storage, *Volume) {
	name, _, _ := strings.Cut(volid, ":")
	st := s.Stores[name]
	if st == nil || n == nil {
		return nil, nil
	}
	return st, st.BackendOn(n).Volumes[NameOf(volid)]
}

// Usable returns why a storage can't be used on a node, or "".
func (s *Storages) Usable(name string, n *cluster.Node) string {
	st := s.Stores[name]
	switch {
	case st == nil:
		return "storage '" + name + "' does not exist"
	case st.Disabled:
		return "storage '" + name + "' is disabled"
	case st.Excludes(n):
		return "storage '" + name + "' is not available on node '" + n.Name + "'"
	}
	return st.Unreachable(n)
}

// Unreachable returns why the backend of an enabled storage can't be reached, or "".
func (st *Storage) Unreachable(n *cluster.Node) string {
	switch {
	case st.BackupServer.Silent:
		return st.ID + ": error fetching datastores - 500 Can't connect to " + st.Server + ":8007"
	case !st.Offline && !st.Silent && !st.onLostShare():
		return st.s.missingDevice(n, &st.Definition)
	case st.Type == "dir" || st.Type == "btrfs":
		return "unable to activate storage '" + st.ID + "' - directory '" + st.Path + "' does not exist or is unreachable"
	case st.Type == "zfspool":
		return notImported(st.ID, st.group())
	default:
		return "storage '" + st.ID + "' is not online"
	}
}

// Allocate creates a disk with the next free name and returns its volume id.
func (s *Storages) Allocate(st *Storage, n *cluster.Node, kind cluster.GuestKind, vmid int, format string, size int64) string {
	content := "images"
	if kind == cluster.LXC {
		content = "rootdir"
	}
	format = cmp.Or(format, "raw")

	for i := 0; ; i++ {
		name := fmt.Sprintf("vm-%d-disk-%d", vmid, i)
		// A mount point of size 0 is a folder without a limit.
		folder := st.Type == "zfspool" || (st.FileBased() && size == 0)
		if folder && kind == cluster.LXC {
			name, format = fmt.Sprintf("subvol-%d-disk-%d", vmid, i), "subvol"
		}

		volid := st.ID + ":" + name
		switch {
		case st.FileBased():
			volid = fmt.Sprintf("%s:%d/%s.%s", st.ID, vmid, name, format)
		case st.Type == "lvm" && format == "qcow2":
			volid += ".qcow2"
		case st.plugin():
			volid = fmt.Sprintf("%s:pm-%08x_%d", st.ID, s.cluster.Random.Uint32(), vmid)
		}

		if st.BackendOn(n).Volumes[NameOf(volid)] != nil {
			continue
		}
		s.PutVolume(st, n, VolumeInfo{VolID: volid, VMID: vmid, Size: st.Rounded(size, format), Content: content, Format: format})
		return volid
	}
}

// ParseAllocation parses "storage:GiB", which requests a new disk.
func ParseAllocation(kind cluster.GuestKind, spec string) (store string, size int64, ok bool) {
	first, _, _ := strings.Cut(spec, ",")
	store, gib, found := strings.Cut(first, ":")
	n, err := strconv.ParseFloat(gib, 64)
	if !found || err != nil || n < 0 {
		return "", 0, false
	}
	if kind == cluster.LXC {
		return store, int64(n*1024) << 20, true // rounded down to MiB
	}
	if n == 0 {
		return "", 0, false
	}
	return store, int64(math.Ceil(n*1024*1024)) << 10, true // rounded up to KiB
}

// Archive is the guest in a backup. It is immutable.
type Archive struct {
	Kind cluster.GuestKind `json:"kind"`
	// Config is the guest's config at the time of the backup.
	Config map[string]string `json:"config"`
}

// AllVolumes lists each volume once, with its original id if that storage still exists.
func (s *Storages) AllVolumes() []VolumeInfo {
	var out []VolumeInfo
	listed := map[*Backend]bool{}
	for _, id := range slices.Sorted(maps.Keys(s.Stores)) {
		for _, n := range s.cluster.Order {
			p := s.Stores[id].BackendOn(n)
			if listed[p] {
				continue
			}
			listed[p] = true
			for _, v := range p.Volumes {
				shown := v.VolumeInfo
				if made := s.Stores[StorageOf(v.VolID)]; made == nil || made.BackendOn(n) != p {
					shown.VolID = s.Stores[id].VolID(v)
				}
				out = append(out, shown)
			}
		}
	}
	slices.SortFunc(out, func(a, b VolumeInfo) int { return strings.Compare(a.Node+" "+a.VolID, b.Node+" "+b.VolID) })
	return out
}

// Excludes reports whether the storage is restricted to other nodes.
func (st *Storage) Excludes(n *cluster.Node) bool {
	return len(st.Nodes) > 0 && !slices.Contains(st.Nodes, n.Name)
}
