package orders

import (
	"cmp"
	"context"
	"errors"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/internal/text"
)

// A verdict is the result of checking a call against the client's standing orders.
type verdict struct {
	submitted bool
	why       op.Obstacle   // why people are asked
	cover     request.Cover // set if an order with undo may approve the request
}

// orderStanding submits the op if a standing order covers it at once.
//
// The engine would also refuse an op that a wait holds or a keep bars, but only after it has used up the order's nonce and a part
// of the limit.
func (d *Desk) orderStanding(ctx context.Context, call opCall, o *client.Order, m client.Meaning) (verdict, error) {
	keeps, err := d.keepsOf(ctx, call) // first, because it may record a keep that ends the wait
	if err != nil {
		return verdict{}, err
	}

	switch held, err := d.holdOn(ctx, call); {
	case err != nil:
		return verdict{}, err
	case held != nil:
		return verdict{why: op.Because(whyHeld(held.Guest))}, nil
	case call.in.About().NoStandingOrders:
		return verdict{why: whyKept(newest(keeps))}, nil
	}

	if call.in.Class == op.VolumeDelete {
		// Files such as cloud-init images only have their guest's number somewhere in their names.
		collect := func(ctx context.Context, seen op.Observed) (op.Obstacle, error) {
			k, err := d.keepOfGuest(ctx, seen)
			if k != nil {
				keeps = append(keeps, standing.Kept{Keep: *k, Guest: seen})
			}
			return op.Obstacle{}, err
		}
		if why, err := d.whyVolumeUnclear(ctx, call.by.Client, call.in, collect); why.Exists() || err != nil {
			return verdict{why: cmp.Or(whyKept(newest(keeps)), why)}, err
		}
	}

	return d.tryStanding(ctx, call, o, m, keeps)
}

// tryStanding submits the op under a standing order, unless the client may mean another guest.
func (d *Desk) tryStanding(ctx context.Context, call opCall, o *client.Order, m client.Meaning, keeps []standing.Kept) (verdict, error) {
	a := standing.ClientOp{
		Client: call.by.Client, Address: call.by.Address, Nonce: o.Nonce, Intent: o.Intent, Seen: call.seen, Since: call.askedAt, Keeps: keeps,
		Click: call.by.clicks() && call.in.Class == op.GuestDestroy, CalledAt: call.delayedSince, Declined: call.declined,
		Reason: o.Reason,
	}

	warning, inDoubt := "", m.Verdict != client.Means
	if call.guest != nil {
		other, err := d.otherUse(ctx, call, o.Nonce, *call.guest, m)
		if err != nil {
			return verdict{}, err
		}
		if other != nil {
			a.DestroyedHere, inDoubt = &other.until, inDoubt || other.meant
			if d.cfg.Clock.Now().Sub(other.until) < warnAfter {
				warning = other.why.String()
			}
			if other.restored {
				m.Own = nil
			}
		}
	}

	if inDoubt {
		snapshotAt, err := d.lastSnapshot(ctx, call)
		if err != nil {
			return verdict{}, err
		}
		// A rotation tool means the guest of its last snapshot, unless the number has changed hands since.
		a.OnlyRotation = !snapshotAt.IsZero() && (a.DestroyedHere == nil || snapshotAt.After(*a.DestroyedHere))
		a.OnlyResets = o.Intent.Class == op.SnapshotRollback
		inDoubt = !a.OnlyRotation && !a.OnlyResets
	}

	a.OnlyUndo = inDoubt
	if inDoubt && !a.Click {
		return verdict{why: whyAsked(standing.ErrNone, keeps, warning)}, nil
	}

	// Signers of standing orders have agreed to deleting snapshots, but not to breaking a replication for that. Some tools send
	// force with every call, and a healthy snapshot goes without it.
	unforced := o.Intent.Class == op.SnapshotDelete && o.Intent.Params.Force != nil
	if unforced {
		a.Intent.Params.Force = nil
	}
	if m.Own != nil {
		a.Own = &standing.OwnGuest{Stream: m.Own.Stream, Revision: m.Own.Revision}
	}

	answer, err := d.cfg.Standing.Order(ctx, a)
	var notReady *standing.NotReadyError
	var undo *standing.UndoError
	switch {
	case errors.As(err, &undo):
		return verdict{cover: func(ctx context.Context, r request.Removal) (request.Coverage, error) {
			c, err := undo.Cover(ctx, r)
			if errors.Is(err, standing.ErrNotCovered) {
				why := cmp.Or(d.whyNotLifted(ctx, a, err), whyAsked(err, keeps, warning))
				return request.Coverage{WhyNot: cmp.Or(why.String(), err.Error())}, nil
			}
			return c, err
		}}, nil
	case errors.Is(err, standing.ErrKept):
		return verdict{why: cmp.Or(d.whyRotationStops(ctx, call, keeps), d.whyNotLifted(ctx, a, err), whyAsked(err, keeps, warning))}, nil
	case errors.Is(err, standing.ErrNotCovered):
		return verdict{why: whyAsked(err, keeps, warning)}, nil
	case errors.As(err, &notReady) && unforced:
		return verdict{why: op.Because("No standing order covers force, which this deletion needs: " + notReady.Error())}, nil
	case errors.As(err, &notReady) && canNameOthers(notReady.Obstacles) && call.by.isLimited():
		return verdict{}, refused("%s", inUseElsewhere)
	case errors.As(err, &notReady):
		return verdict{}, refused("%v", notReady)
	case err != nil:
		return verdict{}, unavailable("%v", err)
	case answer.Outcome == job.Unavailable, answer.Outcome == job.QueueFull:
		return verdict{}, unavailable("%s", answer.Detail)
	}
	return verdict{submitted: true}, nil
}

// whyAsked tells people why no standing order covers a call. The warning is about a reused VMID.
func whyAsked(notCovered error, keeps []standing.Kept, warning string) op.Obstacle {
	if errors.Is(notCovered, standing.ErrNone) {
		return cmp.Or(whyKept(newest(keeps)), op.Because(warning))
	}
	return op.Because(cmp.Or(warning, text.Capitalize(notCovered.Error())))
}

// clicks reports whether a person has clicked in the host's page. Any program can send the page's header, but no page uses a token.
func (c Caller) clicks() bool { return c.Page && c.user() == c.AuthID }
