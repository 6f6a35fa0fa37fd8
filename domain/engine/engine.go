package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/engine/internal/targetlock"
	"github.com/writ-pve/writ/domain/engine/internal/turns"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// An Engine runs ops until it is stopped. Its methods may be called concurrently.
type Engine struct {
	cfg            Config
	pending        Pending
	requests       Requests
	guests         Guests
	standingOrders StandingOrders

	targets    *targetlock.Table
	turns      *turns.Queue
	suspension *leader.Suspension
	detector   *leader.Detector
	elector    *leader.Elector
	recovery   *recovery
	refusals   *refusals

	// stopping ends waiting for targets; running ends everything.
	stopping, running context.Context //nolint:containedctx // the life of the engine, not of a call
	stop, kill        context.CancelFunc
	jobs              sync.WaitGroup

	// mu guards what follows. The recovery's lock may be taken under it, but not the other way round: an op
	// that is left in flight moves from live to parked in one step.
	mu     sync.Mutex
	queued int // jobs with a place in the queue of claimed ops
	live   map[op.Nonce]*liveJob
	closed bool
	// keeping counts the keeps that are being recorded, by VMID.
	keeping map[int]int
	// wipes are the storage wipes that have read the keeps, until their jobs end.
	wipes map[op.Nonce]bool
	// owners has the VMIDs of volumes whose names don't show them, as ops have found them on the host.
	owners map[string]int
}

// New starts an engine. Stop must be called.
//
//nolint:contextcheck // its parts live as long as the engine, not as long as ctx
func New(ctx context.Context, cfg Config, pending Pending, requests Requests, guests Guests, orders StandingOrders) (*Engine, error) {
	cfg, err := cfg.complete()
	if err != nil {
		return nil, err
	}

	e := &Engine{
		pending: pending, requests: requests, guests: guests, standingOrders: orders,
		targets: targetlock.NewTable(cfg.Parallel), suspension: leader.NewSuspension(cfg.Log), live: make(map[op.Nonce]*liveJob),
	}
	e.turns = turns.NewQueue(cfg.Clock.Now)
	e.keeping = make(map[int]int)
	e.owners = make(map[string]int)
	e.wipes = make(map[op.Nonce]bool)
	e.running, e.kill = context.WithCancel(context.WithoutCancel(ctx))
	e.stopping, e.stop = context.WithCancel(e.running)

	e.detector = leader.NewDetector(e.running, leader.DetectorConfig{
		Detection: cfg.RollbackDetection, Store: cfg.Store, Audience: cfg.Identity.Site.Ledger,
		Clock: cfg.Clock, Log: cfg.Log, Suspension: e.suspension, SaveTimeout: cfg.AppendTimeout,
		InDatabase: cfg.Lease > 0, Identity: cfg.Identity,
	})
	// All appends from here on advance the high-water mark.
	cfg.Store = e.detector.Watch(cfg.Store)
	e.cfg = cfg

	e.elector = leader.NewElector(e.stopping, e.running, leader.ElectorConfig{
		Identity: cfg.Identity, Store: cfg.Store, Clock: cfg.Clock, Intervals: cfg.Timing, Log: cfg.Log,
		Suspension: e.suspension, Detector: e.detector,
		Lease: cfg.Lease, AppendTimeout: cfg.AppendTimeout, CheckEvery: cfg.RecoverEvery,
		RaiseFormat: cfg.RaiseFormat, OnLead: cfg.OnLead, GivesWay: cfg.GivesWay,
		BeforeTerm: func() { e.recovery.restartFenceTimes() },
	})
	e.recovery = newRecovery(e)
	e.refusals = newRefusals(cfg.Store, cfg.Identity)

	e.jobs.Go(e.flushRefusals)
	e.jobs.Go(func() {
		if cfg.Elect != nil {
			select {
			case <-cfg.Elect:
			case <-e.stopping.Done():
				return
			}
		}

		e.elector.Run(
			e.recovery.run,
			e.elector.CheckHost,
			e.elector.KeepMark,
			e.recovery.sweepTokens,
			e.recordObstacles,
		)
	})
	return e, nil
}

