package job

import (
	"fmt"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// Claimed reports whether this job's OpStarted is on record. From then on, the submission counts as accepted.
func (j *Job) Claimed() bool { return j.claimed && !j.LiftsFence() }

// Committed reports whether a claim of this job may be on record. From then on, the job must go on even if
// the caller hangs up.
func (j *Job) Committed() bool { return j.claimed || j.phase == phaseClaim }

// Recovering reports whether the job is a recovery or a lift.
func (j *Job) Recovering() bool { return j.kind != kindRun }

// LiftsFence reports whether the job only lifts a fence.
func (j *Job) LiftsFence() bool { return j.kind == kindLift }

// Op returns the op as the job knows it.
func (j *Job) Op() op.Op { return j.op }

// Intent returns the submitted intent.
func (j *Job) Intent() op.Intent { return j.sub.Intent }

// WhatNext tells the caller what to do after an answer that decides nothing.
func (j *Job) WhatNext() string { return j.sub.WhatNext() }

// Alarm returns what people must know at once; empty if there is nothing.
func (j *Job) Alarm() string { return j.task.alarm }

// Contested returns a task that contradicts the record; nil if there is none.
func (j *Job) Contested() *op.Contested { return j.task.contested }

// Preemptible reports whether the job may let go of the op between two questions, so that people can settle
// it or the service can stop. Its successor continues from the record, so the job may not while it knows something
// that isn't recorded yet. A run only may while the host doesn't answer.
func (j *Job) Preemptible() bool {
	mayLetGo := j.Recovering() || j.Unanswered()
	return mayLetGo && j.task.contested == nil && j.phase != phaseReadContested
}

// Unanswered reports whether the host did not answer the last question about an op in flight.
func (j *Job) Unanswered() bool { return j.task.notResponding != "" }

// NotResponding returns the question that the host doesn't answer, and its error.
func (j *Job) NotResponding() string { return j.task.notResponding }

// WaitsFor completes "waiting for …" for the job's present command; empty if that isn't worth reporting.
func (j *Job) WaitsFor(cmd Command) string {
	if j.task.notResponding != "" {
		return "an answer: " + j.task.notResponding
	}
	if p, ok := cmd.(Pause); ok {
		return fmt.Sprintf("%s (next try in %s)", waitsFor(j.afterPause), p.For)
	}
	return waitsFor(cmd)
}

func waitsFor(cmd Command) string {
	switch c := cmd.(type) {
	case LockTarget:
		return "another op on the same target"
	case TakeTurn:
		return "its turn, because other ops come first"
	case FindTasks:
		return "the host's list of tasks"
	case TakeTask:
		return "the ledger to record its task"
	case RaiseFence:
		return "the host to block a late call"
	case LiftFence:
		return "a check of the guest, before its protection is removed"
	case AskTask:
		return "the status of its task " + journal.FitText(c.UPID)
	case ProbeHost:
		return "a check of the target"
	case Append:
		return "the ledger to record the result"
	case ReadOp, RecordContested:
		return "a read of its record"
	}
	return ""
}

// A Stage is a part of a job, and shows where its time went. The first ones are the steps in
// docs/architecture.md.
type Stage string

// Stage returns the job's present stage.
func (j *Job) Stage() Stage { return steps[j.phase].stage }

// Nonce returns the op's nonce; empty if it has none yet. Until the op is claimed, it is unverified.
func (j *Job) Nonce() op.Nonce {
	if j.op.Nonce == "" && j.run.unverified != nil {
		return j.run.unverified.Nonce()
	}
	return j.op.Nonce
}

// MayBeAnnounced reports whether the attempt's announcement is on record, or may get there: the job repeats an append whose outcome is
// unknown without another check.
func (j *Job) MayBeAnnounced() bool { return j.op.State != op.StateStarted || j.phase == phaseAnnounce }
