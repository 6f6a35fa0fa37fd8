package engine

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// lookTimeout limits the look before people settle an op, so that a host that hangs leaves time to record their answer.
const lookTimeout = 90 * time.Second

// A freshLook reads the host right before people settle an op. It finds the same causes as a recovery, but records no outcome.
type freshLook struct {
	*recovery

	op     *op.Op
	doubt  job.Doubt
	raised job.Fenced
}

// lookAgain raises a fence if the op has no task, and finds out why the op is in doubt. Recording the fence's plan updates o.
func (r *recovery) lookAgain(ctx context.Context, t *leader.Term, h op.Header, o *op.Op, answer op.Effect) (job.Doubt, job.Fenced) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()

	l := &freshLook{recovery: r, op: o}
	if o.State == op.StateTaskRunning && o.Running.UPID != "" {
		l.conclude(l.atTask(ctx, o.Running.UPID))
		return l.doubt, l.raised
	}

	if t.IsReady() {
		l.raised = r.fenceBeforeSettling(ctx, h, o)
	} else {
		// This may be an old copy of the ledger, which must not write to the host. It may also lack a later attempt that took
		// effect. Without a fence, people can spend the nonce, but never free it.
		l.raised.Err = errors.New("the host hasn't confirmed that this ledger is the newest copy")
	}

	l.conclude(l.behindFence(ctx, answer == op.EffectNone))
	return l.doubt, l.raised
}

func (l *freshLook) conclude(cause job.Cause, detail string) {
	l.doubt.Cause = cause
	l.doubt.Detail = detail
}

// fenceBeforeSettling raises a fence before people settle an op. As in a recovery, the plan is recorded first,
// which updates o.
func (r *recovery) fenceBeforeSettling(ctx context.Context, h op.Header, o *op.Op) job.Fenced {
	for range job.MaxFencePlans {
		f := r.raiseFenceOnHost(ctx, job.RaiseFence{Announced: o.Launching, Recorded: o.Fenced})
		if _, planned := f.Fence.Protection.Planned(); !planned || f.Err != nil {
			f.RestsOn = r.protectedBy(*o, f.Fence)
			return f
		}

		rec, after, err := o.Propose(job.UnrecordedFence(h, o, f))
		if err != nil {
			return job.Fenced{Err: err}
		}
		if done := journal.AppendRecord(ctx, r.cfg.Store, o.Nonce.Stream(), rec); done.Outcome != journal.AppendOK {
			return job.Fenced{Err: fmt.Errorf("what it changes can't be put on record: %w", done.Err)}
		}
		*o = after
	}
	return job.Fenced{Err: errors.New("the guest's configuration changes all the time")}
}

// atTask looks at a task of the attempt and, unless that is running, at the target.
func (l *freshLook) atTask(ctx context.Context, upid string) (job.Cause, string) {
	t, err := l.cfg.Host.Task(ctx, upid)
	l.doubt.Note(job.TaskAsked{Task: t, Err: err})
	switch {
	case err != nil:
		return job.CauseUnreachable, "the host could not be asked about its task: " + journal.FitText(err.Error())
	case t.Phase == host.TaskActive:
		return job.CauseRunning, "its task is running: " + journal.FitText(upid)
	}

	probe := job.ProbeHost{Announced: l.op.Launching}
	said := "the host can't confirm that its task has ended"
	if t.Phase == host.TaskEnded {
		probe.ExitStatus = journal.FitText(t.ExitStatus)
		probe.Log = journal.FitLines(t.Log)
		said = fmt.Sprintf("the task ended with %q", probe.ExitStatus)
	}

	p := l.probe(ctx, probe)
	l.doubt.Note(p)
	if p.Err != nil {
		return job.CauseUnreachable, said + ", and the target could not be read: " + journal.FitText(p.Err.Error())
	}
	return job.CauseAfterTask(t.Phase != host.TaskEnded, p.Finding), said
}

// behindFence looks at an attempt that has no task on record. awaitListing allows the host time to list a new task.
func (l *freshLook) behindFence(ctx context.Context, awaitListing bool) (job.Cause, string) {
	f := l.raised
	s := l.search(ctx, awaitListing && f.Err == nil && f.Fence.Confirmed)
	if s.Err != nil {
		return job.CauseUnreachable, "the host could not be asked for its tasks: " + journal.FitText(s.Err.Error())
	}

	found := "the host has a task that may belong to this attempt: " + strings.Join(journal.FitLines(s.Search.UPIDs), ", ")
	if s.Search.Exact && len(s.Search.UPIDs) > 0 {
		for _, upid := range s.Search.UPIDs {
			if cause, detail := l.atTask(ctx, upid); cause == job.CauseRunning {
				return cause, detail
			}
		}
		return job.CauseSearching, found // recovery has yet to adopt it
	}

	p := l.probe(ctx, job.ProbeHost{Announced: job.AsFenced(l.op.Launching, &f.Fence)})
	l.doubt.Note(p)

	switch {
	case len(s.Search.UPIDs) > 0:
		return job.CauseWhichTask, found
	case f.Err != nil:
		return job.CauseUnreachable, "a late call could not be blocked: " + journal.FitText(f.Err.Error())
	case p.Err != nil:
		return job.CauseUnreachable, "the target could not be read: " + journal.FitText(p.Err.Error())
	case !f.Fence.Confirmed:
		return job.CauseLateCall, joinReasons(f.Fence.Reasons)
	case !s.Search.Complete:
		// Even if the target is untouched: a forgotten task's worker may have been killed, and its child still be at work.
		return job.CauseNoHistory, "the host's history of tasks does not reach far enough to say that none ran: " + joinReasons(s.Search.Reasons)
	case p.Finding.Evidence.Effect == op.EffectDone:
		// The protection goes with the guest, and a call that the host had accepted would act on the next guest with that number.
		return job.CauseLateCall, "the target was removed outside writ after a late call was blocked: " + joinReasons(p.Finding.Evidence.Reasons)
	}
	return job.CauseUnclear, "a late call is blocked, no task was found"
}

// search looks for the attempt's tasks. A task can run for some seconds before it is listed.
func (l *freshLook) search(ctx context.Context, awaitListing bool) job.TasksFound {
	pause := l.cfg.Timing.HostRetry
	for try := 1; ; try++ {
		s := l.findTasks(ctx, job.FindTasks{Announced: l.op.Launching})
		if !awaitListing || try >= l.cfg.Timing.FindTries || s.Err != nil || len(s.Search.UPIDs) > 0 {
			return s
		}

		if err := l.cfg.Clock.Wait(ctx, pause); err != nil {
			return job.TasksFound{Err: fmt.Errorf("the host had no time to list a task: %w", err)}
		}
		pause = min(2*pause, l.cfg.Timing.HostRetryMax)
	}
}

func joinReasons(reasons []string) string { return strings.Join(journal.FitLines(reasons), "; ") }
