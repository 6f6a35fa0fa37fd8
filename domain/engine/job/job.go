package job

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// phase is the step whose result a job waits for.
type phase uint8

const (
	phaseDedupe phase = iota + 1
	phaseGatePolicy
	phaseGateFacts
	phaseRefusal
	phaseReserve
	phaseClaim
	phaseLock
	phaseLookPolicy
	phaseLookFacts
	phaseLookTarget
	phaseAnnounce
	phaseReread
	phaseLaunch
	phaseRunning
	phaseFollow
	phaseProbe
	phaseEnd
	phaseFind
	phaseTake
	phaseFence
	phaseProbeFenced
	phaseContest
	phaseOvertaken
	phaseReadAfterLock
	phaseFresh
	phaseFenced
	phaseLift
	phaseReleased
	phaseGateStanding
	phaseGateStay
	phaseLookStanding
	phaseLookStay
	phaseLastStanding
	phaseGateBefore
	phaseOver
)

// A Job takes one submission from delivery to its end. Begin and Step return the next command. They are
// deterministic: the same results at the same times lead to the same commands. A Job must not be used
// concurrently.
type Job struct {
	Resumable bool // recovery takes the op up again if the job lets go of it
	MayWait   bool // there are requests, so guests may wait and be kept

	who    journal.Identity
	timing journal.Intervals
	draw   func() op.Claim // 128 fresh random bits for each claim

	sub        Submission
	unverified *signedop.Unverified
	op         op.Op
	claimed    bool
	recovering bool
	releasing  bool // a recovery of an op that has ended, and whose fence stands

	setAside  *op.SetAside // which the document names; it never changes
	stay      StayRead     // of the second look
	owner     int          // the VMID of a volume whose name has none, as the host lists it
	policy    *gate.Policy
	authentic *gate.Authenticated
	decision  gate.Decision
	facts     op.Facts
	backup    *backupFound // of a guest in the recycle bin; nil: not looked for

	permitted  time.Time // when the gate last permitted the op
	survey     *op.Observed
	surveyed   time.Time // when the survey began
	oldestRead time.Time // no read in the survey began earlier
	offSince   time.Time // the guest must not have been started since; zero: that doesn't matter
	lookFrom   time.Time // when the last look at the target began
	nodeTime   int64     // the same by the node's clock, in UNIX seconds; 0 if unknown
	exitStatus string
	log        []string
	forgotten  bool
	began      time.Time   // when the task began, by its node's clock
	alarm      string      // what people must know at once
	found      string      // UPID of the task: from the answer to the launch, or found by recovery
	fence      *host.Fence // once it is confirmed
	unfenced   string      // why the fence could not be confirmed before the search for tasks
	raised     host.Fence  // the host's last answer
	plans      int         // how often the fence has planned to protect the guest

	phase         phase
	pending       *op.Record      // being appended
	volumes       *op.VolumesSeen // to be on record before the announcement
	after         op.Op           // the op once it is
	resume        Command         // after a pause
	waiting       bool            // a pause is under way
	unanswered    int             // questions in a row that the host did not answer
	ended         bool            // the task has ended
	orphan        bool            // a process that the task started may still run
	notResponding string          // which question the host doesn't answer, and why
	contest       *op.Contested   // a task that contradicts the record
	tries         int             // of the present command
	lookTries     int             // failed looks right before launch
	answer        Answer          // to return once a refusal is recorded
}

// New prepares a job. Draw returns 128 fresh random bits each time. The submission is copied.
func New(who journal.Identity, pace journal.Intervals, draw func() op.Claim, sub Submission) *Job {
	return &Job{who: who, timing: pace, draw: draw, sub: sub.clone()}
}

// Begin returns the first command.
func (j *Job) Begin(now time.Time) Command {
	if j.recovering {
		return j.recoverBegin(now)
	}
	if len(j.sub.Envelope) > 0 {
		// The nonce of an unverified document is only used as a look-up key. The gate rejects malformed
		// documents.
		if u, err := signedop.Parse(j.sub.Envelope); err == nil {
			j.unverified = u
			return j.readOp()
		}
	}
	return j.to(phaseGatePolicy, ReadPolicy{})
}

