package engine

import (
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/op"
)

// Every job holds its op from before the claim until the job ends, so that recovery never takes up a live op.
//
// People who settle an op preempt its recovery, which lets go of the op between two questions. Otherwise a
// host that doesn't answer could keep them from settling it. They preempt a run only while the host is silent.

// Timeout and polling interval while a resolution waits for the recovery of its op.
const (
	preemptTimeout = 10 * time.Second
	preemptPoll    = 20 * time.Millisecond
)

// A recoveryJob recovers one op.
type recoveryJob struct {
	*job.Job
	// onQueued is called once the job is in the queue for its target.
	onQueued func()

	preempted context.Context //nolint:containedctx // ends when people want to settle the op, or the engine stops
	preempt   func()
}

// hold keeps recovery from taking up an op, until release.
func (r *recovery) hold(n op.Nonce) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.holds[n]++
}

// release ends a hold.
func (r *recovery) release(n op.Nonce) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.holds[n]--
	if r.holds[n] <= 0 {
		delete(r.holds, n)
		delete(r.progress, n)
		delete(r.unchecked, n)
	}
}

// holdIfDue holds an op for its recovery, if it is due. On the first scan of a term, all ops are.
func (r *recovery) holdIfDue(n op.Nonce, first bool) bool {
	now := r.cfg.Clock.Now()
	r.mu.Lock()
	defer r.mu.Unlock()

	parked, isParked := r.parked[n]
	parkedBacksOff := isParked && now.Before(parked.retryAt)
	backsOff := parkedBacksOff || now.Before(r.fences[n].retryAt)
	busy := r.holds[n] > 0 || r.preempting[n] > 0
	if !first && (busy || backsOff) {
		return false
	}

	// Before the op is read, so that people can't settle it between the reading and the first append.
	r.holds[n]++
	if r.holds[n] == 1 {
		r.progress[n] = "a read of its record"
		if first {
			r.unchecked[n] = true
		}
	}
	return true
}

// isHeldByRun reports whether an op that recovery holds and has read was claimed in the meantime by a job of this process. A job
// holds its op before it claims it, so if the claim is visible, the hold is, too.
//
// Before the term is ready, no job can be past its claim. A job that holds an op in a later state has lost its own claim.
func (r *recovery) isHeldByRun(t *leader.Term, o *op.Op) bool {
	ready := t.IsReady()
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.holds[o.Nonce] > 1 && (ready || o.State == op.StateStarted) {
		delete(r.progress, o.Nonce) // recovery isn't working on it
		return true
	}
	return false
}

// holdExclusively holds an op once no job of this process does. It returns false if one doesn't let go in
// time.
func (r *recovery) holdExclusively(ctx context.Context, n op.Nonce) bool {
	r.beginPreempt(n)
	defer r.endPreempt(n)

	for waited := time.Duration(0); ; waited += preemptPoll {
		r.mu.Lock()
		free := r.holds[n] == 0
		if free {
			r.holds[n]++
		}
		r.mu.Unlock()

		if free || waited >= preemptTimeout || r.cfg.Clock.Wait(ctx, preemptPoll) != nil {
			return free
		}
	}
}

func (r *recovery) beginPreempt(n op.Nonce) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.preempting[n]++
	for _, j := range r.preemptible[n] {
		j.preempt()
	}
}

func (r *recovery) endPreempt(n op.Nonce) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.preempting[n]--
	if r.preempting[n] <= 0 {
		delete(r.preempting, n)
	}
}

// makePreemptible lets people preempt a recovery until over is called.
func (r *recovery) makePreemptible(j *recoveryJob, n op.Nonce) (over func()) {
	r.mu.Lock()
	defer r.mu.Unlock()

	j.preempted, j.preempt = context.WithCancel(r.engine.stopping)
	r.preemptible[n] = append(r.preemptible[n], j)
	if r.preempting[n] > 0 {
		j.preempt()
	}

	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()

		j.preempt()
		r.preemptible[n] = slices.DeleteFunc(r.preemptible[n], func(o *recoveryJob) bool { return o == j })
		if len(r.preemptible[n]) == 0 {
			delete(r.preemptible, n)
		}
	}
}
