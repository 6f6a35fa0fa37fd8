package job

import (
	"errors"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A Cause is why an op is in the recovery queue.
type Cause string

// The causes. A job that is interrupted before it has found one reports none.
const (
	CauseQueued    Cause = "queued"    // nothing was sent yet
	CauseRunning   Cause = "running"   // its task is running, or its effect is being checked
	CauseUnchecked Cause = "unchecked" // the leader hasn't finished a look yet
	CauseSearching Cause = "searching" // the reply was lost, and recovery is looking for the task

	CauseUnreachable Cause = "unreachable" // the task or the target can't be read
	CauseLateCall    Cause = "late-call"   // there is no task, and no fence that stops the call
	CauseWorkerDied  Cause = "worker-died" // a process of the task may be left
	CauseNoHistory   Cause = "no-history"  // the host has dropped the task, or may have
	CauseWhichTask   Cause = "which-task"  // the tasks that were found may belong to others
	CauseUnclear     Cause = "unclear"     // nothing can act any more, but the target doesn't prove a result
	CauseBeganLate   Cause = "began-late"  // the task may have acted on another target

	CauseRecord  Cause = "record"   // a step couldn't be recorded
	CauseCorrupt Cause = "corrupt"  // the op's stream can't be read
	CauseNoHost  Cause = "no-host"  // the host hasn't answered since the term began
	CauseOldCopy Cause = "old-copy" // a newer copy of the ledger may exist
	CauseStandby Cause = "standby"  // only the leader knows the cause
)

// A Doubt is what an instance knows about an attempt in flight, beyond its record. It is only kept in memory.
type Doubt struct {
	Cause  Cause
	Detail string // the long evidence, for people
	// Finding is from the last look. It is zero if that couldn't read the target.
	Finding host.Finding
	// Hidden says why the last look couldn't read the target although its node has answered; empty otherwise.
	Hidden string

	// Succeeded and Shown outlast their look, because a restore can hide an effect, and the host drops old tasks.
	Succeeded bool         // the host has reported success
	Shown     host.Finding // the last finding of damage, or else of any effect

	NodeRemoved bool   // the cluster no longer has the op's node, or that of the op ahead
	Ahead       *Ahead // nil unless the op is queued behind one whose node doesn't answer

	Leader    string    // describes the leader, with CauseStandby
	NextCheck time.Time // zero while a job is working on the op
}

// An Ahead is an op that holds the target for which another one is waiting.
type Ahead struct {
	Nonce op.Nonce
	Node  string

	Hidden bool // its node answers: see Doubt.Hidden
}

// Note adds what the result of a command shows.
func (d *Doubt) Note(in Result) {
	switch in := in.(type) {
	case LaunchDone:
		doneAtOnce := in.NotSent == "" && in.Err == nil && in.UPID == ""
		d.Succeeded = d.Succeeded || doneAtOnce

	case TaskAsked:
		d.Hidden = ""
		ended := in.Err == nil && in.Task.Phase == host.TaskEnded
		d.Succeeded = d.Succeeded || (ended && host.Succeeded(in.Task.ExitStatus))

	case Probed:
		d.Hidden = ""
		if hidden, ok := errors.AsType[*host.HiddenError](in.Err); ok {
			d.Hidden = journal.FitText(hidden.Error())
		}

		if in.Err != nil {
			in.Finding = host.Finding{}
		}
		d.Finding = in.Finding
		d.Succeeded = d.Succeeded || in.Finding.TaskSucceeded
		d.remember(in.Finding)
	}
}

func (d *Doubt) remember(f host.Finding) {
	if f.ShowsDamage() || (f.ShowsEffect() && !d.Shown.ShowsDamage()) {
		d.Shown = f
	}
}

// Then returns the doubt after a later look at the same attempt. A look that has found no cause leaves the earlier one.
func (d *Doubt) Then(later Doubt) Doubt {
	next := *d
	if later.Cause != "" {
		next.Cause = later.Cause
		next.Detail = later.Detail
		next.Finding = later.Finding
		next.Hidden = later.Hidden
	}

	next.Succeeded = d.Succeeded || later.Succeeded
	next.remember(later.Shown)
	return next
}

// Loss returns what a look has shown to be lost, for the record; nil if nothing was.
func (d *Doubt) Loss() *op.Evidence {
	reasons := journal.FitLines(d.Shown.Evidence.Reasons)
	switch {
	case d.Shown.ShowsDamage():
		return &op.Evidence{Effect: op.EffectPartial, Reasons: reasons}
	case d.Shown.Evidence.Effect == op.EffectDone:
		return &op.Evidence{Effect: op.EffectDone, Reasons: reasons}
	}
	return nil
}

// CauseAfterTask returns why an op stays in flight although its task isn't running, and its target was read.
func CauseAfterTask(forgotten bool, f host.Finding) Cause {
	switch {
	case forgotten:
		return CauseNoHistory
	case f.MayStillAct:
		return CauseWorkerDied
	}
	return CauseUnclear
}

// ProbeWithoutTask returns the probe for an op that stays announced. Its finding only advises people.
func (j *Job) ProbeWithoutTask() ProbeHost {
	return ProbeHost{Announced: AsFenced(j.op.Launching, &j.recovery.fence)}
}
