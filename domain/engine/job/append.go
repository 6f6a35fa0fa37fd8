package job

import (
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// Each step is recorded by one append. Its outcome decides how the job goes on: with the next step, with
// the same append if the outcome is unknown, or not at all if another writer has the op.

// put returns the command that appends an event, if the state machine allows it.
func (j *Job) put(p phase, e op.Event) Command {
	rec, after, err := j.op.Propose(e)
	if err != nil && p == phaseAnnounce {
		// What was observed can't be encoded.
		return j.failUnannounced(op.HeaderOf(e).At, err)
	}
	if err != nil {
		if j.claimed {
			// The host's answer can't be encoded, or this package and the table in op disagree. The op is in
			// flight, and its request may be at work.
			return j.indeterminate("what happened can't be put on record: " + err.Error())
		}
		// Nothing was appended; the op stays as it is on record.
		return j.finish(Answer{Outcome: Corrupt, Detail: err.Error(), Nonce: j.op.Nonce, OpID: j.op.OpID, State: j.op.State})
	}
	j.pending, j.after = &rec, after
	if p != phaseAnnounce {
		j.volumes = nil
	}
	return j.to(p, Append{Nonce: j.op.Nonce, Record: rec, Volumes: j.volumes})
}

func (j *Job) onAppend(now time.Time, in AppendDone) Command {
	switch in.Outcome {
	case journal.AppendOK:
		j.op, j.pending = j.after, nil
		return j.onRecord(now)
	case journal.AppendUnknown:
		if corrupt := (*eventstore.CorruptError)(nil); errors.As(in.Err, &corrupt) {
			// The stream was deleted or truncated, so the same append would fail forever. Read the record.
			in.Outcome = journal.AppendLost
			break
		}
		// The record may be there, or may still get there. Only the same append, with the same bytes and id at
		// the same revision, can find out. Any other event written now could end up beside it.
		return j.pause(j.timing.AppendRetry, j.timing.AppendRetryMax, Append{Nonce: j.op.Nonce, Record: *j.pending, Volumes: j.volumes})
	case journal.AppendLost, journal.AppendRefused:
	}
	if j.phase == phaseClaim && in.Outcome == journal.AppendLost {
		// Another writer moved the op on. Nothing of ours is on record.
		if j.unverified == nil {
			j.claimed = false
			return j.unavailable("no claim is taken: %v", errors.New("the stream drawn for this op is in use"))
		}
		return j.readOp()
	}
	if j.phase == phaseAnnounce && in.Outcome == journal.AppendRefused {
		return j.failUnannounced(now, in.Err)
	}
	if j.phase == phaseRunning && in.Outcome == journal.AppendLost && j.found != "" {
		return j.rereadContested()
	}
	return j.onAppendFailed(in)
}

// onRecord continues once the phase's event is durable.
func (j *Job) onRecord(now time.Time) Command {
	switch j.phase { //nolint:exhaustive // only these phases append
	case phaseClaim:
		// From here on the op is in flight, whatever happens.
		j.claimed = true
		return j.to(phaseLock, LockTarget{Key: j.sub.Intent.Target.Key(), Epoch: j.who.Epoch})
	case phaseAnnounce:
		if j.tries > 0 {
			return j.to(phaseReread, ReadOp{Nonce: j.op.Nonce})
		}
		return j.announced(now)
	case phaseRunning:
		return j.follow()
	case phaseEnd, phaseReleased:
		return j.finish(AnswerFor(&j.op))
	case phaseFenced:
		return j.behindFence()
	default:
		panic(fmt.Sprintf("job: internal error: append answered in phase %d", j.phase))
	}
}

// onAppendFailed ends the job. Its event will never be on record.
func (j *Job) onAppendFailed(in AppendDone) Command {
	if j.claimed && in.Outcome == journal.AppendLost {
		return j.overtaken()
	}
	a := AnswerFor(&j.op)
	a.Outcome = Unavailable
	if j.claimed {
		a.Outcome = Indeterminate
	}
	a.Detail = fmt.Sprintf("%s could not be put on record: %s", j.pending.Type, journal.Redacted(j.op.Nonce, in.Err))
	return j.finish(a)
}

// overtaken ends the job with the op's recorded state, because another writer has taken the op over. At
// the announcement, that means that nothing was sent, and nothing will be.
func (j *Job) overtaken() Command {
	return j.to(phaseOvertaken, ReadOp{Nonce: j.op.Nonce})
}

func (j *Job) onOvertaken(in OpRead) Command {
	if in.Err != nil {
		return j.rereadFailed(in.Err, "another writer has the op by now, and its stream can't be read")
	}
	return j.yieldTo(in.Op)
}

// rereadFailed retries a failed read, unless the stream is corrupt.
func (j *Job) rereadFailed(err error, what string) Command {
	var corrupt *op.CorruptStreamError
	if errors.As(err, &corrupt) {
		return j.indeterminate(what + ": " + corrupt.Error())
	}
	return j.pause(j.timing.AppendRetry, j.timing.AppendRetryMax, ReadOp{Nonce: j.op.Nonce})
}

// yieldTo ends the job with the op's recorded state. If the op may still act, its target stays locked until
// recovery takes it up.
func (j *Job) yieldTo(now op.Op) Command {
	a, newer := AnswerFor(&now), now.OpID != j.op.OpID
	if now.State.InFlight() && !(newer && now.State == op.StateStarted) {
		// The answer is about our attempt. Another writer takes care of the present one.
		a = AnswerFor(&j.op)
		a.Outcome, a.Detail = Indeterminate, "another writer has the op by now"
	}
	if newer {
		j.ended, j.orphan = false, false // of our attempt's task
	}
	j.op = now
	return j.finish(a)
}

// failUnannounced ends an attempt whose announcement can't be recorded because of its form or size. Without
// an announcement, nothing is sent.
func (j *Job) failUnannounced(now time.Time, err error) Command {
	return j.fail(now, op.KindPrecondition, op.EffectNone,
		"what was seen of the target can't be put on record, so nothing was sent: "+journal.Redacted(j.op.Nonce, err), nil)
}
