package request

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// voidOrderAfter passes a no to a shutdown on to the removal or restore that needs it. It returns what has become of that order, as a
// sentence; empty if there is none. After an error, that order may still run.
//
// Callers that may decline the shutdown need no further right: before its launch, their no would have ended that order, too.
func (d *Desk) voidOrderAfter(ctx context.Context, stop op.Nonce, no op.No) (fate string, _ error) {
	if !engine.IsCallersNo(no) {
		return "", nil
	}

	next, class, err := d.orderAfterLaunched(ctx, stop)
	if err != nil {
		return "", unavailable("a removal or restore may still follow it, and writ can't look that up: %v", journal.Redact(stop, err))
	}
	if next == "" {
		return "", nil
	}

	order := fmt.Sprintf("%s %s that needs this shutdown", class, next.Short())
	switch a := d.voidWithRepeats(ctx, next, no); {
	case a.Outcome == job.Voided:
		return "The " + order + " is declined", nil
	case a.Outcome == job.Unavailable:
		return "", &UnavailableError{Why: "the no to the " + order + " isn't confirmed: " + a.Detail, Lasting: a.Lasting}
	case a.State.InFlight():
		return "The " + order + " has begun, too. " + op.NoFurtherAttempt, nil
	default:
		return "The " + order + " has already ended: " + a.Detail, nil
	}
}

// orderAfterLaunched returns the order that needs a shutdown; empty if there is none. It ignores a shutdown that was never announced,
// whose void already rules the other order out.
func (d *Desk) orderAfterLaunched(ctx context.Context, stop op.Nonce) (op.Nonce, op.Class, error) {
	o, err := d.loadOp(ctx, stop)
	if err != nil || len(o.Launches) == 0 {
		return "", "", err
	}

	doc, _ := (&Streams{Op: o}).document()
	switch h, err := d.findRequestAfter(ctx, doc); {
	case h.Made != nil:
		return h.Made.Nonce, h.Order.Class, nil
	case err != nil, doc.Class != op.GuestStop:
		return "", "", err
	}

	removal, err := d.forcedRemovalAfter(ctx, stop)
	return removal, op.GuestDestroy, err
}

// forcedRemovalAfter returns the open removal for which the gateway has stopped a container; empty if there is none. If a standing
// order covers that stop, no request names it.
func (d *Desk) forcedRemovalAfter(ctx context.Context, n op.Nonce) (op.Nonce, error) {
	stop, err := d.callOf(ctx, n)
	if err != nil || stop == nil || stop.Intent.Target.Guest.Type != op.LXC {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()

	isSameGuest := func(t op.Target) bool { return t.Key() == stop.Intent.Target.Key() }
	unfinished, err := d.cfg.Views.UnfinishedOn(ctx, isSameGuest) // first, because a call can become a request
	if err != nil {
		return "", err
	}
	open, _, err := d.Nonces(ctx, Query{State: StateOpen, Guest: strconv.Itoa(stop.Intent.Target.Owner()), Limit: MaxPage})
	if err != nil {
		return "", err
	}

	for _, order := range slices.Concat(unfinished, open) {
		switch call, err := d.callOf(ctx, order); {
		case err != nil:
			return "", err
		case call != nil && forcesStop(call, stop):
			return order, nil
		}
	}
	return "", nil
}

// forcesStop reports whether a call is a forced removal that the same client had ordered by the time of its guest's stop.
func forcesStop(call, stop *client.Order) bool {
	force := call.Intent.Params.Force
	isForcedRemoval := call.Intent.Class == op.GuestDestroy && force != nil && *force
	isOnSameGuest := call.Intent.Target.Key() == stop.Intent.Target.Key()
	return isForcedRemoval && isOnSameGuest && call.Client == stop.Client && !call.At.After(stop.At)
}
