package orders

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// BorrowedDisks returns the disks of other VMIDs that are still attached to a waiting guest, and the guest's node. It leaves out
// those that another guest, the receiver, already shares. It only asks the host if matters returns true for a disk in the guest's
// request.
func (d *Desk) BorrowedDisks(
	ctx context.Context, g *bin.Guest, receiver int, matters func(volid string) bool,
) (disks []string, node string, _ error) {
	h, err := request.Load(ctx, d.cfg.Store, g.Request)
	if err != nil || h.Made == nil {
		return nil, "", err
	}
	for _, item := range h.Made.Plan.Remains {
		if item.Kind == op.PlanVolume && matters(item.Name) {
			disks = append(disks, item.Name)
		}
	}
	if len(disks) == 0 {
		return nil, "", nil
	}
	seen, err := d.readOwner(ctx, g.Order.Target.Owner())
	if err != nil || !g.Holds(seen) {
		return nil, "", err
	}
	other, err := d.readOwner(ctx, receiver)
	return slices.DeleteFunc(disks, func(id string) bool { return !attaches(seen, id) || attaches(other, id) }), seen.Node, err
}

func attaches(seen op.Observed, volid string) bool {
	drives, known := seen.Config.Drives.(op.DriveVolumes)
	return known && drives.Attaches(volid)
}
