package inprocess

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/recoveryqueue"
)

// RunSignedJob verifies a writ, runs its op, and waits for the end. writ is the content of a file from writ sign.
//
// The error is nil only if the op has taken effect, now or before. An error doesn't mean that nothing happened: the answer's
// Outcome tells a refusal from a failure, and from an op that is still in flight. It is always safe to pass the same writ again.
//
// If the host's reply is lost, RunSignedJob waits up to five minutes for recovery to prove the outcome, and then returns
// [job.Indeterminate]. If ctx ends, only the wait ends, and the op continues.
func (s *Service) RunSignedJob(ctx context.Context, writ []byte) (job.Answer, error) {
	sub, err := s.submission(writ)
	if err != nil {
		return job.Answer{Outcome: job.RefusedByGate, Reason: gate.Malformed, Detail: err.Error()}, fmt.Errorf("read the writ: %w", err)
	}
	answer := job.Answer{Outcome: job.Unavailable}
	err = s.whileOpen(ctx, func(ctx context.Context) error {
		claiming, cancel := context.WithTimeout(ctx, ops.ClaimTimeout)
		defer cancel()
		answer = s.service.Engine.RunSignedJob(claiming, sub)
		if answer.Outcome == job.InFlight {
			answer = s.awaitEnd(ctx, answer.Nonce)
		}
		if answer.Outcome == job.Succeeded || answer.Outcome == job.AlreadyApplied {
			return nil
		}
		return errors.Join(fmt.Errorf("%s: %s", answer.Outcome, answer.Detail), ctx.Err())
	})
	return answer, err
}

func (s *Service) submission(writ []byte) (job.Submission, error) {
	text, err := files.DecodePlainText(writ)
	if err != nil {
		return job.Submission{}, err
	}
	envelope := signedop.Restore(text)
	parsed, err := signedop.Parse(envelope)
	if err != nil {
		return job.Submission{}, err
	}
	doc := parsed.UnverifiedDocument()
	// The engine calls the sender only after the gate has verified this very envelope.
	return job.Submission{Intent: doc.Intent(), Envelope: envelope, SubmittedBy: "inprocess", Sender: s.executor.senderFor(doc)}, nil
}

func (s *Service) awaitEnd(ctx context.Context, n op.Nonce) job.Answer {
	for {
		answer := s.service.Engine.Wait(ctx, n)
		recovering := answer.Outcome == job.Indeterminate && time.Since(answer.Since) < recoveryqueue.UsualRecovery
		if !recovering || (clock.System{}).Wait(ctx, pollInterval) != nil {
			return answer
		}
	}
}
