package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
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

	if why := r.whyOutdated(ctx, &o, doc, resolved); why != "" {
		return conflict(&o, why)
	}

	h := r.resolutionHeader(t, now, o)
	ready := t.IsReady()
	look, raised := r.lookAgain(ctx, t, h, &o, doc.Effect)
	if ctx.Err() != nil { // a canceled look says nothing about the host's silence
		return job.Answer{
			Outcome: job.Unavailable, Nonce: o.Nonce, OpID: o.OpID, State: o.State,
			Detail: "nothing was settled: the check of the host was interrupted; submit the resolution again",
		}
	}

	// Unless the op ends here, recovery checks it again at once.
	r.noteDoubt(&o, look, now)
	doubt := r.doubtAbout(&o)
	doubt = doubt.Then(look) // a recovery of the first scan may have changed the memory meanwhile

	advice := job.Advise(&o, doubt)
	if why := advice.WhyRefused(doc.Effect); why != "" {
		return conflict(&o, fmt.Sprintf("effect: %s. For the evidence, run writ recovery show %.8s", why, string(o.Nonce)))
	}
	if look.Cause != job.CauseUnclear {
		// People decide. What may still act is fenced as far as possible.
		r.cfg.Log.Warn("an op is being settled although its call or task may still act", "op_id", o.OpID, "why", advice.Evidence)
	}

	if !ready {
		if err := r.prepareWithoutHost(ctx, t, &o); err != nil {
			return job.Answer{
				Outcome: job.Unavailable, Nonce: o.Nonce, OpID: o.OpID, State: o.State,
				Detail: "nothing was settled: " + journal.Redacted(o.Nonce, err) + "; submit the resolution again",
			}
		}
	}

	a := r.recordVerdict(ctx, t, o, raised, verdictEvents(h, &o, doc, resolved, doubt.Loss()), doc.Effect)
	if settled := a.Outcome == job.Succeeded || a.Outcome == job.Failed; settled && look.Finding.Unlock != "" {
		a.Detail += fmt.Sprintf(". The guest is still locked. Unless a task is running for it, run on %s: %s", o.Launching.Node, look.Finding.Unlock)
	}
	return a
}

func conflict(o *op.Op, why string) job.Answer {
	a := job.AnswerFor(o)
	a.Outcome = job.Conflict
	a.Detail = why
	return a
}

// whyOutdated returns why a resolution doesn't fit the op's record; empty if it does.
func (r *recovery) whyOutdated(ctx context.Context, o *op.Op, doc signedop.Resolution, resolved *op.Resolved) string {
	awaitsResult := o.State == op.StateLaunching || o.State == op.StateTaskRunning
	if !awaitsResult || o.Attempt != doc.Attempt {
		switch earlier, effect := r.settlementOf(ctx, doc); {
		case earlier == nil:
		case earlier.PayloadSHA256 == resolved.PayloadSHA256:
			return fmt.Sprintf("attempt %d is %s, with this resolution", doc.Attempt, job.SettledText(earlier, effect))
		default:
			return fmt.Sprintf("attempt %d is %s, with another resolution", doc.Attempt, job.SettledText(earlier, effect))
		}
	}

	switch {
	case !awaitsResult:
		return fmt.Sprintf("the op is %s: there is nothing to settle", o.State)
	case o.Attempt != doc.Attempt:
		return fmt.Sprintf("attempt: the resolution is about attempt %d, the op is in attempt %d", doc.Attempt, o.Attempt)
	case !journal.OnlyFencedSince(ctx, r.cfg.Store, o, doc.Revision):
		return fmt.Sprintf("revision: the resolution was signed at revision %d of the op's stream, it is at %d by now; "+
			"look again and sign another resolution", doc.Revision, o.Tail.Next-1)
	}
	return ""
}

// settlementOf returns how people have settled the attempt that a resolution names; nil if that isn't known. After "none",
// the op may have moved on, so this reads its events.
func (r *recovery) settlementOf(ctx context.Context, doc signedop.Resolution) (*op.Resolved, op.Effect) {
	for rec, err := range r.cfg.Store.ReadStream(ctx, eventstore.StreamID(doc.Nonce.Stream()), 0) {
		if err != nil {
			break
		}

		event, _ := op.Decode(rec.Type, rec.Data) // the op has just been loaded
		if resolved, effect := op.ResolutionIn(event); resolved != nil && op.HeaderOf(event).Attempt == doc.Attempt {
			return resolved, effect
		}
	}
	return nil, ""
}

