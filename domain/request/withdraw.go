package request

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

var errExpired = refused(reasonNotOpen, "", "the request has expired")

// Withdraw ends an order. It voids the nonce first, so no signature can run the op any more. It returns an error if that comes too
// late: see [op.State.CanBeStopped]. If the request has made a guest wait, the guest is kept: see [Desk.Keep]. If a tool has
// repeated the order, the repeat ends, too. So does the order that needs a shutdown.
func (d *Desk) Withdraw(ctx context.Context, by Caller, n op.Nonce, reason string) (Request, error) {
	reason = cmp.Or(reason, NoReason)

	r, err := d.withdrawWithRepeats(ctx, by, n, reason)
	err = d.correctRefusal(ctx, n, err)
	if err != nil && !isTooLate(err) {
		return r, err
	}

	switch fate, undecided := d.voidOrderAfter(ctx, n, by.no(reason)); {
	case undecided != nil:
		return Request{}, undecided
	case err != nil && fate != "":
		return r, refused(reasonRunning, "", "%v. %s", err, fate)
	}
	return r, err
}

// withdrawWithRepeats is Withdraw without the order that needs a shutdown.
func (d *Desk) withdrawWithRepeats(ctx context.Context, by Caller, n op.Nonce, reason string) (Request, error) {
	r, err := d.withdrawOne(ctx, by, n, reason)
	if isTooLate(err) || errors.Is(err, errExpired) {
		return r, cmp.Or(d.declineQueuedRepeats(ctx, n, by.no(reason)), err)
	}
	if err != nil || r.Wait != nil { // a keep bars the repeats
		return r, err
	}

	if err := d.declineRepeats(ctx, n, by.no(reason)); err != nil {
		return Request{}, err
	}
	return r, nil
}

// withdrawOne is Withdraw without the order's repeats.
func (d *Desk) withdrawOne(ctx context.Context, by Caller, n op.Nonce, reason string) (Request, error) {
	epoch, err := d.leaderEpoch()
	if err != nil {
		return Request{}, err
	}

	h, err := d.load(ctx, n)
	if errors.Is(err, ErrNotFound) {
		return d.declineOrder(ctx, by, n, reason)
	} else if err != nil {
		return Request{}, err
	}
	if err := d.checkDecline(ctx, by, h); err != nil {
		return Request{}, err
	}

	g, keeps, err := d.prepareKeep(ctx, epoch, h)
	if err != nil {
		return Request{}, err
	}
	if keeps {
		if _, err := d.keepGuest(ctx, epoch, g, by, reason); err != nil {
			return Request{}, undecidedKeep(err)
		}
		return d.showKept(ctx, h)
	}

	h, err = d.voidWhileOpen(ctx, epoch, h, by.no(reason))
	if err != nil {
		d.markDirty(n)
		return Request{}, err
	}
	return d.withdrawEnded(ctx, epoch, by, h, reason)
}

// checkDecline returns why a caller may not end a request. The holders of its role may while it can run, and can repeat their decline.
// A tool can call again, so its request counts as one that can run.
func (d *Desk) checkDecline(ctx context.Context, by Caller, h History) error {
	refusal := by.checkWithdraw(h)
	if refusal == nil || !d.holdsRole(ctx, by, h.Order.Role) {
		return refusal
	}

	e, withdrawn := h.End.(*Withdrawn)
	if h.State == StateOpen || (withdrawn && e.By == by.Name) {
		return nil
	}

	o, err := d.opOf(ctx, h)
	isRepeated := o.Voided != nil && o.Voided.VoidedBy == by.Name
	if err != nil || h.isOutlivedBy(&o) || isPastStopping(&o) || isRepeated {
		return err
	}

	if call, err := d.callOf(ctx, h.Made.Nonce); call != nil || err != nil {
		return err
	}
	return refusal
}

// voidWhileOpen voids an open request and its shutdown, and returns the request with its end.
func (d *Desk) voidWhileOpen(ctx context.Context, epoch uint64, h History, no op.No) (History, error) {
	// An announced attempt can't be voided. If it has failed without effect by the end, the request is still open.
	for h.State == StateOpen {
		if err := d.withdrawShutdown(ctx, epoch, h, no); err != nil {
			return h, err
		}
		if err := d.void(ctx, h.Made.Nonce, no); err != nil {
			return h, err
		}

		now, o, err := d.endIfDue(ctx, epoch, h.Made.Nonce)
		if err != nil || o.State == op.StateVoided {
			return now, err
		}
		h = now
	}
	return h, nil
}

// withdrawEnded finishes the Withdraw of a request that is no longer open. The caller may decline it.
func (d *Desk) withdrawEnded(ctx context.Context, epoch uint64, by Caller, h History, reason string) (Request, error) {
	o, err := d.opOf(ctx, h)
	if err != nil {
		return Request{}, err
	}

	// The request's state doesn't show this: a request counts as withdrawn if a standing order has taken it over.
	if !o.State.CanBeStopped() {
		if a := d.voidForCaller(ctx, o.Nonce, by.no(reason)); a.Outcome != job.Voided {
			return Request{}, refusalOfVoid(a, fmt.Sprintf("%s %s has begun", h.Order.Class, o.Nonce.Short()))
		}
	}

	switch {
	case h.isOutlivedBy(&o), isPastStopping(&o): // such an attempt has just failed without effect
		by.Voids = true
		return d.declineOrder(ctx, by, h.Made.Nonce, reason)
	case h.State == StateSubmitted:
		return Request{}, refused(reasonRunning, "", "too late: enough people have signed, and its op is on record")
	case h.State == StateExpired:
		return Request{}, errExpired
	}

	// An approval may have made it the guest's order before it was void.
	g, keeps, err := d.prepareKeep(ctx, epoch, h)
	if keeps && err == nil {
		_, err = d.keepGuest(ctx, epoch, g, by, reason)
	}
	if err != nil {
		return Request{}, err
	}

	if err := d.confirmKept(ctx, h); err != nil {
		return Request{}, err
	}
	return d.show(ctx, h), nil
}

// isOutlivedBy reports whether a no to an ended request is a no to its op. A request ends with its first attempt, but callers can
// repeat that one.
func (h History) isOutlivedBy(o *op.Op) bool {
	if o.State == op.StateVoided { // the no is being repeated
		return h.State == StateSubmitted && !h.hasWait()
	}
	return o.Started != nil && o.State.CanBeStopped()
}

// opOf reads a request's op, and words the error for callers.
func (d *Desk) opOf(ctx context.Context, h History) (op.Op, error) {
	o, err := d.loadOp(ctx, h.Made.Nonce)
	if err != nil {
		return o, unavailable("its op can't be read: %v", journal.Redact(h.Made.Nonce, err))
	}
	return o, nil
}

// isPastStopping reports whether an op is announced, or has had an effect.
func isPastStopping(o *op.Op) bool { return !o.State.CanBeStopped() && o.State != op.StateVoided }
