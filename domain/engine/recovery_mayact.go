package engine

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// mayStillAct raises a fence if needed, and returns why the attempt may still take effect; empty if it provably can't.
// awaitListing allows the host time to list a new task. active means that the attempt's task is running.
func (r *recovery) mayStillAct(ctx context.Context, h op.Header, o *op.Op, awaitListing bool) (why op.Obstacle, active bool, raised job.Fenced) {
	if o.State == op.StateTaskRunning && o.Running.UPID != "" {
		t, why, active := r.checkTaskEnded(ctx, o.Running.UPID)
		if why.Exists() {
			return why, active, raised
		}
		return r.childMayAct(ctx, o, t), false, raised
	}

	f := r.fenceBeforeSettling(ctx, h, o)
	why, active = r.mayActDespiteFence(ctx, o, f, awaitListing)
	return why, active, f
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

// mayActDespiteFence is mayStillAct for an attempt behind a fence.
func (r *recovery) mayActDespiteFence(ctx context.Context, o *op.Op, f job.Fenced, awaitListing bool) (why op.Obstacle, active bool) {
	s := r.findTasks(ctx, job.FindTasks{Announced: o.Launching})

	// A task can run for some seconds before it is listed.
	pause := r.cfg.Timing.HostRetry
	awaitListing = awaitListing && f.Err == nil && f.Fence.Confirmed
	for try := 1; awaitListing && try < r.cfg.Timing.FindTries; try++ {
		if s.Err != nil || len(s.Search.UPIDs) > 0 {
			break
		}
		if err := r.cfg.Clock.Wait(ctx, pause); err != nil {
			return op.Because("the host had no time to list a task: " + journal.FitText(err.Error())), false
		}
		pause = min(2*pause, r.cfg.Timing.HostRetryMax)
		s = r.findTasks(ctx, job.FindTasks{Announced: o.Launching})
	}

	if s.Err == nil && s.Search.Exact {
		for _, upid := range s.Search.UPIDs {
			if _, why, active := r.checkTaskEnded(ctx, upid); active {
				return why, true
			}
		}
	}

	switch {
	case f.Err != nil:
		return op.Because("the fence could not be raised: " + journal.FitText(f.Err.Error())), false
	case !f.Fence.Confirmed:
		return op.Because(strings.Join(journal.FitLines(f.Fence.Reasons), "; ")), false
	case s.Err != nil:
		return op.Because("the host could not be asked for its tasks: " + journal.FitText(s.Err.Error())), false
	case len(s.Search.UPIDs) > 0:
		return op.Because("the host has a task that may belong to this attempt: " + strings.Join(journal.FitLines(s.Search.UPIDs), ", ")), false
	case !s.Search.Complete:
		// Even if the target is untouched: a forgotten task's worker may have been killed, and its child
		// still be at work.
		reasons := strings.Join(journal.FitLines(s.Search.Reasons), "; ")
		return op.Because("the host's history of tasks does not reach far enough to say that none ran: " + reasons), false
	}
	return r.whyFenceFailed(ctx, o, f.Fence), false
}

// whyFenceFailed returns why a confirmed fence no longer holds; empty if it does. The protection goes with the
// guest, and a request that the host had accepted would act on the next guest with that number.
func (r *recovery) whyFenceFailed(ctx context.Context, o *op.Op, f host.Fence) op.Obstacle {
	p := r.probe(ctx, job.ProbeHost{Announced: job.AsFenced(o.Launching, &f)})
	switch {
	case p.Err != nil:
		return op.Because("the target could not be read since it was fenced: " + journal.FitText(p.Err.Error()))
	case p.Finding.Evidence.Effect == op.EffectDone:
		reasons := strings.Join(journal.FitLines(p.Finding.Evidence.Reasons), "; ")
		return op.Because("the target was removed outside writ after it was fenced: " + reasons)
	}
	return op.Obstacle{}
}

// checkTaskEnded returns a task, and why it isn't known to have ended.
func (r *recovery) checkTaskEnded(ctx context.Context, upid string) (t host.Task, why op.Obstacle, active bool) {
	t, err := r.cfg.Host.Task(ctx, upid)
	switch {
	case err != nil:
		return t, op.Because("the host could not be asked about its task: " + journal.FitText(err.Error())), false
	case t.Phase == host.TaskActive:
		return t, op.Because("its task is running: " + journal.FitText(upid)), true
	case t.Phase != host.TaskEnded:
		return t, op.Because("the host can't confirm that its task has ended"), false
	}
	return t, op.Obstacle{}, false
}

// childMayAct returns what an ended task may have left running.
func (r *recovery) childMayAct(ctx context.Context, o *op.Op, t host.Task) op.Obstacle {
	p := r.probe(ctx, job.ProbeHost{Announced: o.Launching, ExitStatus: journal.FitText(t.ExitStatus), Log: journal.FitLines(t.Log)})
	switch {
	case p.Err != nil:
		return op.Because("the target could not be read: " + journal.FitText(p.Err.Error()))
	case p.Finding.MayStillAct:
		return op.Because(strings.Join(journal.FitLines(p.Finding.Evidence.Reasons), "; "))
	}
	return op.Obstacle{}
}
