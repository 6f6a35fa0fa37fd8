package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
	"github.com/writ-pve/writ/domain/signedop"
)

// Resolve settles an indeterminate op by a signed resolution, which the op's last event keeps whole. It
// returns
//
//   - RefusedByGate if the gate doesn't allow it. That is recorded.
//   - Conflict if the resolution is for another attempt or an older state of the op, the op has ended or a
//     job works on it, or the resolution says "no effect" although the attempt may still have one: the same
//     writ could run again.
//   - Unavailable until this instance's term is ready.
//
// In all these cases, the op doesn't change.
func (e *Engine) Resolve(ctx context.Context, raw []byte, caller string) job.Answer {
	begun := e.beginJob()
	if !begun {
		return job.Answer{Outcome: job.Unavailable, Detail: "the service is stopping; nothing was settled"}
	}
	defer e.jobs.Done()
	ctx, cancel := e.whileRunning(ctx)
	defer cancel()

	t := e.elector.ReadyTerm()
	if t == nil {
		// The first scan may be about to take up this very op. If another instance leads, it must settle the
		// op.
		why := "this instance is still taking up what is in flight"
		if s := e.Leadership(); !s.Leads {
			why = "this instance is not the leader (" + s.DescribeLeader() + ")"
		}
		return job.Answer{Outcome: job.Unavailable, Detail: why + "; nothing was settled, submit the resolution again"}
	}

	policy, err := e.cfg.Policies.Current(ctx)
	if err != nil {
		return job.Answer{Outcome: job.Unavailable, Detail: "no policy can be applied: " + err.Error()}
	}
	now := e.detector.Now()
	d := gate.Resolve(now, policy, e.cfg.Identity.Site, raw)
	if !d.Allowed() {
		return e.refuseResolution(now, d, raw, caller) //nolint:contextcheck // recorded whether the caller stays or not
	}

	doc := d.Verified.Resolution()
	return e.recovery.settle(ctx, t, now, doc, &op.Resolved{
		Envelope: raw, PayloadSHA256: d.Verified.Digest(), Signers: d.Signers, Role: d.Role, PolicySerial: d.PolicySerial,
		Reason: doc.Reason,
	})
}

func (e *Engine) refuseResolution(now time.Time, d gate.ResolutionDecision, raw []byte, caller string) job.Answer {
	r := op.Refused{
		Agent: e.cfg.Identity.Site.Agent, Instance: e.cfg.Identity.Instance, At: now.UTC(),
		Reason: string(d.Reason), Detail: journal.FitText("resolution: " + d.Detail), Resolution: true, EnvelopeSHA256: op.DigestOf(raw),
		SubmittedBy: journal.FitName(caller), PolicySerial: d.PolicySerial,
	}
	if u, err := signedop.ParseResolution(raw); err == nil {
		r.NonceShort = u.Nonce().Short()
	}

	_ = e.recordRefusal(r) // which logs errors
	return job.Answer{Outcome: job.RefusedByGate, Reason: d.Reason, Detail: d.Detail}
}

// whileRunning ends ctx with the engine, so that a host or store that hangs doesn't delay Stop.
func (e *Engine) whileRunning(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(e.running, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// Void withdraws a writ before it runs, so that its nonce can never run. The nonce need not have been
// submitted. At the leader, a caller's void also ends an attempt that isn't announced yet. For any other op
// that is in flight or has ended, Void changes nothing and returns its status. It may be repeated.
func (e *Engine) Void(ctx context.Context, n op.Nonce, by, reason string) job.Answer {
	begun := e.beginJob()
	if !begun {
		return job.Answer{Outcome: job.Unavailable, Nonce: n, Detail: "the service is stopping; the writ may still run"}
	}
	defer e.jobs.Done()
	ctx, cancel := e.whileRunning(ctx)
	defer cancel()

	a := e.recordVoid(ctx, n, by, reason)
	if a.Outcome != job.Voided {
		return a
	}

	if err := journal.ConfirmOpen(ctx, e.cfg.Store); err != nil {
		return job.Answer{Outcome: job.Unavailable, Nonce: n, Detail: err.Error() + "; the writ may still run", Lasting: refusal.IsLasting(err)}
	}
	return a
}

func (e *Engine) recordVoid(ctx context.Context, n op.Nonce, by, reason string) job.Answer {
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

		h := e.voidHeader(o) // one time for the whole append, whose events must not go back in time
		events := []op.Event{&op.Voided{Header: h, Reason: journal.FitText(reason), VoidedBy: journal.FitName(by)}}
		mayEndAttempt := o.State == op.StateStarted && !o.Keyless() && bin.IsCaller(by) && h.Epoch != 0
		switch {
		case !o.State.CanBeStopped(), o.State.InFlight() && !mayEndAttempt:
			return job.AnswerFor(&o)
		case mayEndAttempt:
			// This competes with OpLaunching for one revision, and a job that loses it sends nothing.
			ended := &op.Failed{Header: h, Kind: op.KindInterrupted, Effect: op.EffectNone, Message: "it was voided" + op.NothingSent}
			events = []op.Event{ended, events[0]}
		}

		left := ""
		if o.FenceStands() {
			// No job will lift the protection later, as nothing follows a voided writ.
			left = "the writ was voided while the guest was protected against a late request. " +
				"Remove the protection in a few minutes: " + unprotectCommand(o.Launching)
			events = []op.Event{&op.FenceReleased{Header: h, Reason: left}, events[0]}
		}

		recs, after, err := journal.ProposeAll(o, events)
		if err != nil {
			return job.Answer{Outcome: job.Corrupt, Nonce: n, Detail: journal.Redacted(n, err)}
		}

		switch done := journal.AppendRecord(ctx, e.cfg.Store, n.Stream(), recs...); done.Outcome {
		case journal.AppendOK:
			e.cfg.Log.Info("writ voided", "nonce", n.Short(), "by", journal.FitName(by))
			a := job.AnswerFor(&after)
			e.recovery.noteFence(&after)
			if left != "" {
				a.Detail += ". " + left
			}
			return a
		case journal.AppendLost:
			// Another writer has moved the op on, perhaps by running it.
			if ctx.Err() == nil {
				continue
			}
			fallthrough
		case journal.AppendRefused, journal.AppendUnknown:
			return job.Answer{
				Outcome: job.Unavailable, Nonce: n, State: o.State,
				Detail: fmt.Sprintf("it is not certain that the writ is voided: %s; try again", journal.Redacted(n, done.Err)),
			}
		}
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
