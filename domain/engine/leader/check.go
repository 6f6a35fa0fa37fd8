package leader

import (
	"context"
	"errors"
	"fmt"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// FieldLedger marks an obstacle that ends when the ledger answers again.
const FieldLedger = "ledger"

// ObstacleToSending returns why an announced request must not be sent; empty if it may be.
//
// Another instance may take over right after this check. It then finds the announced op and fences it. Either
// the fence is first, and the host refuses the request, or the request is, and recovery finds its task.
func (e *Elector) ObstacleToSending(epoch uint64) op.Obstacle {
	if e.stopping.Err() != nil {
		return op.Because("the service is stopping")
	}
	if err := e.cfg.Suspension.Suspended(); err != nil {
		return op.Because("launching is stopped: " + err.Error())
	}
	t := e.TermOf(epoch)
	if t == nil {
		return op.Because("another instance launches")
	}

	ctx, cancel := context.WithTimeout(e.running, e.cfg.AppendTimeout)
	defer cancel()
	if e.hasLeaseRunOut(t) { // after an outage of the ledger, the next regular heartbeat can be seconds away
		_, _ = e.renewLease(ctx, t) // if that fails, ObstacleToLeaving stops the request
	}
	err := t.Holds(ctx)

	var superseded *SupersededError
	switch {
	case errors.As(err, &superseded):
		t.end() // wakes keepLeading, which would otherwise notice only at its next check
		return op.Because("another instance launches: " + err.Error())
	case err != nil:
		return op.Obstacle{Field: FieldLedger, Text: "it isn't known whether this instance still leads: " + journal.FitText(err.Error())}
	}
	return op.Obstacle{}
}

// ReportOtherCopy handles an attempt that the host knows and this ledger doesn't. Either a successor made or fenced
// it, or another copy of the ledger is in use, which stops launching for good. Launching also stops until the
// ledger shows which of them it was.
func (e *Elector) ReportOtherCopy(epoch uint64, why error) {
	e.cfg.Suspension.Suspend(MaybeOtherCopy, expectedError{fmt.Errorf("%w; checking whether another instance has taken over", why)})

	for pause := e.cfg.Intervals.AppendRetry; !e.suspendUnlessSuperseded(epoch, why); pause = min(2*pause, e.cfg.Intervals.AppendRetryMax) {
		if e.cfg.Clock.Wait(e.stopping, pause) != nil {
			return
		}
	}
}

// suspendUnlessSuperseded stops launching unless a successor made the attempt. It reports whether that is known.
func (e *Elector) suspendUnlessSuperseded(epoch uint64, why error) bool {
	over, err := e.superseded(epoch)
	switch {
	case over:
		e.cfg.Suspension.resume(MaybeOtherCopy)
	case err == nil:
		// In this order, so that nothing is launched in between.
		e.cfg.Suspension.Suspend(OtherCopy, why)
		e.cfg.Suspension.resume(MaybeOtherCopy)
	default:
		e.cfg.Suspension.Suspend(MaybeOtherCopy,
			fmt.Errorf("%w; another instance may have taken over, but that can't be checked yet: %w", why, err))
		return false
	}
	return true
}

// superseded reports whether another instance has taken over.
func (e *Elector) superseded(epoch uint64) (bool, error) {
	t := e.TermOf(epoch)
	if t == nil {
		return true, nil
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(e.running), e.cfg.AppendTimeout)
	defer cancel()

	holds := e.confirmLead(ctx, t)
	var s *SupersededError
	if errors.As(holds, &s) {
		return true, nil
	}
	return false, holds
}
