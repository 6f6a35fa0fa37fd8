package orders

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/standing"
)

// orderStanding submits the op if a standing order covers it. Otherwise it returns the reason.
//
// The engine would also refuse an op that a wait holds or a keep bars, but only after it has used up the order's nonce and a part
// of the limit.
func (d *Desk) orderStanding(ctx context.Context, w opCall, o *client.Order, m client.Meaning) (why string, covered bool, _ error) {
	keeps, err := d.keepsOf(ctx, w) // first, because it may record a keep that ends the wait
	if err != nil {
		return "", false, err
	}
	switch held, err := d.holdOn(ctx, w); {
	case err != nil:
		return "", false, err
	case held != nil:
		return whyHeld(held.Guest), false, nil
	case w.in.About().NoStandingOrders:
		return whyKept(newest(keeps)), false, nil
	}
	if w.in.Class == op.VolumeDelete {
		// Files such as cloud-init images only have their guest's number somewhere in their names.
		collect := func(ctx context.Context, seen op.Observed) (string, error) {
			k, err := d.keepOfGuest(ctx, seen)
			if k != nil {
				keeps = append(keeps, standing.Kept{Keep: *k, Guest: seen})
			}
			return "", err
		}
		if why, err := d.whyVolumeUnclear(ctx, w.by.Client, w.in, collect); why != "" || err != nil {
			return cmp.Or(whyKept(newest(keeps)), why), false, err
		}
	}
	return d.tryStanding(ctx, w, o, m, keeps)
}

// tryStanding submits the op under a standing order, unless the client may mean another guest.
func (d *Desk) tryStanding(
	ctx context.Context, w opCall, o *client.Order, m client.Meaning, keeps []standing.Kept,
) (why string, covered bool, _ error) {
	kept := whyKept(newest(keeps))
	var before *time.Time
	if w.guest != nil {
		other, err := d.otherUse(ctx, w, o.Nonce, *w.guest, m)
		if err != nil {
			return "", false, err
		}
		if other != nil {
			before = &other.until
			if d.cfg.Clock.Now().Sub(other.until) < warnAfter {
				why = other.why
			}
			if other.meant {
				return cmp.Or(kept, why), false, nil
			}
			if other.restored {
				m.Own = nil
			}
		}
	}
	if d.cfg.Standing == nil || m.Verdict != client.Means {
		return cmp.Or(kept, why), false, nil
	}
	a := standing.ClientOp{
		Client: w.by.Client, Address: w.by.Address, Nonce: o.Nonce, Intent: o.Intent, Seen: w.seen,
		DestroyedHere: before, Since: w.askedAt, Keeps: keeps,
	}
	if m.Own != nil {
		a.Own = &standing.OwnGuest{Stream: m.Own.Stream, Revision: m.Own.Revision}
	}
	answer, err := d.cfg.Standing.Order(ctx, a)
	var notReady *standing.NotReadyError
	switch {
	case errors.Is(err, standing.ErrKept):
		return whyNotLifted(keeps), false, nil
	case errors.Is(err, standing.ErrNone):
		return cmp.Or(kept, why), false, nil
	case errors.Is(err, standing.ErrNotCovered) && why != "":
		return why, false, nil
	case errors.Is(err, standing.ErrNotCovered):
		return err.Error(), false, nil
	case errors.As(err, &notReady):
		return "", false, refused("%v", notReady)
	case err != nil:
		return "", false, unavailable("%v", err)
	case answer.Outcome == job.Unavailable, answer.Outcome == job.QueueFull:
		return "", false, unavailable("%s", answer.Detail)
	}
	return "", true, nil
}
