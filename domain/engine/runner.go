package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/engine/internal/targetlock"
	"github.com/writ-pve/writ/domain/engine/internal/turns"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A liveJob is a job that this process is running.
type liveJob struct {
	job      *job.Job
	recovery *recoveryJob // nil unless the job is a recovery

	accepted   chan struct{} // closed when the claim is on record
	acceptance job.Answer    // set before accepted is closed
	done       chan struct{} // closed when the job is over
	answer     job.Answer    // set before done is closed

	queued     bool             // has a place in the queue of claimed ops
	target     *targetlock.Lock // or a place in the queue for it
	turn       *turns.Turn      // the last one that the job has had, or nil
	heldOp     op.Nonce         // see recovery.hold
	unanswered bool             // the host didn't answer the last question
	launchErr  error            // of the request, if this job has tried to send it
	losses     journal.Losses   // a job that loses its claim reads the op, and may claim it again

	voided     context.Context //nolint:containedctx // ends when this instance has voided the op
	noteVoided context.CancelFunc

	doubt   job.Doubt // what the job's commands have shown
	heardAt time.Time // when the job last had no unanswered question
	silent  bool      // see silentAfter

	look        *host.Look // see withLook
	secondLooks int        // how many have begun

	trace Trace     // nil unless the job is traced
	stage job.Stage // of the trace
}

func newLiveJob(j *job.Job) *liveJob {
	l := &liveJob{job: j, accepted: make(chan struct{}), done: make(chan struct{})}
	l.voided, l.noteVoided = context.WithCancel(context.Background()) //nolint:forbidigo // only a void may end it
	return l
}

// run carries out a job's commands until it is over, or the engine is killed. Then the op stays in flight on
// record.
//
//nolint:contextcheck // from the claim on, the job is independent of the caller
func (e *Engine) run(caller context.Context, l *liveJob) {
	defer e.endJob(l)
	l.look = host.HandedOn(caller)

	e.beginTrace(caller, l)
	defer l.endTrace()

	asking, cancel := context.WithCancel(caller)
	defer cancel()
	// Before the claim, the job can be dropped at any time, and must not delay Stop.
	defer context.AfterFunc(e.stopping, cancel)()

	cmd := l.job.Begin(e.detector.Now())
	for {
		if f, ok := cmd.(job.Finish); ok {
			l.answer = f.Answer
			if l.recovery != nil {
				e.recovery.probeForAdvice(l)
			}
			e.logEnd(l)
			if l.job.Committed() {
				e.applyLateNo(e.running, l.job.Op())
			}
			return
		}

		ctx := e.contextFor(l, cmd)
		if !l.job.Committed() {
			ctx = asking
		} else if l.heldOp == "" {
			// Before the claim can be on record, so that recovery never takes up a live op.
			l.heldOp = l.job.Op().Nonce
			e.recovery.hold(l.heldOp)
		}

		l.unanswered = e.recovery.noteProgress(l.job, cmd, l.unanswered)
		l.traceStage()

		res, killed := e.carryOutOrLetGo(l.traceContext(ctx), l, cmd)
		if killed {
			l.answer = killedAnswer(l.job)
			return
		}

		now := e.detector.Now()
		l.doubt.Note(res)
		cmd = l.job.Step(now, res)
		if l.job.Claimed() {
			e.accept(l)
			e.watchHost(l, cmd, now)
		}
	}
}

// carryOutOrLetGo is carryOut, but lets people preempt a run while the host is silent. Such a run only pauses and repeats its
// question, so canceling that loses nothing.
//
//nolint:contextcheck // the preemption has its own context
func (e *Engine) carryOutOrLetGo(ctx context.Context, l *liveJob, cmd job.Command) (res job.Result, killed bool) {
	if l.recovery != nil || !l.silent {
		return e.carryOut(ctx, l, cmd)
	}

	run := &recoveryJob{Job: l.job}
	defer e.recovery.makePreemptible(run, l.heldOp)()

	res, killed = e.carryOut(l.traceContext(run.preempted), l, cmd)
	if _, paused := res.(job.Paused); paused && run.preempted.Err() != nil {
		res = job.Paused{Preempted: l.job.NotResponding()}
	}
	return res, killed
}

