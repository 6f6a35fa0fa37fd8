package inprocess

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/textfile"
	"github.com/writ-pve/writ/projections/recoveryqueue"
)

// Caller is the program's name in the ledger, and in the policy's benign rules.
const Caller = "inprocess"

const (
	fencePollInterval = 2 * time.Second // between submissions while a fence protects the guest
	readyTimeout      = 5 * time.Second
)

// RunJob checks that a writ orders what the program intends, lets exec send the call, and waits for the op's end. writ is the content
// of a file from writ sign. With a writ, a guest's node is ignored, because guests migrate. It is always safe to pass the same writ again.
//
// For a benign class, such as snapshot-create, writ is nil, and the policy needs a benign rule for [Caller]. Each such call is a new op.
//
// A destroy first reads every guest that may use its disks. Concurrent jobs share these reads, so run many at once rather than in a row.
//
// Pass [Send] to let writ send the call. If exec is nil, RunJob runs all checks, sends nothing, and reports [ErrNoExecutor].
//
// If the host's reply is lost, RunJob waits up to five minutes for recovery to prove the outcome. If a fence protects the guest against
// an earlier lost call, RunJob first waits until that is lifted. If ctx ends, only the wait ends: an op that has begun continues, and
// may still call exec.
func (s *Service) RunJob(ctx context.Context, intent op.Intent, writ []byte, exec Executor) JobResult {
	sub := job.Submission{Intent: intent.Clone(), SubmittedBy: Caller, NoExecutor: exec == nil}
	var doc signedop.Document
	if len(writ) > 0 {
		var err error
		if sub.Envelope, doc, err = readWrit(writ); err != nil {
			return s.refuseUnreadable(ctx, sub.Envelope, err)
		}
		if intent.Target.Guest != nil {
			sub.Intent.Target.Node = doc.Target.Node // a VMID is unique in its cluster
		}
	}

	// The engine calls the delegate only after the gate has verified this very envelope.
	x := new(execution)
	sub.Delegate = x.delegateTo(s.markTarget(exec), sub.Intent.Clone(), doc)

	if outer, ok := ctx.Value(heldTarget{s, intent.Target.Key()}).(context.Context); ok && outer.Err() == nil {
		detail := fmt.Sprintf("an executor can't run a job on its own target, %s, because each would wait for the other; "+
			"nothing was done, so run this job before the executor's job", sub.Intent.Target)
		return x.result(job.Answer{Outcome: job.Conflict, Detail: detail}, sub.Intent, nil)
	}

	answer := notSubmitted(sub)
	interrupted := s.whileOpen(ctx, func(ctx context.Context) error {
		if ctx.Err() == nil {
			answer = s.claim(ctx, sub)
		}
		if answer.Outcome == job.InFlight {
			answer = s.awaitEnd(ctx, answer)
		}
		answer = s.service.Desk.CorrectAnswer(ctx, answer, doc.Nonce, doc.Audience)
		return ctx.Err()
	})
	return x.result(answer, sub.Intent, interrupted)
}

// A heldTarget is a key in an executor's context. Its value is that context, which ends when the executor returns.
type heldTarget struct {
	service *Service
	key     string
}

// markTarget adds the job's target to the context of an executor.
func (s *Service) markTarget(exec Executor) Executor {
	return func(ctx context.Context, call Call) (string, error) {
		return exec(context.WithValue(ctx, heldTarget{s, call.Intent.Target.Key()}, ctx), call)
	}
}

// RunSignedJob is the short form of [Service.RunJob]. It runs whatever the writ orders, with [Options.Executor] or else [Send]. A call that
// comes without a token, such as the wipe of a disk, always goes to Send.
//
// The error is nil only if the op has taken effect, now or before. An error doesn't mean that nothing happened: the answer's
// Outcome tells a refusal from a failure, and from an op that is still in flight.
func (s *Service) RunSignedJob(ctx context.Context, writ []byte) (job.Answer, error) {
	envelope, doc, err := readWrit(writ)
	if err != nil {
		r := s.refuseUnreadable(ctx, envelope, err)
		return r.Answer, r.Err
	}
	r := s.RunJob(ctx, doc.Intent(), writ, func(ctx context.Context, call Call) (string, error) {
		if s.executor == nil || call.Secret == "" {
			return Send(ctx, call)
		}
		return s.executor(ctx, call)
	})
	return r.Answer, r.Err
}

