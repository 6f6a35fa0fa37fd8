package job

import (
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// follow polls the task until it ends. A synchronous op has no task, so its effect is probed at once.
func (j *Job) follow() Command {
	if j.op.Running.UPID == "" {
		if !j.op.Running.Adopted {
			j.exitStatus = "OK" // the host has answered so
		}
		return j.probe()
	}
	return j.to(phaseFollow, j.ask())
}

func (j *Job) ask() Command {
	return AskTask{Class: j.op.Started.Class, UPID: j.op.Running.UPID}
}

// After so many unanswered questions in a row, the job lets go of an op in flight. Recovery keeps taking it
// up, but in between people can settle it: a node may be gone for good.
const (
	askTries        = 16
	recoverAskTries = 8
)

// askAgain retries a question that the host did not answer.
func (j *Job) askAgain(what string, err error, again Command) Command {
	j.unanswered++
	j.notResponding = fmt.Sprintf("%s, asked %d times: %s", what, j.unanswered, journal.FitText(err.Error()))
	most := askTries
	if j.recovering {
		most = recoverAskTries
	}
	if j.Resumable && j.unanswered >= most {
		return j.indeterminate(j.notResponding)
	}
	return j.pause(j.timing.HostRetry, j.timing.HostRetryMax, again)
}

// MayStillAct reports whether the attempt's request, or a task that it started, may still have an effect.
func (j *Job) MayStillAct() bool {
	switch j.op.State { //nolint:exhaustive // in the others nothing of the attempt is at the host
	case op.StateLaunching:
		return true
	case op.StateTaskRunning:
		return j.op.Running.UPID != "" && !j.ended || j.orphan
	}
	return false
}

func (j *Job) onTask(now time.Time, in TaskAsked) Command {
	if in.Err != nil {
		return j.askAgain("the host could not be asked about the task", in.Err, j.ask())
	}
	j.began = in.Task.Began
	switch in.Task.Phase {
	case host.TaskActive:
		return j.pause(j.timing.Poll, j.timing.PollMax, j.ask())
	case host.TaskForgotten:
		// The host's history is limited, so this proves nothing. The target's state may.
		j.forgotten = true
		return j.probe()
	case host.TaskEnded:
	default:
		// The task may be running.
		return j.askAgain("the host could not be asked about the task", fmt.Errorf("phase %d is none", in.Task.Phase), j.ask())
	}
	j.ended = true
	j.exitStatus, j.log = journal.FitText(in.Task.ExitStatus), journal.FitLines(in.Task.Log)
	// If the job lets go before the target is probed, the target stays locked.
	j.orphan = !host.Succeeded(j.exitStatus)
	if !host.Succeeded(j.exitStatus) && in.PrecedesEffect {
		return j.fail(now, op.KindTaskFailed, op.EffectNone, "the task failed before it changed anything: "+j.exitStatus,
			&op.Evidence{Effect: op.EffectNone, Reasons: []string{fmt.Sprintf("the host raises %q before any effect", j.exitStatus)}})
	}
	return j.probe()
}

// passingTries is how often a target that is just changing is probed again: for 16 seconds by default. If a
// VMID is reused at once, the new guest has no identity for a moment.
const passingTries = 6

func (j *Job) probe() Command {
	return j.to(phaseProbe, ProbeHost{Announced: j.op.Launching, ExitStatus: j.exitStatus, Log: j.log})
}

// onProbe ends the op by what the host's state proves. The task's exit status alone proves neither success
// nor failure.
func (j *Job) onProbe(now time.Time, in Probed) Command {
	if j.isHostCall() {
		return j.endCall(now)
	}
	if in.Err != nil {
		return j.askAgain(j.taskSaid()+", and the target could not be read", in.Err,
			ProbeHost{Announced: j.op.Launching, ExitStatus: j.exitStatus, Log: j.log})
	}
	ev := evidence(in.Finding.Evidence)
	j.orphan = in.Finding.MayStillAct
	said := j.taskSaid()
	switch ev.Effect {
	case op.EffectDone:
		if j.orphan {
			// The guest is gone, and another one may have its names. Ending the op would unlock the target for
			// an op on that one.
			break
		}
		if j.alarm = j.beganTooLate(in.Finding); j.alarm != "" {
			return j.indeterminate(said + ", but " + j.alarm)
		}
		return j.put(phaseEnd, &op.Succeeded{
			Header: j.header(now), ExitStatus: j.exitStatus, Evidence: ev, Residue: journal.FitLines(in.Finding.Residue),
		})
	case op.EffectPartial:
		if j.orphan || j.forgotten {
			// Ending the op would unlock the target while something may still be at work. A forgotten task may
			// still be running.
			break
		}
		return j.fail(now, op.KindTaskFailed, op.EffectPartial, said+", and the target is half done: "+strings.Join(ev.Reasons, "; "), &ev)
	case op.EffectNone:
		if in.Finding.NeverStarted {
			return j.fail(now, op.KindNotExecuted, op.EffectNone, "the host could not start the task, and the target is untouched. "+j.again(), &ev)
		}
		// The task has ended and the target is untouched, so nothing of ours can act any more. But if the task
		// claims success, the two disagree, and a forgotten task may still be running.
		if !host.Succeeded(j.exitStatus) && !j.forgotten && !j.orphan && j.op.Running.UPID != "" {
			return j.fail(now, op.KindTaskFailed, op.EffectNone, said+", and the target is untouched", &ev)
		}
	case op.EffectUnknown:
		if in.Finding.Passing && j.tries < passingTries {
			return j.pause(j.timing.HostRetry, j.timing.HostRetryMax, j.probe())
		}
	}
	return j.indeterminate(said + ", and the host's state does not decide: " + strings.Join(ev.Reasons, "; "))
}

func (j *Job) taskSaid() string {
	switch {
	case j.op.Running.UPID == "":
		return "the host answered at once"
	case j.forgotten:
		return "the host no longer knows the task"
	default:
		return fmt.Sprintf("the task ended with %q", j.exitStatus)
	}
}