// RunSignedJob runs a submission in these steps:
//
//  1. dedupe: read the nonce's stream, to see whether the op has run already.
//  2. gate: check the signatures, the role and its scope.
//  3. claim: append OpStarted, which only one caller can do.
//  4. target lock: wait for the other ops on the target.
//  5. second look: read policy and target again, and compare the target with what was signed. Before its last read, the op waits
//     for its turn.
//  6. announce: append OpLaunching, with the exact call.
//  7. launch: send that call, once.
//  8. running: append OpTaskRunning, with the host's task.
//  9. follow: wait for the task's end.
//  10. verify: check the target, and append OpSucceeded or OpFailed.
//
// The table in job/steps.go names the function that decides each step.
//
// RunSignedJob returns InFlight as soon as the claim is on record, or another outcome if this
// submission certainly does nothing. After the claim, the op goes on even if ctx ends, and Wait
// waits for the op's end.
//
// If ctx ends before the outcome of the claim is known, the answer is Unavailable, but the op may run.
func (e *Engine) RunSignedJob(ctx context.Context, sub job.Submission) job.Answer {
	l := newLiveJob(job.New(e.cfg.Identity, e.cfg.Timing, e.cfg.Random, sub))
	l.job.TakesTurns = e.cfg.MakesTokens

	begun := e.beginJob()
	if !begun {
		return job.Answer{Outcome: job.Unavailable, Detail: "the service is stopping; nothing was done, " + sub.WhatNext()}
	}
	go func() {
		defer e.jobs.Done()
		e.run(ctx, l)
	}()

	select {
	case <-l.accepted:
		return l.acceptance
	case <-l.done:
		select {
		case <-l.accepted:
			// The op has already ended. Wait returns its result from the record, as another writer may have
			// ended it.
			return l.acceptance
		default:
			return l.answer
		}
	case <-ctx.Done():
		why := "the request was canceled before the claim was certain; "
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			why = "ledger or host did not answer in time, so the claim is not certain; "
		}
		return job.Answer{Outcome: job.Unavailable, Uncertain: true, Detail: why + sub.WhatNext()}
	}
}

// beginJob makes Stop wait for a job, unless the engine is stopping.
func (e *Engine) beginJob() bool {
	e.mu.Lock()
	defer e.mu.Unlock()

	if e.closed {
		return false
	}

	e.jobs.Add(1)
	return true
}

// watchInterval is how often Wait reads an op that another instance may be running.
const watchInterval = 250 * time.Millisecond

// Wait waits until an attempt ends or ctx does, and returns the op's status. If a job of this process left
// the op in flight, Wait returns Indeterminate at once.
func (e *Engine) Wait(ctx context.Context, n op.Nonce) job.Answer {
	for {
		e.mu.Lock()
		l := e.live[n]
		parked := e.recovery.parkedAnswer(n) // under the same lock, as ops move from live to parked in one step
		e.mu.Unlock()

		if l == nil {
			a := e.finalStatus(ctx, n)
			if a.Outcome == job.InFlight && a.OpID == parked.OpID {
				return parked
			}
			if a.Outcome != job.InFlight || e.running.Err() != nil || e.cfg.Clock.Wait(ctx, watchInterval) != nil {
				return a
			}
			continue
		}

		select {
		case <-l.done:
			ended := l.answer.Outcome != job.Indeterminate && l.answer.Outcome != job.InFlight
			if ended || e.running.Err() != nil {
				return l.answer
			}
			// Read it again: another writer may have ended it.
		case <-ctx.Done():
			return e.finalStatus(ctx, n)
		}
	}
}

// finalStatus returns an op's status even if ctx has ended.
func (e *Engine) finalStatus(ctx context.Context, n op.Nonce) job.Answer {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), e.cfg.AppendTimeout)
	defer cancel()
	return e.Status(ctx, n)
}

