package engine

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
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
