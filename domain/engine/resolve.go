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
//     job works on it, or [job.Advise] refuses the answer after a fresh look at the host.
//   - Unavailable until this instance's term is ready, unless it only waits for the host's first answer.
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

	t, halt := e.settlingTerm()
	if t == nil {
		return job.Answer{Outcome: job.Unavailable, Detail: e.whyNotSettling(halt) + "; nothing was settled, submit the resolution again"}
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

// whyNotSettling explains why settlingTerm has returned no term.
func (e *Engine) whyNotSettling(halt job.Cause) string {
	switch lead := e.Leadership(); {
	case !lead.Leads:
		return "this instance is not the leader (" + lead.DescribeLeader() + ")"
	case halt == job.CauseOldCopy:
		return "this may be an old copy of the ledger (see writ status)"
	}
	return "this instance is still taking up what is in flight"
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
