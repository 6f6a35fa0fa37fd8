package orders

import (
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// While a guest waits, no standing order and no earlier approval takes anything from it. The engine enforces that for ops. The
// desk asks people instead of letting those ops fail.

// A hold is a wait that stops a call.
type hold struct {
	bin.Guest

	since time.Time
}

// Waiting returns the wait of the guest that has a VMID; nil if that guest doesn't wait. The error is an *UnavailableError.
func (d *Desk) Waiting(ctx context.Context, vmid int) (*bin.Guest, error) {
	g, err := d.loadGuest(ctx, vmid)
	if err != nil {
		return nil, err
	}
	return d.ifStillHeld(ctx, opCall{}, g)
}

// ifStillHeld returns a wait unless it has ended, or its guest is gone.
func (d *Desk) ifStillHeld(ctx context.Context, call opCall, g bin.Guest) (*bin.Guest, error) {
	if !g.IsHeld() {
		return nil, nil //nolint:nilnil // it doesn't wait
	}
	seen, err := d.ownerFor(ctx, call, g.Order.Target.Owner())
	if err != nil || !g.Holds(seen) {
		return nil, err
	}
	return &g, nil
}

// readOwner reads the guest that has a VMID, wherever it is.
func (d *Desk) readOwner(ctx context.Context, vmid int) (op.Observed, error) {
	var seen op.Observed
	at, found, err := d.cfg.Host.FindGuest(ctx, vmid)
	if err == nil && found {
		seen, err = d.cfg.Host.ReadGuest(ctx, at)
	}
	if err != nil {
		return seen, unavailable("guest %d can't be read: %v; nothing was done", vmid, err)
	}
	return seen, nil
}

// holdOn returns a wait from which a call would take data; nil if there is none.
func (d *Desk) holdOn(ctx context.Context, call opCall) (*hold, error) {
	if !bin.CanBeHeld(call.in) {
		return nil, nil //nolint:nilnil // there is none
	}

	waits, err := d.streamsAtRisk(ctx, call)
	if err != nil {
		return nil, unavailable("the record of waiting guests can't be read: %v; nothing was done", err)
	}

	for _, g := range waits {
		held := g.Holds(call.seen)
		if call.in.Target.Guest == nil {
			still, err := d.ifStillHeld(ctx, call, g)
			if err != nil {
				return nil, err
			}
			held = still != nil
		}
		if !held {
			continue
		}

		since, err := g.HeldSince(ctx, d.cfg.Store)
		if err != nil {
			return nil, unavailable("the record of %s can't be read: %v; nothing was done", g.Name(), err)
		}
		return &hold{g, since}, nil
	}
	return nil, nil //nolint:nilnil // there is none
}

// streamsAtRisk returns the guests and volumes from which a call can take data.
func (d *Desk) streamsAtRisk(ctx context.Context, call opCall) ([]bin.Guest, error) {
	target := call.in.Target
	switch {
	case call.in.Class == op.StorageWipe: // no list shows all disks on a pool
		return bin.WithEvent(ctx, d.cfg.Store, bin.TypeOrdered, eventstore.Cursor{})
	case target.Owner() == 0:
		return nil, nil
	}
	owner, err := bin.Load(ctx, d.cfg.Store, bin.GuestStream(target.Owner()))
	if err != nil {
		return nil, err
	}
	if target.Guest == nil {
		volume, err := bin.Load(ctx, d.cfg.Store, bin.StreamOf(target))
		return []bin.Guest{owner, volume}, err
	}
	volumes, err := bin.WaitingVolumes(ctx, d.cfg.Store, call.in, call.seen.Volumes)
	return append([]bin.Guest{owner}, volumes...), err
}

// stops reports whether an earlier order predates the wait and can't run any more, so that people must be asked again.
func (h *hold) stops(before Task) bool {
	if h == nil || before.untried || before.Phase == Running {
		return false
	}
	o := before.Order
	ofThisWait := o.Nonce == h.Request || slices.Contains(h.Replaced, o.Nonce)
	return !ofThisWait && o.At.Before(h.since)
}

// whyHeld tells people why they are asked.
func whyHeld(g bin.Guest) string {
	return careful + "no standing order covers this, because " + g.WaitText()
}

// KeepOrHoldObstacle returns a warning if a guest was kept or waits.
func (d *Desk) KeepOrHoldObstacle(ctx context.Context, seen op.Observed) (op.Obstacle, error) {
	if why, err := d.KeepObstacle(ctx, seen); why.Exists() || err != nil {
		return why, err
	}
	g, err := d.loadGuest(ctx, seen.VMID)
	if err != nil || !g.Holds(seen) {
		return op.Obstacle{}, err
	}
	return op.Because(whyHeld(g)), nil
}