// prepareWithoutHost prepares the settling of an op in a term that isn't ready, because the host hasn't answered.
//
// No scan has read the fences yet. Those on the op's target must be left to people. Otherwise, once the host returns, their
// release would remove the protection that stops the settled op's call.
func (r *recovery) prepareWithoutHost(ctx context.Context, t *leader.Term, settled *op.Op) error {
	pending, err := r.engine.pending(ctx)
	if err != nil {
		return fmt.Errorf("the fences can't be listed: %w", err)
	}

	for _, n := range pending {
		o, err := r.load(ctx, n)
		if _, corrupt := errors.AsType[*op.CorruptStreamError](err); corrupt {
			continue // its fence is never released
		}
		if err != nil {
			return fmt.Errorf("a fence can't be read: %w", journal.Redact(n, err))
		}

		if o.FenceStands() && o.Started.Target.Key() == settled.Started.Target.Key() {
			r.noteFence(&o)
		}
	}

	// The host may have returned during the look, and shown a newer copy of the ledger.
	if now, halt := r.engine.settlingTerm(); now != t {
		return errors.New(r.engine.whyNotSettling(halt))
	}
	return nil
}

// recordVerdict appends the events of a resolution, and takes care of the fences on the op's target.
func (r *recovery) recordVerdict(
	ctx context.Context, t *leader.Term, o op.Op, raised job.Fenced, events []op.Event, effect op.Effect,
) job.Answer {
	fenced := o.Fenced
	if effect == op.EffectNone && o.State == op.StateLaunching {
		if unrecorded := job.UnrecordedFence(op.HeaderOf(events[0]), &o, raised); unrecorded != nil {
			// Together with the verdict, so that the guest's protection is lifted like any other.
			events = append([]op.Event{unrecorded}, events...)
			fenced = unrecorded
		}
	}

	if effect != op.EffectNone || fenced == nil || fenced.VoidAt.IsZero() {
		// The op's request may still act, so the release of another op's fence must not end the guest's
		// protection.
		if err := r.handOverFences(ctx, t, &o); err != nil {
			return job.Answer{
				Outcome: job.Unavailable, Nonce: o.Nonce, OpID: o.OpID, State: o.State,
				Detail: "nothing was settled: the protection by another op on the same target could not be left to people: " +
					journal.Redacted(o.Nonce, err) + "; submit the resolution again",
			}
		}
	}

	a := r.appendVerdict(ctx, o, events)
	settled := a.Outcome == job.Succeeded || a.Outcome == job.Failed
	protectedEarlier := o.Fenced != nil && o.Fenced.Protection != nil && !raised.Fence.Gone
	if settled && effect != op.EffectNone && (raised.Fence.Digest != "" || protectedEarlier) {
		// The nonce is spent, so no list will show the guest.
		a.Detail += ". The guest stays protected against a late call. To remove the protection: " + unprotectCommand(o.Launching)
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

// verdictEvents returns the events that record a resolution. A failure keeps the signed effect, beside the loss that writ has seen.
func verdictEvents(h op.Header, o *op.Op, doc signedop.Resolution, resolved *op.Resolved, loss *op.Evidence) []op.Event {
	if doc.Verdict != signedop.VerdictSucceeded {
		return []op.Event{&op.Failed{
			Header: h, Kind: op.KindResolved, Effect: doc.Effect, Evidence: loss,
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
		return conflict(&o, "the op has changed meanwhile; look again and sign another resolution")
	case journal.AppendRefused, journal.AppendUnknown:
		return job.Answer{
			Outcome: job.Unavailable, Nonce: o.Nonce, OpID: o.OpID, State: o.State,
			Detail: "it is not certain that the resolution is on record: " + journal.Redacted(o.Nonce, done.Err) + "; submit it again",
		}
	}
	panic("engine: internal error: an append without outcome")
}
