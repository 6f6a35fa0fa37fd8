package request

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// ReasonHasClones refuses the removal of a template that a linked clone uses. It passes once the clones are in the recycle bin.
const ReasonHasClones = "has-clones"

// clonesOutsideBin returns the linked clones that keep their template out of the recycle bin. Clones that are in the bin, or on their
// way in, don't count. On the template's day, the keeper and the engine both hold it back while any clone still exists.
func (d *Desk) clonesOutsideBin(ctx context.Context, clones []string) []string {
	return slices.DeleteFunc(slices.Clone(clones), func(volume string) bool {
		g, err := d.keeper.Load(ctx, bin.GuestStream(op.Target{Volume: volume}.Owner()))
		_, goesWithIt := bin.SizesOf(g.Order.Disks)[volume]
		return err == nil && mayBeMarked(g) && g.IsHeld() && goesWithIt
	})
}

// refuseUsedTemplate keeps a template out of the recycle bin while a clone uses it. It couldn't be cloned there, nor ever be destroyed.
func (d *Desk) refuseUsedTemplate(ctx context.Context, seen op.Observed) error {
	inUse := d.clonesOutsideBin(ctx, seen.Clones)
	if len(inUse) == 0 || seen.InBin != "" {
		return nil
	}
	return refused(ReasonHasClones, "", "template %d can't be put into the recycle bin: %s", seen.VMID, host.ClonesObstacle(inUse).Text)
}

// sparingWaitingClones rewords the obstacle about a template's clones. People who deleted those in the recycle bin would end their undo.
func (d *Desk) sparingWaitingClones(ctx context.Context, found op.Obstacles, clones []string) op.Obstacles {
	i := found.Index(op.FieldClones)
	if i < 0 {
		return found
	}

	found = slices.Clone(found)
	if inUse := d.clonesOutsideBin(ctx, clones); len(inUse) > 0 {
		found[i] = host.ClonesObstacle(inUse)
	} else {
		found[i].Text = "its linked clones are in the recycle bin, so it is only destroyed after them"
	}
	return found
}
