package job

import (
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// NewRecovery prepares a job for an op in flight that no live job holds. It continues at the step that the
// record shows, with the same functions, but launches nothing. If the op has ended and its fence stands, the
// job lifts the fence.
func NewRecovery(who journal.Identity, pace journal.Intervals, o op.Op) *Job {
	return &Job{
		who: who, timing: pace, sub: Submission{Intent: o.Started.Intent}, op: o, claimed: true, recovering: true, Resumable: true, releasing: o.FenceStands(),
	}
}

func (j *Job) recoverBegin(now time.Time) Command {
	if j.releasing {
		return j.releaseBegin()
	}
	if j.op.State == op.StateStarted {
		// Nothing was sent, because that would have been announced first.
		return j.fail(now, op.KindInterrupted, op.EffectNone,
			"the service ended before anything was sent. "+j.again(), nil)
	}
	// Ops on one target run one after another, and this one may still be running.
	return j.to(phaseLock, LockTarget{Key: j.sub.Intent.Target.Key(), Recovering: true})
}

func (j *Job) recoverOnTargetLocked(in TargetLocked) Command {
	if in.Stopping {
		return j.indeterminate("the service is stopping, or a person is settling it")
	}
	// The previous holder of the lock may have moved this op on.
	return j.to(phaseReadAfterLock, ReadOp{Nonce: j.op.Nonce})
}

// onReadAfterLock continues from the op's present state, now that its target is locked.
func (j *Job) onReadAfterLock(in OpRead) Command {
	if j.releasing {
		return j.onReadBeforeLift(in)
	}
	if in.Err != nil || in.Op.OpID != j.op.OpID || !in.Op.State.InFlight() {
		return j.onOvertaken(in)
	}
	j.op = in.Op
	if j.op.State == op.StateTaskRunning {
		return j.follow()
	}
	return j.find()
}

// find looks for the task that the announced request has started. If the host answers such requests at once, the target shows
// what became of it.
func (j *Job) find() Command {
	switch {
	case j.isHostCall():
		return j.indeterminate(lostCall)
	case !j.atOnce():
		return j.to(phaseFind, FindTasks{Announced: j.op.Launching})
	case j.unfenced != "":
		return j.indeterminate(j.unfenced)
	}
	return j.to(phaseProbeFenced, ProbeHost{Announced: AsFenced(j.op.Launching, &j.raised)}) // as announced until there is a fence
}

func (j *Job) atOnce() bool {
	t := j.op.Started.Target
	return j.op.Started.Class.On(t).AtOnce(t.Kind())
}

func (j *Job) onTasksFound(now time.Time, in TasksFound) Command {
	s := in.Search
	switch {
	case in.Err != nil:
		return j.askAgain("the host's tasks could not be looked through", in.Err, FindTasks{Announced: j.op.Launching})
	case len(s.UPIDs) == 1:
		j.found = s.UPIDs[0]
		if j.halfFenced() {
			return j.raiseFence()
		}
		if s.Exact {
			return j.adopt(now)
		}
		// With a shared credential, the tasks of two ops can look alike. The first op to record the UPID has it.
		return j.to(phaseTake, TakeTask{UPID: j.found, OpID: j.op.OpID, Target: j.op.Started.Target})
	case len(s.UPIDs) > 1:
		return j.indeterminate(fmt.Sprintf("%d tasks of the host can be this attempt's: %s", len(s.UPIDs), strings.Join(journal.FitLines(s.UPIDs), ", ")))
	case j.fence != nil && (j.phase != phaseFind || j.tries+1 >= j.timing.FindTries):
		// Allow as much time as before the fence: a task that began right before it, and was killed since, may
		// not be listed yet.
		return j.afterFence(s)
	case j.fence == nil && j.unfenced == "" && j.inherited():
		// The process that announced the request may only be paused, and send it at any time. So the fence
		// comes first.
		return j.raiseFence()
	case j.tries+1 < j.timing.FindTries:
		// A task can run for some seconds before it is listed.
		return j.pause(j.timing.HostRetry, j.timing.HostRetryMax, FindTasks{Announced: j.op.Launching})
	case j.unfenced != "":
		return j.indeterminate(j.unfenced)
	default:
		return j.raiseFence()
	}
}

// inherited reports whether another instance, which may still be alive, announced the request: under an
// earlier epoch, or under another agent name.
func (j *Job) inherited() bool {
	l := j.op.Launching
	return l.Agent != j.who.Site.Agent || l.Epoch != j.who.Epoch
}

// halfFenced reports whether an earlier recovery began to protect the guest, but may have died before the
// whole fence was on record. Only a whole fence is lifted later, and it can't be recorded after the task. So
// it is completed first.
func (j *Job) halfFenced() bool {
	f := j.op.Fenced
	if f == nil || f.Protection == nil || j.fence != nil || j.unfenced != "" {
		return false
	}
	_, planned := f.Protection.Planned()
	return planned || f.VoidAt.IsZero()
}

func (j *Job) onTaskTaken(now time.Time, in TaskTaken) Command {
	switch {
	case in.Err != nil:
		return j.pause(j.timing.AppendRetry, j.timing.AppendRetryMax, TakeTask{UPID: j.found, OpID: j.op.OpID, Target: j.op.Started.Target})
	case !in.Ours:
		return j.indeterminate(fmt.Sprintf("the task %s that was found belongs to another op, or can be that of one on the same target which people settled", j.found))
	}
	return j.adopt(now)
}

// adopt records the found task as this attempt's.
func (j *Job) adopt(now time.Time) Command {
	return j.put(phaseRunning, &op.TaskRunning{Header: j.header(now), UPID: j.found, Adopted: true})
}

func (j *Job) raiseFence() Command {
	return j.to(phaseFence, RaiseFence{Announced: j.op.Launching, Recorded: j.op.Fenced})
}

// onFenced continues after an attempt to raise the fence. Only behind a fence does "no task" mean that there
// never will be one.
func (j *Job) onFenced(now time.Time, in Fenced) Command {
	switch {
	case in.Err != nil:
		return j.askAgain("no task was found, and the fence could not be raised", in.Err, j.raiseFence())
	case in.MovedOn:
		return j.overtaken()
	}
	j.raised = in.Fence
	if news := FenceNews(j.header(now), &j.op, in); news != nil {
		// Record this first: it tells a successor who protected the guest.
		return j.put(phaseFenced, news)
	}
	return j.behindFence()
}

// PlansMost is how often a fence plans to protect a guest whose configuration keeps changing.
const PlansMost = 3

// behindFence continues once the fence's changes are on record.
func (j *Job) behindFence() Command {
	if _, planned := j.raised.Protection.Planned(); planned {
		if j.plans++; j.plans > PlansMost {
			return j.indeterminate("no task was found, and the guest could not be protected against a late request: its configuration changes all the time")
		}
		return j.raiseFence()
	}
	if !j.raised.Confirmed {
		why := "no task was found, and a late request can't be ruled out: " + strings.Join(journal.FitLines(j.raised.Reasons), "; ")
		if !j.inherited() && j.found == "" {
			return j.indeterminate(why)
		}
		// The host hasn't had its time to list the task yet.
		j.unfenced = why
		return j.find()
	}
	j.fence = &j.raised
	return j.find()
}

// afterFence continues after a search behind the fence that found no task.
func (j *Job) afterFence(s host.TaskSearch) Command {
	if !s.Complete {
		return j.indeterminate("fenced, but the host's history does not reach far enough to say that no task ran: " + strings.Join(journal.FitLines(s.Reasons), "; "))
	}
	return j.to(phaseProbeFenced, ProbeHost{Announced: AsFenced(j.op.Launching, j.fence)})
}

// AsFenced returns the announcement with the configuration that the fence has left behind.
func AsFenced(announced *op.Launching, f *host.Fence) *op.Launching {
	seen := *announced
	if f.Digest != "" {
		seen.Observed.Digest = f.Digest
		seen.Observed.Protection = true
	}
	return &seen
}

// onProbeFenced ends an op whose request never became a task and never will.
func (j *Job) onProbeFenced(now time.Time, in Probed) Command {
	again := Command(FindTasks{Announced: j.op.Launching})
	if j.atOnce() {
		again = j.find()
	}
	if in.Err != nil {
		return j.askAgain("fenced and no task found, and the target could not be read", in.Err, again)
	}
	ev := evidence(in.Finding.Evidence)
	switch {
	case j.atOnce() && ev.Effect == op.EffectDone:
		return j.adopt(now)
	case j.fence == nil:
		return j.raiseFence() // the request may still arrive
	}
	switch ev.Effect {
	case op.EffectNone:
		return j.fail(now, op.KindNotExecuted, op.EffectNone,
			"the request never took effect and can't any more: fenced, no task, target untouched", &ev)
	case op.EffectDone:
		// Someone else removed the target after the fence was raised, and with it the guest's protection. A
		// request that the host has accepted and delays would act on the next guest with the VMID.
		return j.indeterminate("the target was removed outside writ after it was fenced, and with it what held back a request that the host may have accepted before: " + strings.Join(journal.FitLines(ev.Reasons), "; "))
	case op.EffectPartial, op.EffectUnknown:
	}
	return j.indeterminate("fenced and no task found, but the target is not as it was: " + strings.Join(ev.Reasons, "; "))
}

// rereadContested reads an op whose record moved on while its request was on the way. A task of an ended op
// must never go unnoticed.
func (j *Job) rereadContested() Command {
	return j.to(phaseContest, ReadOp{Nonce: j.op.Nonce})
}

func (j *Job) onContestRead(now time.Time, in OpRead) Command {
	upid := j.found
	if in.Err != nil {
		return j.rereadFailed(in.Err, fmt.Sprintf("the host started %s, which can't be put on record", journal.FitText(upid)))
	}
	lost, newer := j.op, in.Op
	if newer.OpID == lost.OpID && (newer.State.InFlight() && newer.Running == nil || newer.Running != nil && newer.Running.UPID == upid) {
		// Another writer follows this attempt, and knows or will find the task.
		return j.yieldTo(newer)
	}
	j.op = newer
	j.answer = AnswerFor(&j.op)
	j.answer.Outcome = Indeterminate
	j.answer.Detail = fmt.Sprintf("the host started %s for attempt %d, but the record says otherwise by now (%s). It is on record as contested; a person must look",
		upid, lost.Attempt, j.op.State)
	j.contest = &op.Contested{
		Agent: j.who.Site.Agent, Instance: j.who.Instance, At: now.UTC(),
		NonceShort: lost.Nonce.Short(), OpID: lost.OpID, Attempt: lost.Attempt, UPID: journal.FitText(upid), State: j.op.State.String(),
	}
	return j.to(phaseRefusal, RecordContested{Contested: *j.contest})
}
