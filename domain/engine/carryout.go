package engine

import (
	"context"
	"errors"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// carryOut carries out a command and returns its result. killed means that the engine was killed meanwhile.
//
//nolint:contextcheck // waiting for a target is bounded by the term, not by the caller
func (e *Engine) carryOut(ctx context.Context, l *liveJob, cmd job.Command) (res job.Result, killed bool) {
	done := e.yieldTurnDuring(l, cmd)
	defer done()

	// Waiting is separate from work, which needs a much larger stack. After a crash, thousands of jobs can
	// wait for hours.
	switch c := cmd.(type) {
	case job.LockTarget:
		return e.lockTarget(l, c), false
	case job.TakeTurn:
		return e.takeTurn(l, c), false
	case job.Pause:
		return e.pause(ctx, l, c)
	}
	return e.perform(ctx, l, cmd), false
}

//nolint:contextcheck // appends and launches don't end with the caller
func (e *Engine) perform(ctx context.Context, l *liveJob, cmd job.Command) job.Result {
	switch c := cmd.(type) {
	case job.ReadOp:
		defer e.recovery.limitRereads(l.recovery)()
		o, err := journal.LoadOp(ctx, e.cfg.Store, e.cfg.Store.LedgerID(), c.Nonce)
		return job.OpRead{Op: o, Err: err}

	case job.ReadLateNoes:
		noes, err := journal.LoadLateNoes(ctx, e.cfg.Store, c.Nonce)
		return job.LateNoesRead{Noes: noes, Err: err}

	case job.ReadPolicy:
		if l.job.Claimed() && !c.Last {
			l.beginSecondLook()
		}
		return e.readPolicy(ctx)

	case job.ReadStanding:
		return e.readStanding(ctx, c)

	case job.ReadGuestRecord:
		ctx, _ = e.withLook(ctx, l)
		return e.readGuestRecord(ctx, c)

	case job.ReadNewWaits:
		return e.readNewWaits(ctx, c)

	case job.ReadFacts:
		ctx, _ = e.withLook(ctx, l)
		f, err := e.cfg.Host.Facts(ctx, c.Target)
		return job.FactsRead{Facts: f, Err: err}

	case job.FindBackup:
		found, err := e.guests.FindBackup(ctx, c.Query)
		return job.BackupFound{Backup: found.Seen, Err: err}

	case job.RecordRefusal:
		return job.RefusalRecorded{Err: e.recordRefusal(c.Refused)}

	case job.Reserve:
		return e.admit(ctx, l)

	case job.Append:
		return e.append(l, c)

	case job.Observe:
		if isLastLook := c.Attempt.Survey != nil; isLastLook {
			return e.observe(e.withLastLook(ctx, l), c)
		}

		ctx, age := e.withLook(ctx, l)
		res := e.observe(ctx, c)
		res.LookAge = age
		return res

	case job.Launch:
		done := e.launch(l, c)
		l.launchErr = done.Err
		if !done.LedgerSilent { // otherwise the job may try again
			l.turn.End()
			l.target.LeaveGroup() // a restore's task can take hours
		}
		return done

	case job.AskTask:
		defer e.recovery.limitHostQuestions(l.recovery)()
		t, err := e.cfg.Host.Task(ctx, c.UPID)
		if c.Class == op.GuestShutdown && l.target != nil {
			e.targets.Yield(l.target)
		}

		res := job.TaskAsked{Task: t, Err: err}
		if x := e.cfg.Executors[c.Class]; x != nil && err == nil {
			res.PrecedesEffect = x.PrecedesEffect(t.ExitStatus)
		}
		return res

	case job.ProbeHost:
		defer e.recovery.limitHostQuestions(l.recovery)()
		return e.recovery.probe(ctx, c)

	case job.FindTasks:
		defer e.recovery.limitHostQuestions(l.recovery)()
		return e.recovery.findTasks(ctx, c)

	case job.TakeTask:
		return e.recovery.takeTask(ctx, c)

	case job.RaiseFence:
		defer e.recovery.limitHostQuestions(l.recovery)()
		return e.recovery.raiseFence(ctx, l.job.Op(), c)

	case job.LiftFence:
		defer e.recovery.limitHostQuestions(l.recovery)()
		return e.recovery.liftFence(ctx, l.recovery, c)

	case job.RecordContested:
		return job.RefusalRecorded{Err: e.RecordContested(c.Contested)}
	}
	panic("engine: internal error: unknown command")
}

// pause waits. A recovery's pause ends early if the service stops or people want to settle the op.
func (e *Engine) pause(ctx context.Context, l *liveJob, c job.Pause) (job.Result, bool) {
	preemptible := l.recovery != nil && l.job.Preemptible()
	if preemptible {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(l.recovery.preempted, cancel)() //nolint:contextcheck // beside the caller's
	}

	if e.cfg.Clock.Wait(ctx, c.For) != nil && e.running.Err() != nil {
		return nil, true
	}

	switch {
	case preemptible && e.stopping.Err() != nil:
		return job.Paused{Preempted: "the service is stopping"}, false
	case preemptible && l.recovery.preempted.Err() != nil:
		return job.Paused{Preempted: "a person is settling it"}, false
	}
	return job.Paused{}, false
}

func (e *Engine) readPolicy(ctx context.Context) job.PolicyRead {
	// An instance that is about to lead enforces its policy first.
	if _, why := e.elector.AwaitTermOrObstacle(ctx); why.Exists() {
		return job.PolicyRead{Err: why.Err()}
	}

	p, err := e.cfg.Policies.Current(ctx)
	return job.PolicyRead{Policy: p, Err: err}
}

func (e *Engine) readStanding(ctx context.Context, c job.ReadStanding) job.StandingRead {
	r, err := e.standingOrders.Record(ctx, c.Order)
	return job.StandingRead{Record: r, Err: err}
}

// append makes one attempt at an append. It doesn't end with the caller, as its outcome must become known.
func (e *Engine) append(l *liveJob, c job.Append) job.AppendDone {
	o := l.job.Op()
	if err := e.carryKeep(l.traceContext(e.running), &o, c.Record); err != nil {
		return job.AppendDone{Outcome: journal.AppendUnknown, Err: err} // so the job repeats both
	}

	ctx, cancel := context.WithTimeout(l.traceContext(e.running), e.cfg.AppendTimeout)
	defer cancel()

	if c.Volumes != nil {
		// If the process dies after this, nothing was sent. Recovery ends the op with effect none, and the
		// next attempt has a stream of its own. Repeating the append is safe because it has the same bytes,
		// place and id.
		if done := e.recordVolumes(ctx, c.Volumes); done.Outcome != journal.AppendOK {
			return job.AppendDone(done)
		}
	}

	done := journal.AppendRecord(ctx, e.cfg.Store, c.Nonce.Stream(), c.Record)
	if done.Outcome == journal.AppendLost {
		_ = l.losses.Note(e.running, c.Record.Revision, e.cfg.Clock.Wait) // the append is lost, even if the pause ends early
	}
	return job.AppendDone(done)
}

// recordVolumes appends the only event of an attempt's stream of volumes.
func (e *Engine) recordVolumes(ctx context.Context, seen *op.VolumesSeen) journal.Appended {
	stream := op.VolumesStream(seen.OpID)
	data, err := op.Marshal(seen)
	if err != nil {
		return journal.Appended{Outcome: journal.AppendRefused, Err: err}
	}

	rec, _, err := op.Tail{}.Seal(string(e.cfg.Store.LedgerID()), stream, string(seen.Nonce), op.TypeVolumesSeen, data)
	if err != nil {
		return journal.Appended{Outcome: journal.AppendRefused, Err: err}
	}

	return journal.AppendRecord(ctx, e.cfg.Store, stream, rec)
}

func (e *Engine) observe(ctx context.Context, c job.Observe) job.HostObserved {
	x := e.cfg.Executors[c.Attempt.Intent.Class]
	if x == nil {
		e.cfg.Log.Warn("no executor for the class of an op that was claimed", "class", string(c.Attempt.Intent.Class))
		return job.HostObserved{NoExecutor: true}
	}

	seen, err := x.Observe(host.ShareSurveys(ctx, c.Since), c.Attempt)

	var req op.Request
	var credential string
	if err == nil && seen.Found {
		req, credential, err = x.Request(c.Attempt, seen)
	}

	if errors.Is(err, host.ErrNoExecutor) {
		e.cfg.Log.Warn("no executor for the target of an op that was claimed", "class", string(c.Attempt.Intent.Class), "err", err)
		return job.HostObserved{NoExecutor: true, Err: err}
	}
	return job.HostObserved{Seen: seen, Request: req, Credential: credential, Err: err}
}
