package request

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

// BinDay returns the earliest day on which a new request would destroy a guest, if the guest would wait in the recycle bin. Otherwise it
// returns the zero time. An empty role is chosen as for a request. BinDay records nothing, and doesn't check the request.
func (d *Desk) BinDay(ctx context.Context, by Caller, target op.Target, role string) (time.Time, error) {
	p, err := d.policy(ctx)
	if err != nil {
		return time.Time{}, err
	}

	dr := drafter{
		desk: d, policy: p, nonce: op.NonceOf(d.cfg.Service.Random()), by: by, spec: Spec{Role: role},
		intent: op.Intent{Class: op.GuestDestroy, Target: target},
	}
	if dr.facts, err = d.cfg.Host.Facts(ctx, target); err != nil {
		return time.Time{}, refusedOrUnavailable(err)
	}
	if err := dr.chooseRole(); err != nil || dr.terms.Undo == 0 {
		return time.Time{}, err
	}

	if dr.seen, err = ReadTarget(ctx, d.cfg.Host, dr.intent); err != nil {
		return time.Time{}, refusedOrUnavailable(err)
	}
	g, err := d.keeper.Load(ctx, bin.StreamOf(target))
	if err != nil {
		return time.Time{}, err
	}

	now, undo := d.cfg.Clock.Now(), dr.binTerms().Undo()
	if since, ok := d.keeper.Continues(g, dr.seen); ok && mayBeMarked(g) {
		return bin.DayInBin(since, undo, now), nil
	}
	return now.Add(undo), nil
}
