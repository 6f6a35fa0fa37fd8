package request

import (
	"cmp"
	"context"
	"errors"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// Void is the engine's Void. If the nonce belongs to a request, it also voids that request's shutdown, and keeps a guest that waits.
// It voids a tool's repeats of the order, too. If that comes too late, the answer is about the repeat.
// The void of a shutdown also voids the order that needs it.
func (d *Desk) Void(ctx context.Context, n op.Nonce, no op.No) job.Answer {
	a := d.voidWithRepeats(ctx, n, no)
	if a.Outcome == job.Unavailable || a.Outcome == job.Corrupt {
		return a
	}

	fate, err := d.voidOrderAfter(ctx, n, no)
	if err != nil {
		return job.Answer{Outcome: job.Unavailable, Nonce: n, State: a.State, Detail: err.Error(), Lasting: refusal.IsLasting(err)}
	}
	a.Achieved = cmp.Or(fate, a.Achieved)
	return a
}

// voidWithRepeats is Void without the order that needs a shutdown.
func (d *Desk) voidWithRepeats(ctx context.Context, n op.Nonce, no op.No) job.Answer {
	a := d.voidOne(ctx, n, no)
	if a.Outcome != job.Voided && a.Outcome != job.Failed && !a.NoFurtherAttempt {
		return a
	}

	if unstopped := d.voidRepeats(ctx, n, no); unstopped != nil {
		return *unstopped
	}
	return a
}

// voidOne is Void without the order's repeats.
func (d *Desk) voidOne(ctx context.Context, n op.Nonce, no op.No) job.Answer {
	unlock, err := d.lockNonce(ctx, n)
	if err != nil {
		return job.Answer{Outcome: job.Unavailable, Nonce: n, Detail: err.Error()}
	}
	a := d.voidForCaller(ctx, n, no)
	unlock()
	if a.Outcome != job.Voided && a.Outcome != job.Failed && a.Outcome != job.InFlight && a.Outcome != job.Indeterminate {
		return a
	}

	h, err := Load(ctx, d.cfg.Store, n)
	if isCorrupt(err) {
		return a
	}
	if err != nil {
		return answerWithoutKeep(n, a, err)
	}

	if a.Outcome == job.Voided && h.Order.After != "" && !d.isSpent(ctx, h.Order.After) {
		if stop := d.voidForCaller(ctx, h.Order.After, no); stop.Outcome == job.Unavailable {
			stop.Nonce = n
			stop.State = a.State
			stop.Detail = "it can't run, but its guest's shutdown still can: " + stop.Detail
			return stop
		}
	}

	if h.State == "" || !h.hasWait() {
		return a
	}
	if err := d.keepAfterVoid(ctx, h, no); err != nil {
		return answerWithoutKeep(n, a, d.correctRefusal(ctx, n, err))
	}

	if a.Outcome != job.Voided {
		return d.cfg.Engine.Void(ctx, n, no) // the keep has succeeded, so the attempt has failed
	}
	return a
}

// answerWithoutKeep corrects the engine's answer to a void if err has prevented the keep of the guest.
func answerWithoutKeep(n op.Nonce, a job.Answer, err error) job.Answer {
	if a.Outcome != job.Voided {
		return a // it already says that the op wasn't stopped
	}

	if _, final := errors.AsType[*RefusedError](err); final {
		return job.Answer{Outcome: job.Conflict, Nonce: n, State: a.State, Detail: "it can't run, but its guest isn't kept: " + err.Error()}
	}

	detail := "it can't run, but its guest isn't kept yet: " + err.Error()
	return job.Answer{Outcome: job.Unavailable, Nonce: n, State: a.State, Detail: detail, Lasting: refusal.IsLasting(err)}
}

// voidForCaller is the engine's Void. Only the leader can end a claimed attempt, so a standby doesn't call that too late: it may be
// about to take over, and would then run the op.
func (d *Desk) voidForCaller(ctx context.Context, n op.Nonce, no op.No) job.Answer {
	_, standby := d.leaderEpoch()
	a := d.cfg.Engine.Void(ctx, n, no)
	if standby != nil && a.State == op.StateStarted {
		a.Outcome, a.Detail, a.Lasting = job.Unavailable, standby.Error(), refusal.IsLasting(standby)
	}
	return a
}

// keepAfterVoid keeps the guest of a request whose nonce a caller has voided.
func (d *Desk) keepAfterVoid(ctx context.Context, h History, no op.No) error {
	g, err := d.initAndLoadGuest(ctx, h)
	if err != nil {
		return err
	}
	draft, err := d.loadDraft(ctx, h)
	if err != nil {
		return err
	}

	keeps, err := h.endsWait(draft, g)
	if err != nil {
		return err
	}
	// The guest's stream may still lack an open request. Withdraw adds it.
	mayBeLacking := h.State == StateOpen && !h.leftGuestAlone(draft, g)
	if !keeps && !mayBeLacking {
		return d.confirmKept(ctx, h)
	}

	by := Caller{Name: no.By, Voids: true, InNameOnly: no.Own, RecordOnly: no.RecordOnly}
	_, err = d.withdrawOne(ctx, by, h.Made.Nonce, cmp.Or(no.Reason, NoReason))
	return err
}
