package inventory

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// Storages are the storages of the cluster. They find out whether two names mean one volume. Everything is
// read once, when it is first needed. It must not be used concurrently.
type Storages struct {
	host   *Cluster
	rows   []storage
	sizes  map[nodeStorage]int64
	lists  map[nodeVolume]listing // what VolumesLike has listed
	checks map[nodeStorage]*storageCheck
	owner  int // see Cluster.isActive
}

// A nodeStorage is a storage as one node has it.
type nodeStorage struct{ node, storage string }

// A nodeVolume is a volume as one node has it.
type nodeVolume struct{ node, volid string }

type listing struct {
	rows []Volume
	err  error
}

// ReadStorages reads the definitions of all storages.
func ReadStorages(ctx context.Context, h *Cluster) (*Storages, error) {
	rows, err := h.Storages(ctx)
	if err != nil {
		return nil, err
	}
	all := make([]storage, len(rows))
	for i, s := range rows {
		all[i] = storage{s}
	}
	return &Storages{host: h, rows: all, lists: make(map[nodeVolume]listing), checks: make(map[nodeStorage]*storageCheck)}, nil
}

// byName returns a storage. If the cluster doesn't define it, only the name is set.
func (st *Storages) byName(name string) storage {
	i := slices.IndexFunc(st.rows, func(s storage) bool { return s.Name == name })
	if i < 0 {
		return storage{Storage{Name: name}}
	}
	return st.rows[i]
}

// isDefined reports whether the cluster defines a storage for a node.
func (st *Storages) isDefined(name, node string) bool {
	s := st.byName(name)
	return s.Type != "" && s.On(node)
}

// Everywhere reports whether all nodes have the same volumes on a storage: because it is shared, or
// because its folder is inside a shared file system.
func (st *Storages) Everywhere(name string) bool {
	s := st.byName(name)
	if s.Shared {
		return true
	}
	return s.folder() != "" && slices.ContainsFunc(st.rows, func(o storage) bool {
		return bool(o.Shared) && o.folder() != "" && isUnder(s.folder(), o.folder())
	})
}

// MayHoldFile reports whether a file on a node may belong to a storage. Of nested storages, it belongs to the innermost.
func (st *Storages) MayHoldFile(node, name, file string) bool {
	folder := st.byName(name).folder()
	if folder == "" {
		return true
	}

	file = path.Clean(file)
	isInner := func(o storage) bool {
		return o.On(node) && len(o.folder()) > len(folder) && isUnder(file, o.folder())
	}
	return isUnder(file, strings.TrimSuffix(folder, "/")) && !slices.ContainsFunc(st.rows, isInner)
}

// perhapsShared reports whether nodes may have the same volumes on a storage that isn't marked as shared:
// on a share that each of them mounts, on a disk that all are connected to, or by a third-party plugin.
func (s storage) perhapsShared() bool {
	return s.Type == "dir" || s.Type == "lvm" || families[s.Type] == ""
}

// size returns the size of a storage's file system or pool; 0 if it is unavailable or unknown. Nodes
// report the sizes of all storages every few seconds.
func (st *Storages) size(ctx context.Context, node, storage string) (int64, error) {
	if st.sizes == nil {
		rows, err := st.host.StorageUses(ctx)
		if err != nil {
			return 0, err
		}
		st.sizes = make(map[nodeStorage]int64, len(rows))
		for _, row := range rows {
			st.sizes[nodeStorage{row.Node, row.Storage}] = int64(row.Size)
		}
	}
	return st.sizes[nodeStorage{node, storage}], nil
}

// similarInSize reports whether two storages may be one by their sizes, which can change slightly between two
// reads if others use the same pool.
func (st *Storages) similarInSize(ctx context.Context, a, b nodeStorage) (bool, error) {
	mine, err := st.size(ctx, a.node, a.storage)
	if err != nil {
		return false, err
	}
	theirs, err := st.size(ctx, b.node, b.storage)
	return mine == 0 || theirs == 0 || max(mine, theirs)-min(mine, theirs) <= max(mine, theirs)/100, err
}

