package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// settle records people's verdict about an op that evidence doesn't decide. The gate has allowed the
// resolution. If a job works on the op, or the op has changed since the resolution was signed, settle returns
// Conflict and changes nothing.
func (r *recovery) settle(ctx context.Context, t *leader.Term, now time.Time, doc signedop.Resolution, resolved *op.Resolved) job.Answer {
	held := r.holdExclusively(ctx, doc.Nonce)
	if !held {
		return job.Answer{
			Outcome: job.Conflict, Nonce: doc.Nonce,
			Detail: "the op is being worked on right now; look at it again and settle it then",
		}
	}
	defer r.release(doc.Nonce)

	a := r.settleHeld(ctx, t, now, doc, resolved)
	if a.Outcome == job.Succeeded || a.Outcome == job.Failed {
		r.unpark(&op.Op{Nonce: doc.Nonce, Attempt: a.Attempt})
		r.cfg.Log.Info("op settled by a signed resolution",
			"op_id", a.OpID, "nonce", doc.Nonce.Short(), "verdict", string(doc.Verdict), "effect", string(doc.Effect))
	}
	return a
}

// settleHeld is settle while the op is held.
func (r *recovery) settleHeld(
	ctx context.Context, t *leader.Term, now time.Time, doc signedop.Resolution, resolved *op.Resolved,
) job.Answer {
	o, err := journal.LoadOp(ctx, r.cfg.Store, r.cfg.Store.LedgerID(), doc.Nonce)
	var corrupt *op.CorruptStreamError
	switch {
	case errors.As(err, &corrupt):
		return job.Answer{Outcome: job.Corrupt, Nonce: doc.Nonce, Detail: journal.Redacted(doc.Nonce, err)}
	case err != nil:
		return job.Answer{
			Outcome: job.Unavailable, Nonce: doc.Nonce,
			Detail: "the ledger could not be read: " + journal.Redacted(doc.Nonce, err),
		}
	}

	conflict := func(format string, args ...any) job.Answer {
		a := job.AnswerFor(&o)
		a.Outcome = job.Conflict
		a.Detail = fmt.Sprintf(format, args...)
		return a
	}
	switch {
	case o.State != op.StateLaunching && o.State != op.StateTaskRunning:
		return conflict("the op is %s: there is nothing to settle", o.State)
	case o.Attempt != doc.Attempt:
		return conflict("attempt: the resolution is about attempt %d, the op is in attempt %d", doc.Attempt, o.Attempt)
	case !journal.OnlyFencedSince(ctx, r.cfg.Store, &o, doc.Revision):
		return conflict("revision: the resolution was signed at revision %d of the op's stream, it is at %d by now; "+
			"look again and sign another resolution",
			doc.Revision, o.Tail.Next-1)
	}

	h := r.resolutionHeader(t, now, o)
	why, active, raised := r.mayStillAct(ctx, h, &o, doc.Effect == op.EffectNone)
	switch {
	case active:
		// The task may prove the verdict wrong, and the next op on the target must not run beside it.
		return conflict("the host is at work on it: %s. Wait for its end, or stop the task at the host; "+
			"then look again and sign another resolution", why)
	case why.Exists() && doc.Effect == op.EffectNone:
		return conflict("effect: none can't be recorded while the attempt may still take effect: %s. "+
			"Resolve it as unknown: the nonce stays spent, and a new writ can be signed", why)
	case why.Exists():
		// People decide. What may still act is fenced as far as possible.
		r.cfg.Log.Warn("an op is being settled although its request or task may still act", "op_id", o.OpID, "why", why.String())
	}

	events := verdictEvents(h, &o, doc, resolved)
	fenced := o.Fenced
	if doc.Effect == op.EffectNone && o.State == op.StateLaunching {
		if unrecorded := job.UnrecordedFence(h, &o, raised); unrecorded != nil {
			// Together with the verdict, so that the guest's protection is lifted like any other.
			events = append([]op.Event{unrecorded}, events...)
			fenced = unrecorded
		}
	}

	if doc.Effect != op.EffectNone || fenced == nil || fenced.VoidAt.IsZero() {
		// The op's request may still act, so the release of another op's fence must not end the guest's
		// protection.
		if err := r.handOverFences(ctx, t, &o); err != nil {
			return job.Answer{
				Outcome: job.Unavailable, Nonce: o.Nonce, OpID: o.OpID, State: o.State,
				Detail: "nothing was settled: the fence of another op on the same target could not be left to people: " +
					journal.Redacted(o.Nonce, err) + "; submit the resolution again",
			}
		}
	}

	a := r.appendVerdict(ctx, o, events)
	settled := a.Outcome == job.Succeeded || a.Outcome == job.Failed
	if settled && doc.Effect != op.EffectNone && raised.Fence.Digest != "" {
		// The nonce is spent, so no list will show the guest.
		a.Detail += ". The guest stays protected against a late request. To remove the protection: " + unprotectCommand(o.Launching)
	}
	return a
}