// readWrit returns the envelope of a file, and its unverified document. With an error, envelope is what it failed to read.
func readWrit(file []byte) (envelope []byte, doc signedop.Document, err error) {
	text, err := textfile.DecodeEnvelope(file)
	if err != nil {
		return file, doc, err
	}
	envelope = signedop.Restore(text)
	parsed, err := signedop.Parse(envelope)
	if err != nil {
		return envelope, doc, err
	}
	return envelope, parsed.UnverifiedDocument(), nil
}

// refuseUnreadable lets the gate record a writ as malformed. Nothing can run, because the submission has no intent. The result doesn't
// depend on the record.
func (s *Service) refuseUnreadable(ctx context.Context, envelope []byte, err error) JobResult {
	if len(envelope) > 0 {
		_ = s.whileOpen(ctx, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, ops.ClaimTimeout)
			defer cancel()
			s.service.Engine.RunSignedJob(ctx, job.Submission{Envelope: envelope, SubmittedBy: Caller})
			return nil
		})
	}

	return JobResult{
		Decision: Decision{Reason: gate.Malformed}, Err: fmt.Errorf("read the writ: %w", err),
		Answer: job.Answer{Outcome: job.RefusedByGate, Reason: gate.Malformed, Detail: err.Error()},
	}
}

// notSubmitted is the answer for a job that hasn't reached the engine. Only the ledger knows whether an earlier call has run its writ.
func notSubmitted(sub job.Submission) job.Answer {
	if len(sub.Envelope) == 0 {
		return job.Answer{Outcome: job.Unavailable, Detail: "nothing was done"}
	}
	return job.Answer{Outcome: job.Unavailable, Uncertain: true, Detail: "this call did nothing, but an earlier one may have run the writ"}
}

// claim submits a job, and waits out a fence. Only an open installation lifts fences, and each start begins their time again. So a
// short program that gave up here would never get past one.
func (s *Service) claim(ctx context.Context, sub job.Submission) job.Answer {
	select {
	case <-s.service.Ready(): // right after Open, the engine doesn't know its fences yet
	case <-time.After(readyTimeout): // it is safe to go on, because a claimed op waits for that, too
	case <-ctx.Done():
		return notSubmitted(sub)
	}
	for {
		claiming, cancel := context.WithTimeout(ctx, ops.ClaimTimeout)
		answer := s.service.Engine.RunSignedJob(claiming, sub)
		cancel()
		if !answer.Fenced {
			return answer
		}
		// Nothing was claimed, so even a benign op may be submitted again.
		if (clock.System{}).Wait(ctx, fencePollInterval) != nil {
			answer.Detail = fmt.Sprintf("the guest is protected against a late call until the installation has been open for %s "+
				"without a break (host.proxmox.lift_fence_after); nothing was done, so try again and wait longer",
				time.Duration(s.config.Host.Proxmox.LiftFenceAfter))
			return answer
		}
	}
}

func (s *Service) awaitEnd(ctx context.Context, claimed job.Answer) job.Answer {
	for {
		answer := s.service.Engine.Wait(ctx, claimed.Nonce)
		if answer.Uncertain { // the ledger can't be read, but the claim is known
			answer.OpID = claimed.OpID
		}
		recovering := answer.Outcome == job.Indeterminate && time.Since(answer.Since) < recoveryqueue.UsualRecovery
		if !recovering || (clock.System{}).Wait(ctx, pollInterval) != nil {
			return answer
		}
	}
}