// related returns the other storages that may have the volumes that a storage has on a node.
func (st *Storages) related(ctx context.Context, node, storage string) ([]relatedStorage, error) {
	own := st.byName(storage)
	var all []relatedStorage
	for _, s := range st.rows {
		k := own.relationTo(s)
		if k == unrelated || s.Name == storage {
			continue
		}

		r := relatedStorage{storage: s, relation: k, node: node}
		if !s.On(node) {
			// Other nodes only have the same volumes on a shared storage.
			if !st.Everywhere(own.Name) && !st.Everywhere(s.Name) {
				continue
			}
			r.node, _, _ = strings.Cut(s.Nodes, ",")
		}

		if k == maybeSameBacking {
			alike, err := st.similarInSize(ctx, nodeStorage{node, storage}, nodeStorage{r.node, s.Name})
			if err != nil {
				return nil, err
			}
			if !alike {
				continue
			}
		}
		all = append(all, r)
	}
	return all, nil
}

type relatedStorage struct {
	storage

	relation relation
	node     string // where it can be asked
}

// copyAge is the time difference that tells a copy from its original, which has the same name and size.
// Nodes may see outdated times of files on a share while these are written to. ISO images aren't.
const copyAge = 5 * time.Minute

// isSame reports whether two storages list the same volume under a name.
func (st *Storages) isSame(ctx context.Context, at nodeStorage, name string, other nodeStorage) (bool, error) {
	mine, err := st.row(ctx, at, name)
	if err != nil {
		return false, err
	}
	theirs, err := st.row(ctx, other, name)
	switch {
	case err != nil:
		return false, err
	case mine == nil || theirs == nil:
		return false, nil
	case mine.Size != nil && theirs.Size != nil && !op.SizesMatch(mine.VolID, int64(*mine.Size), int64(*theirs.Size)):
		return false, nil
	case mine.CTime != nil && theirs.CTime != nil:
		apart := time.Duration(max(*mine.CTime, *theirs.CTime)-min(*mine.CTime, *theirs.CTime)) * time.Second
		neverWritten := ownerless.MatchString(name)
		if apart > copyAge {
			return false, nil
		}
		if neverWritten && apart > 0 {
			return false, nil
		}
	}

	moved, err := st.movedBetween(ctx, at, other, op.ParseVolumeName(name).DiskOwner)
	return !moved && err == nil, err
}

// movedBetween reports whether a recorded move proves that two storages hold different files for a guest.
func (st *Storages) movedBetween(ctx context.Context, a, b nodeStorage, vmid int) (bool, error) {
	node := a.node
	switch {
	case st.host.MovedBetween == nil, vmid == 0:
		return false, nil
	case st.Everywhere(a.storage) && st.Everywhere(b.storage):
		node = ""
	case a.node != b.node:
		return false, nil
	}
	return st.host.MovedBetween(ctx, vmid, node, st.byName(a.storage).location(), st.byName(b.storage).location())
}

// row returns a volume as its storage lists it; nil if there is none.
func (st *Storages) row(ctx context.Context, at nodeStorage, name string) (*Volume, error) {
	v := nodeVolume{at.node, at.storage + ":" + name}
	if st.byName(at.storage).IsBackupServer() && !op.OnBackupServer(v.volid) {
		return nil, nil
	}
	l, known := st.lists[v]
	if !known {
		l.rows, l.err = st.host.VolumesLike(ctx, at.node, at.storage, name)
		st.lists[v] = l
	}
	if l.err != nil {
		return nil, l.err
	}
	if i := slices.IndexFunc(l.rows, func(r Volume) bool { return r.VolID == v.volid }); i >= 0 {
		return &l.rows[i], nil
	}
	return nil, st.host.WouldList(ctx, at.node, at.storage, name)
}

// Names returns all storages that have a volume, sorted: its own, those on the same or a nested backing
// storage, and those that list the same volume. Storages that can't be listed are left out.
func (st *Storages) Names(ctx context.Context, node, volid string) ([]string, error) {
	storage, name, _ := strings.Cut(volid, ":")
	all := []string{storage}
	relatives, err := st.related(ctx, node, storage)
	if err != nil {
		return nil, err
	}

	for _, r := range relatives {
		if r.relation > maybeSameBacking {
			if st.byName(storage).names(r.storage) {
				all = append(all, r.Name)
			}
			continue
		}

		// Asking an unavailable storage may take long.
		size, err := st.size(ctx, r.node, r.Name)
		if err != nil {
			return nil, err
		}
		if size == 0 {
			continue
		}

		switch same, err := st.isSame(ctx, nodeStorage{node, storage}, name, nodeStorage{r.node, r.Name}); {
		case IsPrivilegeError(err):
			return nil, err
		case same:
			all = append(all, r.Name)
		}
	}

	slices.Sort(all)
	return slices.Compact(all), nil
}