// Status returns an op's status on record.
func (e *Engine) Status(ctx context.Context, n op.Nonce) job.Answer {
	o, err := journal.LoadOp(ctx, e.cfg.Store, e.cfg.Store.LedgerID(), n)
	var corrupt *op.CorruptStreamError
	switch {
	case errors.As(err, &corrupt):
		return job.Answer{Outcome: job.Corrupt, Nonce: n, Detail: err.Error()}
	case err != nil:
		return job.Answer{Outcome: job.Unavailable, Nonce: n, Uncertain: true, Detail: "the ledger could not be read: " + journal.Redacted(n, err)}
	}
	return job.AnswerFor(&o)
}

// Stop stops the engine. Nothing new is taken or launched, and ops that weren't sent yet end as interrupted.
// Other jobs have until ctx ends, and then leave their ops in flight. The host's tasks go on in any case.
func (e *Engine) Stop(ctx context.Context) error {
	e.mu.Lock()
	e.closed = true
	e.stop() // before recovery can pass over an op because the engine is closed
	e.mu.Unlock()
	defer e.kill()

	ended := make(chan struct{})
	go func() {
		e.jobs.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-ctx.Done():
		e.kill()
		<-ended
	}

	e.flushCounts()       //nolint:contextcheck // even if ctx has ended
	e.elector.Resign(ctx) // last, so that the successor finds nothing running
	e.elector.SaveLastMark(ctx)
	return nil
}

// Protects returns why writ itself may be protecting a target, and when to try again, in one sentence for
// people; empty if it isn't.
func (e *Engine) Protects(t op.Target) string {
	if why := e.recovery.whyProtected(t.Key()); why.Exists() {
		return why.String()
	}
	if e.targets.Held(t.Key()) {
		return "an operation is at work on the guest: try again when it has ended"
	}
	return ""
}

// WhileIdle calls do while no op has the target of an intent and no fence protects it. Otherwise it returns
// the reason. A fence may rely on protection that others have set, which must stay then.
func (e *Engine) WhileIdle(ctx context.Context, in op.Intent, do func()) error {
	mode := targetlock.InOrder
	if isHarmless(in) {
		mode = targetlock.Harmless
	}
	return e.whileLocked(ctx, in, mode, targetlock.NoOp, do)
}

func (e *Engine) whileLocked(ctx context.Context, in op.Intent, mode targetlock.Mode, p targetlock.Priority, do func()) error {
	t, why := e.elector.AwaitTermOrObstacle(ctx)
	if why.Exists() {
		return why.Err()
	}
	if err := e.awaitReady(ctx, t); err != nil {
		return err
	}

	lock, blocked := e.targets.Lock(ctx, in.Target.Key(), mode, "", p)
	if lock == nil {
		return cmp.Or(blocked, op.Because("an op is at work on the guest")).Err()
	}
	defer e.targets.Unlock(lock)

	if why := e.recovery.whyFenced(in); why.Exists() {
		return why.Err()
	}
	if t.Context().Err() != nil {
		return errors.New("another instance leads by now")
	}

	do()
	return nil
}

// awaitReady waits until the ops of earlier terms hold their targets. At a halted copy, they never do.
func (e *Engine) awaitReady(ctx context.Context, t *leader.Term) error {
	if e.elector.ReadyTerm() == nil && e.suspension.Any(leader.OtherCopy, leader.Usurped) {
		return fmt.Errorf("writ has halted: %w", e.Suspended())
	}

	select {
	case <-t.Ready():
		return nil
	case <-ctx.Done():
		return cmp.Or(e.Suspended(), errors.New("writ is still taking up what was in flight"))
	}
}

// MayAppend reports whether the ledger was compared with its high-water mark, and isn't known to be an old copy. An earlier
// append could hide that events are missing.
func (e *Engine) MayAppend() bool { return e.detector.PassedMark() }
