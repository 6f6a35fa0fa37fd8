package inventory

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/domain/op"
)

// ChangedVolumes lists a guest's volumes again on the node that will carry out an op, and returns what differs from
// an earlier look at them.
func ChangedVolumes(ctx context.Context, h *Cluster, node string, guest op.Guest, before op.DisksSeen) (op.VolumeProblems, error) {
	lists := make(map[diskListKey]*listing)
	for _, v := range before.Volumes {
		lists[diskListKeyOf(node, guest, v.ID)] = new(listing)
	}
	for _, volid := range before.Missing {
		lists[diskListKeyOf(node, guest, volid)] = new(listing)
	}
	readLists(ctx, h, lists)

	var changed op.VolumeProblems
	note := func(volid, format string, args ...any) {
		changed = append(changed, op.VolumeProblem{Volume: volid, Why: fmt.Sprintf(format, args...)})
	}

	for _, was := range before.Volumes {
		list := lists[diskListKeyOf(node, guest, was.ID)]
		if list.err != nil {
			return nil, list.err
		}
		now := list.volume(was.ID)
		switch {
		case now == nil:
			note(was.ID, "node %s had it a moment ago, and doesn't list it any more; "+
				"find out what removed it before you order this again",
				node)
		case sizeOf(now) != was.Size && sizeOf(now) > 0 && was.Size > 0: // some are only known while the volume is active
			note(was.ID, "on node %s it has %d bytes, and had %d a moment ago; "+
				"find out what changed it before you order this again",
				node, sizeOf(now), was.Size)
		case was.StableCTime && ctimeOf(now) != was.CTime:
			note(was.ID, "on node %s it was replaced by a new volume a moment ago; "+
				"find out what did that before you order this again",
				node)
		}
	}

	for _, volid := range before.Missing {
		switch list := lists[diskListKeyOf(node, guest, volid)]; {
		case list.err != nil && !cantUse(list.err):
			return nil, list.err
		case list.volume(volid) != nil:
			note(volid, "it was missing a moment ago, and now node %s lists it; order this again if it may go", node)
		}
	}
	return changed, nil
}
