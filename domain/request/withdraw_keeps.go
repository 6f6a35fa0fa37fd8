package request

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/bin/keeper"
)

// This file decides whether taking a request back keeps its guest.

// prepareKeep adds an open request to its guest's stream if it is missing there. It returns the guest that withdrawing the
// request would keep; false if there is none. Withdrawing any request that has made a guest wait keeps that guest, even if a
// newer request has replaced it.
func (d *Desk) prepareKeep(ctx context.Context, epoch uint64, h History) (g bin.Guest, keeps bool, err error) {
	if !h.hasWait() {
		return g, false, nil
	}

	if h.State == StateOpen {
		g, err = d.assignOrder(ctx, epoch, h)
	} else {
		g, err = d.initAndLoadGuest(ctx, h)
	}
	if err != nil {
		return g, false, err
	}

	draft, err := d.loadDraft(ctx, h)
	if err != nil {
		return g, false, err
	}
	keeps, err = h.endsWait(draft, g)
	return g, keeps, err
}

// endsWait reports whether withdrawing a request keeps its guest. It returns an error if people would expect a keep, but none
// would happen.
func (h History) endsWait(draft *Drafted, g bin.Guest) (bool, error) {
	other := g.Order.Identity.Other(bin.IdentityIn(h.Order))
	switch {
	case g.State == bin.StateGone:
		// A request that can still run must be voided all the same.
		cannotRun := h.State != StateOpen || h.replacedIn(g) != nil
		if !other && !h.Made.At.After(g.At) && cannotRun {
			return false, keeper.TooLate(g)
		}
	case h.madeWait(draft, g):
		return g.State.Active() || !h.Made.At.After(g.Order.MadeAt), nil // a keep can be repeated
	case !h.Made.At.Before(g.OrderedAt) || other:
		return false, nil // it belongs neither to this wait, nor to an earlier one of the same guest
	case g.State == bin.StateKept || g.State == bin.StateLeaving:
		return true, nil // it is from an earlier wait, and no newer one can be harmed
	case g.State.Active():
		// This may be a late repetition, which must not end the newer wait.
		return false, refused(reasonNotOpen, "", "this request has ended, but %s waits again, for request %s: "+
			"to keep it, decline that one, or run writ keep",
			g.Name(), g.Request.Short())
	}
	return false, nil
}

// initAndLoadGuest reads the stream of a request's guest. After an upgrade, that lacks the guest's order until the leader has
// read the open requests.
func (d *Desk) initAndLoadGuest(ctx context.Context, h History) (bin.Guest, error) {
	g, err := d.keeper.Load(ctx, bin.StreamOf(h.Order.Target))
	if err != nil || g.State != bin.StateNone {
		return g, err
	}

	epoch, standby := d.leaderEpoch()
	if standby != nil {
		return g, nil //nolint:nilerr // only the leader can add the order
	}
	if err := d.initTermBriefly(ctx, epoch); err != nil {
		return g, err
	}
	return d.keeper.Load(ctx, g.Stream)
}

// madeWait reports whether a request belongs to a guest's newest wait.
func (h History) madeWait(draft *Drafted, g bin.Guest) bool {
	switch {
	case h.wasOrderIn(g):
		return true
	case g.State == bin.StateNone || h.Order.AtOnce:
		return false
	case h.Made.At.Before(g.OrderedAt): // an older version has replaced it
		return h.inBin() && h.Order.SetAside == g.Order.SetAside
	}

	// A request that was made at the same time as the order may never have entered the stream. Without its draft, a person's click
	// looks like a tool's call. When in doubt, the guest is kept.
	mayBeClick := !h.Made.ByAgent && draft == nil
	return mayBeClick || !h.needsApproval(draft, g)
}

// leftGuestAlone reports whether a request has made no guest wait, because it wasn't approved. That is an order to empty the
// recycle bin, or a request that needs a first approval.
func (h History) leftGuestAlone(draft *Drafted, g bin.Guest) bool {
	return !h.wasOrderIn(g) && (h.Order.AtOnce || h.needsApproval(draft, g))
}

// wasOrderIn reports whether a request is or was an order of a guest's newest wait.
func (h History) wasOrderIn(g bin.Guest) bool {
	return g.Request == h.Made.Nonce || slices.Contains(g.Replaced, h.Made.Nonce)
}
