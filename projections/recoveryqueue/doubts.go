package recoveryqueue

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

// This file answers from the record what the leader knows from its memory. It is for standbys and replays.

// Advice returns what the leader has recorded about an op in flight, with a refusal for each answer. It is nil if nothing is on record, or
// the view can't be read.
func (q *Queue) Advice(ctx context.Context, o *op.Op, refusal string) *job.Advice {
	r, err := projections.Row[row](ctx, q.view, listed+string(o.Nonce))
	if err != nil || r.Obstacle == nil || r.Obstacle.Attempt != o.Attempt {
		return nil
	}
	return job.RecordedAdvice(r.Obstacle, refusal)
}

// Undecided returns the ops whose outcome the leader has recorded as unknown.
func Undecided(inFlight []Item) (all []job.Answer) {
	for _, it := range inFlight {
		if it.Obstacle == nil || it.Corrupt != "" {
			continue
		}
		if cause := job.Cause(it.Obstacle.Cause); cause != job.CauseQueued && cause != job.CauseRunning {
			all = append(all, it.indeterminate(it.Obstacle.Why))
		}
	}
	return all
}

// UsualRecovery is how long recovery may take before people are notified.
const UsualRecovery = 5 * time.Minute

// Unanswered returns the other ops whose request has had no answer on record for longer than recovery usually takes. A leader that has
// halted records nothing about them.
func Unanswered(inFlight []Item, now time.Time, whoLeads string) (all []job.Answer) {
	for _, it := range inFlight {
		if it.Obstacle == nil && it.State == op.StateLaunching && now.Sub(it.Since) > UsualRecovery {
			all = append(all, it.indeterminate("no answer to its call is on record: ask the leader what recovery has found ("+whoLeads+")"))
		}
	}
	return all
}

func (it Item) indeterminate(detail string) job.Answer {
	return job.Answer{
		Outcome: job.Indeterminate, Nonce: it.Nonce, OpID: it.OpID, Attempt: it.Attempt, State: it.State, Since: it.Since, Detail: detail,
	}
}
