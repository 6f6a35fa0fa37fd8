package inventory

import (
	"cmp"
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/op"
)

// A VolumeOnNode is a volume that a node lists.
type VolumeOnNode struct{ VolID, Node string }

func (v VolumeOnNode) String() string { return v.VolID + " on node " + v.Node }

// StillOn returns the guest's volumes that other nodes have after one node should have removed them, such
// as "local:105/vm-105-disk-0.raw on node pve2", and the offline nodes that may have some. It ignores
// replicas as long as there is a job, whose next run removes those that the guest lacks.
func (st *Storages) StillOn(
	ctx context.Context, node string, guest op.Guest, volids []string,
) (found []VolumeOnNode, off []string, err error) {
	l := &diskSearch{Storages: st, node: node, guest: guest, lists: make(map[diskListKey]*listing)}
	if err := l.listAll(ctx, volids, false); err != nil {
		return nil, nil, err
	}
	for _, volid := range volids {
		at := l.keyOf(volid)
		for p, list := range l.lists {
			if p.hasSameDisks(at) && list.volume(volid) != nil && !l.isReplica(p, true) {
				found = append(found, VolumeOnNode{volid, p.node})
			}
		}
	}
	slices.SortFunc(found, func(a, b VolumeOnNode) int { return cmp.Compare(a.String(), b.String()) })
	slices.Sort(l.off)
	return found, slices.Compact(l.off), nil
}
