package job

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// kind is what a job is for. Each kind has a file with its phases, its fields and its steps.
type kind uint8

const (
	kindRun      kind = iota + 1 // takes a submission from delivery to its end (run.go)
	kindRecovery                 // settles an op that was left in flight (recovery.go)
	kindLift                     // lifts the fence of an op that has ended (lift.go)
)

// phase is the step whose result a job waits for.
type phase uint8

// The phases that several kinds share.
const (
	phaseLock          phase = iota + 1 // waits for the target
	phaseReadAfterLock                  // reads the op again, unless this job has claimed it
	phaseRunning                        // appends OpTaskRunning
	phaseFollow                         // polls the task
	phaseProbe                          // reads the task's effect
	phaseEnd                            // appends OpSucceeded or OpFailed
	phaseOvertaken                      // reads what another writer has made of the op
	phaseReadContested                  // the same, with a task that can't be recorded any more
	phaseRefusal                        // records a refusal or a contested task in the gate's stream
	phaseDone
)

// Where the phases of each kind begin. If they overlap, Stage doesn't compile.
const (
	runPhases      = 20
	recoveryPhases = 50
	liftPhases     = 70
)

// A Job takes one op through its steps. Begin and Step return the next command. They are deterministic: the same
// results at the same times lead to the same commands. A Job must not be used concurrently.
//
// The model checker copies a job to branch its history. So the parts of a Job are values, not pointers.
type Job struct {
	Resumable bool // recovery takes the op up again if the job lets go of it
	MayWait   bool // there are requests, so guests may wait and be kept

	kind     kind
	identity journal.Identity
	timing   journal.Intervals
	sub      Submission // only a run has more than the intent
	op       op.Op
	claimed  bool

	phase      phase
	tries      int     // of the present command
	paused     bool    // a pause is under way
	afterPause Command // is repeated then
	answer     Answer  // to return after phaseRefusal

	pending pendingAppend // append.go
	task    taskState     // follow.go

	run      runState
	recovery recoveryState
}

// Begin returns the first command.
func (j *Job) Begin(now time.Time) Command {
	switch j.kind {
	case kindRun:
		return j.beginRun()
	case kindRecovery:
		return j.beginRecovery(now)
	case kindLift:
		return j.beginLift()
	}
	panic("job: internal error: use New or NewRecovery")
}

// Step takes the result of the last command and returns the next one.
func (j *Job) Step(now time.Time, in Result) Command {
	if j.paused {
		if p, ok := in.(Paused); ok {
			j.paused = false
			if p.Preempted != "" && j.Preemptible() {
				return j.indeterminate(p.Preempted)
			}
			return j.afterPause
		}
	}
	if j.hostAnswered(in) {
		j.task.unanswered, j.task.notResponding = 0, ""
	}
	switch in := in.(type) {
	case AppendDone:
		return j.onAppend(now, in)
	case TaskAsked:
		return j.onTask(now, in)
	case RefusalRecorded:
		return j.onRefusalRecorded(in)
	case Probed:
		if j.phase == phaseProbe {
			return j.onProbe(now, in)
		}
	case OpRead:
		if j.phase == phaseOvertaken {
			return j.onOvertaken(in)
		}
		if j.phase == phaseReadContested {
			return j.onContestRead(now, in)
		}
	}
	return j.stepByKind(now, in)
}

// stepByKind takes the results that the kinds don't share.
func (j *Job) stepByKind(now time.Time, in Result) Command {
	var next Command
	switch j.kind {
	case kindRun:
		next = j.stepRun(now, in)
	case kindRecovery:
		next = j.stepRecovery(now, in)
	case kindLift:
		next = j.stepLift(now, in)
	}
	if next == nil {
		panic(fmt.Sprintf("job: internal error: %T in phase %d", in, j.phase))
	}
	return next
}

func (j *Job) enter(p phase, c Command) Command {
	if p != j.phase {
		j.tries = 0
	}
	j.phase = p
	return c
}

// pause waits before it repeats a command, with exponential backoff.
func (j *Job) pause(first, most time.Duration, again Command) Command {
	d := first
	for range min(j.tries, 16) {
		d = min(2*d, most)
	}
	j.tries++
	j.afterPause, j.paused = again, true
	return Pause{For: d}
}

// retryAdvice tells people what to do after an attempt without an effect.
func (j *Job) retryAdvice() string {
	if j.op.Started != nil && (j.op.Started.Keyless || j.op.Started.Standing != nil) {
		return op.AdviceOrderAgain
	}
	if j.sub.Intent.About().SubmittedByCaller {
		return "Repeat the call"
	}
	return op.AdviceDeliverAgain
}

func (j *Job) finish(a Answer) Command {
	j.phase = phaseDone
	return Finish{Answer: a}
}

// header returns the header of the op's next event. Its time is never earlier than that of the last event.
func (j *Job) header(now time.Time) op.Header {
	if now.Before(j.op.Since) {
		now = j.op.Since
	}
	return op.Header{
		OpID: j.op.OpID, Nonce: j.op.Nonce, Attempt: j.op.Attempt,
		Class: j.sub.Intent.Class, Target: j.sub.Intent.Target,
		Agent: j.identity.Site.Agent, Instance: j.identity.Instance, Epoch: j.identity.Epoch,
		At: now.UTC(),
	}
}

// indeterminate ends the job, and leaves the op to recovery.
func (j *Job) indeterminate(detail string) Command {
	a := AnswerFor(&j.op)
	a.Outcome = Indeterminate
	a.Detail = detail + ". It is not sent again; it waits for recovery"
	return j.finish(a)
}

// fail ends the attempt on record.
func (j *Job) fail(now time.Time, kind op.FailureKind, effect op.Effect, message string, seen *op.Evidence) Command {
	f := &op.Failed{Header: j.header(now), Kind: kind, Effect: effect, Message: journal.FitText(message), LogTail: j.task.log}
	if seen != nil {
		fit := boundedEvidence(*seen)
		f.Evidence = &fit
	}
	return j.record(phaseEnd, f)
}

func boundedEvidence(e op.Evidence) op.Evidence {
	return op.Evidence{Effect: e.Effect, Reasons: journal.FitLines(e.Reasons)}
}

// readAfterLock continues a recovery or a lift that has waited for its target.
func (j *Job) readAfterLock(in TargetLocked) Command {
	if in.Stopping {
		return j.indeterminate("the service is stopping, or a person is settling it")
	}
	// The previous holder of the lock may have moved this op on.
	return j.enter(phaseReadAfterLock, ReadOp{Nonce: j.op.Nonce})
}
