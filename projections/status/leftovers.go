package status

import (
	"context"
	"errors"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/leftover"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

func leftoverKey(d leftover.Disk) string { return leftovers + d.Volume + " " + d.Node + " " + d.OpID }

// indexLeftovers adds the disks that an event of an op reports as left behind.
func indexLeftovers(view *projections.Changes, r *row, e projections.Event) {
	if e.Type != op.TypeSucceeded || r.Class != op.GuestDestroy {
		return
	}
	decoded, _ := e.DecodeOp() // the row reports damage
	if succeeded, ok := decoded.(*op.Succeeded); ok {
		for _, d := range leftover.Of(succeeded, r.Node) {
			view.SetValue(leftoverKey(d), d)
		}
	}
}

// clearLeftover applies a leftover.Cleared. If that is damaged, the disk stays listed.
func clearLeftover(view *projections.Changes, e eventstore.Recorded) {
	if cleared, err := op.DecodeAs(e.Type, e.Data, new(leftover.Cleared)); err == nil {
		view.Delete(leftoverKey(cleared.Disk))
	}
}

// Leftovers returns the disks that destroys have left behind, except those that were cleared. It waits until the view has the
// newest leftover.Cleared, so that people don't find a disk that they have just dismissed.
func (o *Ops) Leftovers(ctx context.Context, ledger eventstore.Store) (all []leftover.Disk, _ error) {
	last, err := ledger.Head(ctx, leftover.ClearedStream)
	if err == nil {
		err = o.WaitFor(ctx, last.Position)
	}
	if err != nil && !errors.Is(err, eventstore.ErrStreamNotFound) {
		return nil, err
	}
	err = o.view.ReadCaughtUp(ctx, func(view projections.ViewReader, _ eventstore.Cursor) error {
		for e, err := range view.Scan(ctx, leftovers) {
			var d leftover.Disk
			if err == nil {
				err = op.Unmarshal(e.Value, &d)
			}
			if err != nil {
				return err
			}
			all = append(all, d)
		}
		return nil
	})
	return all, err
}