func (r *recovery) resolutionHeader(t *leader.Term, now time.Time, o op.Op) op.Header {
	h := o.Started.Header
	who := r.cfg.Identity.In(t.Epoch())
	h.Agent = who.Site.Agent
	h.Instance = who.Instance
	h.Epoch = who.Epoch

	h.At = now.UTC()
	// The events of an op must not go back in time, even if the clock has.
	if h.At.Before(o.Since) {
		h.At = o.Since
	}
	return h
}

// verdictEvents returns the events that record a resolution.
func verdictEvents(h op.Header, o *op.Op, doc signedop.Resolution, resolved *op.Resolved) []op.Event {
	if doc.Verdict != signedop.VerdictSucceeded {
		return []op.Event{&op.Failed{
			Header: h, Kind: op.KindResolved, Effect: doc.Effect,
			Message: "settled by a signed resolution: " + doc.Reason, Resolution: resolved,
		}}
	}

	succeeded := &op.Succeeded{
		Header: h, ExitStatus: op.ExitResolved, Resolution: resolved,
		Evidence: op.Evidence{
			Effect: op.EffectDone, Reasons: []string{"on the word of the people who signed the resolution: " + doc.Reason},
		},
	}
	if o.State == op.StateLaunching {
		// Success can't follow launching directly. Both events are in one append, so that a crash can't leave
		// an op with a task that doesn't exist.
		return []op.Event{&op.TaskRunning{Header: h, Adopted: true}, succeeded}
	}
	return []op.Event{succeeded}
}

func (r *recovery) appendVerdict(ctx context.Context, o op.Op, events []op.Event) job.Answer {
	recs, after, err := journal.ProposeAll(o, events)
	if err != nil {
		return job.Answer{Outcome: job.Corrupt, Nonce: o.Nonce, OpID: o.OpID, State: o.State, Detail: journal.Redacted(o.Nonce, err)}
	}

	if err := r.engine.carryKeep(ctx, &o, recs[len(recs)-1]); err != nil {
		return job.Answer{
			Outcome: job.Unavailable, Nonce: o.Nonce, OpID: o.OpID, State: o.State,
			Detail: "nothing was settled: the guest's keep can't be updated: " + journal.Redacted(o.Nonce, err) + "; submit it again",
		}
	}

	switch done := journal.AppendRecord(ctx, r.cfg.Store, o.Nonce.Stream(), recs...); done.Outcome {
	case journal.AppendOK:
		r.mu.Lock()
		r.noteFenceLocked(&after) // before its target is free
		r.mu.Unlock()

		r.engine.applyLateNo(ctx, after)
		return job.AnswerFor(&after)
	case journal.AppendLost:
		a := job.AnswerFor(&o)
		a.Outcome = job.Conflict
		a.Detail = "the op has changed meanwhile; look again and sign another resolution"
		return a
	case journal.AppendRefused, journal.AppendUnknown:
		return job.Answer{
			Outcome: job.Unavailable, Nonce: o.Nonce, OpID: o.OpID, State: o.State,
			Detail: "it is not certain that the resolution is on record: " + journal.Redacted(o.Nonce, done.Err) + "; submit it again",
		}
	}
	panic("engine: internal error: an append without outcome")
}
