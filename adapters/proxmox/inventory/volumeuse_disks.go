package inventory

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

const listsAtOnce = 8 // lists of volumes read at a time

// A diskListKey is a list of a guest's disks.
type diskListKey struct {
	node, storage string
	owner         int
}

func (p diskListKey) compare(q diskListKey) int {
	return cmp.Or(cmp.Compare(p.node, q.node), cmp.Compare(p.storage, q.storage), cmp.Compare(p.owner, q.owner))
}

// hasSameDisks reports whether two lists are of the same storage and owner, on any nodes.
func (p diskListKey) hasSameDisks(q diskListKey) bool {
	return p.storage == q.storage && p.owner == q.owner
}

// Disks looks for a guest's volumes on the node that will carry out an op. A guest's configuration can
// move to another node without its disks. There, the same volume names mean other volumes or none.
// Names, sizes and times can't tell two volumes apart, so Disks asks all nodes that don't share the
// storage. Sizes are those that the volumes must have (GuestConfig.ExpectedSizes).
func (st *Storages) Disks(
	ctx context.Context, node string, guest op.Guest, volids []string, sizes map[string]int64,
) (*op.DisksSeen, error) {
	if len(volids) == 0 {
		return nil, nil //nolint:nilnil // a guest without disks
	}
	l := &diskSearch{Storages: st, node: node, guest: guest, lists: make(map[diskListKey]*listing)}
	if err := l.listAll(ctx, volids); err != nil {
		return nil, err
	}
	for _, volid := range volids {
		if err := l.compare(ctx, volid, sizes[volid]); err != nil {
			return nil, err
		}
	}
	slices.Sort(l.seen.NotAsked)
	l.seen.NotAsked = slices.Compact(l.seen.NotAsked)
	return &l.seen, nil
}

type diskSearch struct {
	*Storages

	node   string
	guest  op.Guest
	lists  map[diskListKey]*listing // nil where the node is off, or can't use the storage
	online map[string]bool          // by node; nil until it is needed
	jobs   []ReplicationJob         // replication jobs of the guest
	off    []string                 // other nodes that may have the guest's volumes
	seen   op.DisksSeen
}

func (l *diskSearch) keyOf(volid string) diskListKey { return diskListKeyOf(l.node, l.guest, volid) }

func diskListKeyOf(node string, guest op.Guest, volid string) diskListKey {
	storage, name, _ := strings.Cut(volid, ":")
	p := diskListKey{node, storage, op.ParseVolumeName(name).DiskOwner}
	p.owner = cmp.Or(p.owner, guest.VMID) // third-party names don't show the owner
	return p
}

// listAll lists the guest's volumes on the node that carries out the op, and on the nodes that don't share
// their storage with it.
func (l *diskSearch) listAll(ctx context.Context, volids []string) error {
	for _, volid := range volids {
		key := l.keyOf(volid)
		onNode := l.byName(key.storage).On(l.node)
		if onNode {
			l.lists[key] = new(listing)
		}

		if onNode && l.Everywhere(key.storage) {
			continue
		}
		if err := l.addOtherNodes(ctx, key); err != nil {
			return err
		}
	}
	return l.read(ctx)
}

// listOnOtherNodes lists the guest's volumes on all nodes but the one that carries out the op. It skips
// shared storages.
func (l *diskSearch) listOnOtherNodes(ctx context.Context, volids []string) error {
	for _, volid := range volids {
		key := l.keyOf(volid)
		if l.Everywhere(key.storage) {
			continue
		}
		if err := l.addOtherNodes(ctx, key); err != nil {
			return err
		}
	}
	return l.read(ctx)
}

// addOtherNodes adds an unread list for each other node that has the key's storage.
func (l *diskSearch) addOtherNodes(ctx context.Context, key diskListKey) error {
	if l.online == nil {
		state, err := l.host.State(ctx, l.host.ActiveFront(ctx))
		if err != nil {
			return err
		}
		l.online = state.Online
	}

	for node, online := range l.online {
		if node == l.node || !l.byName(key.storage).On(node) {
			continue
		}

		key.node = node
		if online {
			l.lists[key] = new(listing)
		} else {
			l.lists[key] = nil
			l.off = append(l.off, node)
		}
	}
	return nil
}

// read fills the lists, and then reads the replication jobs that may explain copies in them.
func (l *diskSearch) read(ctx context.Context) error {
	readLists(ctx, l.host, l.lists)
	if err := l.dropUnusable(); err != nil {
		return err
	}
	if !l.mayListReplicas() {
		return nil
	}

	var err error
	l.jobs, err = l.host.ReplicationJobs(ctx, l.guest.VMID)
	return err
}

// dropUnusable drops the lists of other nodes that can't use the storage. It returns the first error of any
// other kind, in sorted order, so that each look reports the same one.
func (l *diskSearch) dropUnusable() error {
	for _, key := range slices.SortedFunc(maps.Keys(l.lists), diskListKey.compare) {
		list := l.lists[key]
		if list == nil || list.err == nil {
			continue
		}
		if key.node == l.node || !cantUse(list.err) {
			return list.err
		}
		l.lists[key] = nil
	}
	return nil
}

