package orders

import (
	"context"
	"errors"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/standing"
)

// orderStanding lets the op run by itself if a standing order covers it, or says why none does.
func (d *Desk) orderStanding(ctx context.Context, w opCall, o *client.Order, m client.Meaning) (why string, covered bool, _ error) {
	// The engine would refuse the op, but only after it has used up the order's nonce and a part of the limit.
	if k, err := d.keepOf(ctx, w); k != nil || err != nil || w.in.Class == op.HostCall {
		return whyKept(k), false, err
	}
	var before *time.Time
	if w.in.Class == op.VolumeDelete {
		if why, err := d.WhyVolumeUnclear(ctx, w.by.Client, w.in); why != "" || err != nil {
			return why, false, err
		}
	}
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
				return why, false, nil
			}
			if other.restored {
				m.Own = nil
			}
		}
	}
	if d.cfg.Standing == nil || m.Verdict != client.Means {
		return why, false, nil
	}
	a := standing.Asked{Client: w.by.Client, Address: w.by.Address, Nonce: o.Nonce, Intent: o.Intent, Seen: w.seen, DestroyedHere: before, Since: w.askedAt}
	if m.Own != nil {
		a.Own = &standing.OwnGuest{Stream: m.Own.Stream, Revision: m.Own.Revision}
	}
	answer, err := d.cfg.Standing.Order(ctx, a)
	var notReady *standing.NotReadyError
	switch {
	case errors.Is(err, standing.ErrNone), errors.Is(err, standing.ErrNotCovered) && why != "":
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