// contextFor returns the context for a command. A recovery's questions can be repeated, so they are canceled
// if the service stops or people want to settle the op.
func (e *Engine) contextFor(l *liveJob, cmd job.Command) context.Context {
	if l.recovery != nil {
		switch cmd.(type) {
		case job.AskTask, job.ProbeHost, job.FindTasks, job.TakeTask, job.RaiseFence, job.LiftFence:
			return l.recovery.preempted
		case job.ReadOp:
			if l.job.Preemptible() {
				return l.recovery.preempted
			}
		}
	}
	return e.running
}

// killedAnswer returns the answer for a job that was killed.
func killedAnswer(j *job.Job) job.Answer {
	o := j.Op()
	a := job.AnswerFor(&o)
	a.Detail += "; the service stopped while it was under way"
	if !j.Claimed() {
		a.Outcome = job.Unavailable
		a.Uncertain = true
		a.Detail = "the service stopped before the claim was certain; " + j.WhatNext()
	}
	return a
}

// accept tells the caller and Wait about the claim.
func (e *Engine) accept(l *liveJob) {
	select {
	case <-l.accepted:
		return
	default:
	}

	o := l.job.Op()
	l.acceptance = job.AnswerFor(&o)

	e.mu.Lock()
	// Two jobs can have the same op: a job of an earlier term and a recovery, or a recovery and a new
	// attempt. Wait follows the later attempt, or else the first job.
	if now := e.live[o.Nonce]; now == nil || now.acceptance.Attempt < o.Attempt {
		e.live[o.Nonce] = l
	}
	e.mu.Unlock()

	if l.recovery == nil {
		// The claim shows that the attempt before has ended without effect, so it no longer blocks the target.
		e.recovery.unpark(&op.Op{Nonce: o.Nonce, Attempt: o.Attempt - 1})
	}

	close(l.accepted)
}

// endJob releases everything that a job held, and wakes the waiters.
func (e *Engine) endJob(l *liveJob) {
	o := l.job.Op()
	l.turn.End()

	e.mu.Lock()
	if l.queued {
		e.queued--
	}
	if l.recovery != nil {
		e.recovery.noteFence(&o) // before the target is unlocked
	}
	if e.live[o.Nonce] == l {
		delete(e.live, o.Nonce)
		delete(e.wipes, o.Nonce) // it can't launch any more, and a new attempt reads the keeps again
		if l.answer.Outcome == job.Indeterminate && o.Started != nil {
			// Under the lock, so that Wait finds the op live or parked, and before the target is unlocked.
			e.recovery.park(&o, l.answer, l.doubt, l.job.MayStillAct(), l.job.Alarm())
			e.recovery.noteLaunchError(&o, l.launchErr)
		}
	}
	e.mu.Unlock()

	if l.job.Claimed() && !o.State.InFlight() {
		e.recovery.unpark(&o)
	}
	if c := l.job.Contested(); c != nil {
		// Until the service restarts, as no job follows that task.
		why := fmt.Sprintf("op %s on it is contested: a task of the host for it may be at work. Look at %s, then start the service again",
			c.OpID, c.UPID)
		e.targets.Block(l.job.Intent().Target.Key(), targetlock.Blocker{ID: c.UPID, Why: why, Harmless: isHarmless(l.job.Intent())})
	}

	if l.target != nil {
		e.targets.Unlock(l.target)
	}
	if l.heldOp != "" {
		e.recovery.release(l.heldOp)
	}

	close(l.done)
}

// destroysGuest reports whether a job of this process may be destroying a guest.
func (e *Engine) destroysGuest() bool {
	e.mu.Lock()
	defer e.mu.Unlock()

	for _, l := range e.live {
		if l.job.Intent().About().Takes == class.TakesGuest {
			return true
		}
	}
	return false
}