// mayListReplicas reports whether the search covers a replicable storage on another node.
func (l *diskSearch) mayListReplicas() bool {
	for key := range l.lists {
		if key.node != l.node && l.isReplicable(key.storage) {
			return true
		}
	}
	return false
}

// readLists reads the lists in parallel, except for those that are nil.
func readLists(ctx context.Context, h *Cluster, lists map[diskListKey]*listing) {
	if len(lists) > 1 {
		ctx = h.ChooseLister(ctx)
	}

	var readers errgroup.Group
	readers.SetLimit(listsAtOnce)
	for p, list := range lists {
		if list == nil {
			continue
		}
		readers.Go(func() error {
			list.rows, list.err = h.VolumesOf(ctx, p.node, p.storage, p.owner)
			return nil
		})
	}
	_ = readers.Wait()
}

// cantUse reports whether a node answered that it can't use a storage.
func cantUse(err error) bool {
	e := api.AsStatus(err)
	return e != nil && e.Status == http.StatusInternalServerError && e.FromAPI
}

func (l *diskSearch) isReplicable(storage string) bool { return l.byName(storage).Type == "zfspool" }

// isReplica reports whether replication explains that another node has a volume. A job copies ZFS
// volumes to its target, which keeps them when a destroy of the guest is interrupted. After a failure
// the guest may run on the target, but then the target has the copy.
func (l *diskSearch) isReplica(p diskListKey, copied bool) bool {
	return l.isReplicable(p.storage) && slices.ContainsFunc(l.jobs, func(job ReplicationJob) bool {
		runsOnTarget := copied && job.Target == l.node
		return job.Target == p.node || runsOnTarget
	})
}

// compare records which nodes have a volume.
func (l *diskSearch) compare(ctx context.Context, volid string, size int64) error {
	at := l.keyOf(volid)
	here := l.lists[at].volume(volid)
	var there []string
	for p, list := range l.lists {
		if p.node == l.node || !p.hasSameDisks(at) || l.isReplica(p, here != nil) {
			continue
		}
		if list == nil {
			l.seen.NotAsked = append(l.seen.NotAsked, p.node)
		} else if v := list.volume(volid); v != nil {
			there = append(there, fmt.Sprintf("%s (%s)", p.node, sizeInWords(sizeOf(v))))
		}
	}
	slices.Sort(there)
	others := strings.Join(there, ", ")

	wrong := func(format string, args ...any) {
		l.seen.Wrong = append(l.seen.Wrong, op.VolumeProblem{Volume: volid, Why: fmt.Sprintf(format, args...)})
	}
	switch {
	case here == nil && others != "":
		wrong("node %s does not have it, but node %s does; "+
			"move the guest's configuration back there, or the volume to node %s",
			l.node, others, l.node)
		return nil
	case here == nil:
		return l.unlisted(ctx, at, volid)
	}

	now := sizeOf(here)
	seen := l.listed(at, volid, here)
	seen.Expected = size
	l.seen.Volumes = append(l.seen.Volumes, seen)

	if others != "" {
		// If the nodes share the storage, deleting "the other one" would delete the volume. So the message
		// names that case first.
		wrong("node %s has it (%s), and so has node %s; if these nodes share storage %s, this is one volume: mark the storage as shared. "+
			"Otherwise find out which volume is the guest's, "+
			"move its configuration there if necessary, and delete the other one",
			l.node, sizeInWords(now), others, at.storage)
	}

	if size > 0 && now > 0 && !op.IsSimilarSize(size, now) {
		tool := map[op.GuestType]string{op.QEMU: "qm disk", op.LXC: "pct"}[l.guest.Type]
		wrong("on node %s it has %d bytes, but the guest's configuration says %d; "+
			"it was resized by hand, or is another volume of that name. "+
			"If it is the right one, run %s rescan --vmid %d on node %s",
			l.node, now, size, tool, l.guest.VMID, l.node)
	}
	return nil
}

// unlisted records a volume that no node lists as missing, if the reader would have seen it.
func (l *diskSearch) unlisted(ctx context.Context, at diskListKey, volid string) error {
	err := l.host.WouldListDisks(ctx, at.storage, at.owner, "whether "+volid+" is there")
	if signer := l.host.Signer; signer.tolerates(err, "whether the guest's disks are on its node, as large as its configuration says") {
		if v, claimed := signer.Claimed[volid]; !claimed || v != nil {
			return nil
		}
		err = nil
	}
	l.seen.Missing = append(l.seen.Missing, volid)
	return err
}

func sizeInWords(size int64) string {
	if size == 0 {
		return "size unknown"
	}
	return fmt.Sprintf("%d bytes", size)
}

// sizeOf returns 0 if the size is unknown.
func sizeOf(v *Volume) int64 {
	if v.Size == nil {
		return 0
	}
	return max(0, int64(*v.Size))
}

// volume finds a volume in a list, ignoring the base of linked clones. A nil list is empty.
func (l *listing) volume(volid string) *Volume {
	if l == nil {
		return nil
	}
	name := func(volid string) string {
		_, name, _ := strings.Cut(volid, ":")
		return withoutBase(name)
	}
	i := slices.IndexFunc(l.rows, func(row Volume) bool { return name(row.VolID) == name(volid) })
	if i < 0 {
		return nil
	}
	return &l.rows[i]
}