// Step takes the result of the last command and returns the next one.
func (j *Job) Step(now time.Time, in Result) Command {
	if j.waiting {
		if p, ok := in.(Paused); ok {
			j.waiting = false
			if p.Preempted != "" && j.Preemptible() {
				return j.indeterminate(p.Preempted)
			}
			return j.resume
		}
	}
	if j.answered(in) {
		j.unanswered, j.notResponding = 0, ""
	}
	switch in := in.(type) {
	case OpRead:
		return j.onRead(now, in)
	case PolicyRead:
		return j.onPolicy(now, in)
	case StandingRead:
		return j.onStanding(now, in)
	case StayRead:
		return j.onStay(now, in)
	case FactsRead:
		return j.onFacts(now, in)
	case BackupFound:
		return j.onBackupFound(now, in)
	case RefusalRecorded:
		if in.Err != nil && j.contest != nil {
			// The log alone is not enough, because it can be lost.
			return j.pause(j.timing.AppendRetry, j.timing.AppendRetryMax, RecordContested{Contested: *j.contest})
		}
		return j.finish(j.answer)
	case Reserved:
		return j.onReserved(now, in)
	case AppendDone:
		return j.onAppend(now, in)
	case TargetLocked:
		return j.onTargetLocked(now, in)
	case HostObserved:
		return j.onObserved(now, in)
	case LaunchDone:
		return j.onLaunch(now, in)
	case TaskAsked:
		return j.onTask(now, in)
	case Probed:
		if j.phase == phaseProbeFenced {
			return j.onProbeFenced(now, in)
		}
		return j.onProbe(now, in)
	case TasksFound:
		return j.onTasksFound(now, in)
	case TaskTaken:
		return j.onTaskTaken(now, in)
	case Fenced:
		return j.onFenced(now, in)
	case FenceLifted:
		return j.onFenceLifted(now, in)
	}
	panic(fmt.Sprintf("job: internal error: %T in phase %d", in, j.phase))
}

// answered reports whether a result is an answer of the host about an op in flight.
func (j *Job) answered(in Result) bool {
	switch in := in.(type) {
	case TaskAsked:
		return in.Err == nil && in.Task.Phase >= host.TaskActive && in.Task.Phase <= host.TaskForgotten
	case Probed:
		return in.Err == nil
	case TasksFound:
		// On the way to a probe the search is only repeated. The probe is what went unanswered.
		return in.Err == nil && j.phase != phaseProbeFenced
	case Fenced:
		return in.Err == nil
	}
	return false
}

func (j *Job) onRead(now time.Time, in OpRead) Command {
	switch j.phase { //nolint:exhaustive // only these phases read the op
	case phaseReread:
		return j.onReread(now, in)
	case phaseContest:
		return j.onContestRead(now, in)
	case phaseReadAfterLock:
		return j.onReadAfterLock(in)
	case phaseOvertaken:
		return j.onOvertaken(in)
	case phaseFresh:
		return j.onFresh(in)
	case phaseGateBefore:
		return j.onBeforeRead(now, in)
	default:
		return j.onOpRead(now, in)
	}
}

func (j *Job) to(p phase, c Command) Command {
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
	j.resume, j.waiting = again, true
	return Pause{For: d}
}

// again tells people what to do after an attempt without an effect.
func (j *Job) again() string {
	if j.op.Started != nil && (j.op.Started.Keyless || j.op.Started.Standing != nil) {
		return "Order it again if you still want it"
	}
	if j.isHostCall() {
		return "Repeat the call"
	}
	return "Deliver the writ again"
}

func (j *Job) finish(a Answer) Command {
	j.phase = phaseOver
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
		Agent: j.who.Site.Agent, Instance: j.who.Instance, Epoch: j.who.Epoch,
		At: now.UTC(),
	}
}
