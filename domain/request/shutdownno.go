package request

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// voidOrderAfter passes a no to a shutdown on to the removal or restore that needs it. It returns what has become of that order, as a
// sentence; empty if there is none. After an error, that order may still run.
//
// Callers that may decline the shutdown need no further right: before its launch, their no would have ended that order, too.
func (d *Desk) voidOrderAfter(ctx context.Context, stop op.Nonce, by, reason string) (fate string, _ error) {
	if !engine.IsCallersNo(ctx, by) {
		return "", nil
	}

	next, err := d.requestAfterLaunched(ctx, stop)
	if err != nil {
		return "", unavailable("a removal or restore may still follow it, and writ can't look that up: %v", journal.Redact(stop, err))
	}
	if next.Made == nil {
		return "", nil
	}

	order := fmt.Sprintf("%s %s that needs this shutdown", next.Order.Class, next.Made.Nonce.Short())
	switch a := d.voidWithRepeats(ctx, next.Made.Nonce, by, reason); {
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

// requestAfterLaunched is findRequestAfter for an op. It ignores a shutdown that was never announced, whose void already rules the
// other request out.
func (d *Desk) requestAfterLaunched(ctx context.Context, stop op.Nonce) (History, error) {
	o, err := d.loadOp(ctx, stop)
	if err != nil || len(o.Launches) == 0 {
		return History{}, err
	}

	doc, _ := (&Streams{Op: o}).document()
	return d.findRequestAfter(ctx, doc)
}
