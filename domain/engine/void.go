package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// Void withdraws a writ before it runs, so that its nonce can never run. The nonce need not have been
// submitted. At the leader, a caller's void also ends an attempt that isn't announced yet. If the attempt is
// announced, or the op is spent without success, a caller's void is recorded as an [op.LateNo]. For any other op
// that is in flight or has ended, Void changes nothing and returns its status. It may be repeated.
func (e *Engine) Void(ctx context.Context, n op.Nonce, no op.No) job.Answer {
	begun := e.beginJob()
	if !begun {
		return job.Answer{Outcome: job.Unavailable, Nonce: n, Detail: "the service is stopping; the writ may still run"}
	}
	defer e.jobs.Done()
	ctx, cancel := e.whileRunning(ctx)
	defer cancel()

	if err := journal.RefuseNewerFormat(ctx, e.cfg.Store); err != nil {
		return unconfirmedVoid(n, err)
	}

	a := e.recordVoid(ctx, n, no)
	if a.Outcome != job.Voided && a.State != op.StateFailed && !a.NoFurtherAttempt {
		return a
	}

	if err := journal.ConfirmOpen(ctx, e.cfg.Store); err != nil {
		return unconfirmedVoid(n, err)
	}
	return a
}

func unconfirmedVoid(n op.Nonce, why error) job.Answer {
	return job.Answer{Outcome: job.Unavailable, Nonce: n, Detail: why.Error() + "; the writ may still run", Lasting: refusal.IsLasting(why)}
}

func (e *Engine) recordVoid(ctx context.Context, n op.Nonce, no op.No) job.Answer {
	var losses journal.Losses
	hasLateNo := false
	for {
		o, err := journal.LoadOp(ctx, e.cfg.Store, e.cfg.Store.LedgerID(), n)
		var corrupt *op.CorruptStreamError
		switch {
		case errors.As(err, &corrupt):
			return job.Answer{Outcome: job.Corrupt, Nonce: n, Detail: journal.Redacted(n, err)}
		case err != nil:
			return job.Answer{
				Outcome: job.Unavailable, Nonce: n,
				Detail: "the ledger could not be read: " + journal.Redacted(n, err) + "; the writ may still run",
			}
		}

		if needsLateNo(&o, no.By) && IsCallersNo(no) && !hasLateNo {
			late := op.LateNo{Header: e.voidHeader(o), By: no.By, Reason: no.Reason}
			if err := journal.RecordLateNo(ctx, e.cfg.Store, e.cfg.Clock, late); err != nil {
				return uncertainVoid(&o, err)
			}

			// The attempt may have ended before the no was on record, and the next one may have checked already. So read the op again.
			hasLateNo = true
			continue
		}

		events, left := e.voidEvents(o, no.By, no.Reason)
		if len(events) == 0 {
			return answerWithoutVoid(&o, hasLateNo)
		}

		recs, after, err := journal.ProposeAll(o, events)
		if err != nil {
			return job.Answer{Outcome: job.Corrupt, Nonce: n, Detail: journal.Redacted(n, err)}
		}

		switch done := journal.AppendRecord(ctx, e.cfg.Store, n.Stream(), recs...); done.Outcome {
		case journal.AppendOK:
			e.cfg.Log.Info("writ voided", "nonce", n.Short(), "by", journal.FitName(no.By))
			a := job.AnswerFor(&after)
			e.recovery.noteFence(&after)
			e.noteVoided(n)
			if left != "" {
				a.Detail += ". " + left
			}
			return a
		case journal.AppendLost:
			// Another writer has moved the op on, perhaps by running it.
			if losses.Note(ctx, recs[0].Revision, e.cfg.Clock.Wait) == nil {
				continue
			}
			fallthrough
		case journal.AppendRefused, journal.AppendUnknown:
			return uncertainVoid(&o, done.Err)
		}
	}
}

// answerWithoutVoid is the answer to a void that adds nothing to the op's own stream.
func answerWithoutVoid(o *op.Op, hasLateNo bool) job.Answer {
	a := job.AnswerFor(o)
	a.NoFurtherAttempt = hasLateNo && o.State.IsAnnounced()
	if hasLateNo && o.State == op.StateFailed {
		a.Achieved = "Your no is on record, so a repeat needs a new approval"
	}
	return a
}

// voidEvents returns the events that void an op; none if it can't be voided now. If they leave the guest protected, left says so.
func (e *Engine) voidEvents(o op.Op, by, reason string) (_ []op.Event, left string) {
	h := e.voidHeader(o) // one time for the whole append, whose events must not go back in time
	voided := &op.Voided{Header: h, Reason: journal.FitText(reason), VoidedBy: journal.FitName(by)}
	if e.suspension.MayBeOldCopy() {
		voided.Epoch = 0 // as a standby's. Readers then don't conclude that the order has never run in a newer copy
	}

	mayEndAttempt := o.State == op.StateStarted && !o.Keyless() && bin.IsCaller(by) && h.Epoch != 0
	switch {
	case mayEndAttempt:
		// This competes with OpLaunching for one revision, and a job that loses it sends nothing.
		ended := &op.Failed{Header: h, Kind: op.KindInterrupted, Effect: op.EffectNone, Message: "it was voided" + op.NothingSent}
		return []op.Event{ended, voided}, ""
	case !o.State.CanBeStopped(), o.State.InFlight():
		return nil, ""
	case o.FenceStands():
		// No job will lift the protection later, as nothing follows a voided writ.
		left = "the writ was declined while the guest was protected against a late call. " +
			"Remove the protection in a few minutes: " + unprotectCommand(o.Launching)
		return []op.Event{&op.FenceReleased{Header: h, Reason: left}, voided}, left
	}
	return []op.Event{voided}, ""
}

func uncertainVoid(o *op.Op, err error) job.Answer {
	return job.Answer{
		Outcome: job.Unavailable, Nonce: o.Nonce, State: o.State,
		Detail: fmt.Sprintf("it is not certain that the writ is voided: %s; try again", journal.Redacted(o.Nonce, err)),
	}
}

// voidHeader has no class and no target if the nonce was never submitted.
func (e *Engine) voidHeader(o op.Op) op.Header {
	h := op.Header{
		Nonce: o.Nonce, Attempt: o.Attempt, OpID: o.OpID,
		Agent: e.cfg.Identity.Site.Agent, Instance: e.cfg.Identity.Instance, Epoch: e.elector.Epoch(),
		At: e.detector.Now().UTC(),
	}
	if o.Started != nil {
		h.Class = o.Started.Class
		h.Target = o.Started.Target
	}
	if h.At.Before(o.Since) {
		h.At = o.Since
	}
	return h
}
