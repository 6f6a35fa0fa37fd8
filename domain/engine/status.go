package engine

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/op"
)

// LeadershipStatus says whether an instance claims, launches and recovers.
type LeadershipStatus struct {
	Leads     bool
	Epoch     uint64
	Suspended error  // why launching is stopped, if it is
	Leader    string // the other instance that leads, if one is known
	ReadError error  // why a standby can't find out who leads, if it can't
}

// DescribeLeader names the leader in a standby's refusal.
func (s LeadershipStatus) DescribeLeader() string { return leader.DescribeLeader(s.Leader) }

// IsHalted reports whether launching is stopped until people act.
func (s LeadershipStatus) IsHalted() bool {
	_, passes := errors.AsType[*leader.TemporaryError](s.Suspended)
	return s.Suspended != nil && !passes
}

// Leadership returns whether this instance leads.
func (e *Engine) Leadership() LeadershipStatus {
	epoch := e.elector.Epoch()
	return LeadershipStatus{
		Leads: epoch > 0, Epoch: epoch, Suspended: e.Suspended(), Leader: e.elector.Leader(), ReadError: e.elector.ReadError(),
	}
}

// AwaitLeadership waits until this instance leads. It fails if another one does, launching is suspended, or
// ctx ends.
func (e *Engine) AwaitLeadership(ctx context.Context) error {
	if _, why := e.elector.AwaitTermOrObstacle(ctx); why.Exists() {
		return why.Err()
	}
	return nil
}

// Ready is closed when recovery has taken up all ops that were in flight when this instance's term began.
// From then on, ops are launched. On a standby, it belongs to the next term.
func (e *Engine) Ready() <-chan struct{} { return e.elector.Ready() }

// Suspended returns the gravest reason why launching is stopped, or nil.
func (e *Engine) Suspended() error { return e.suspension.Suspended() }

// LeadsNewestCopy reports whether this instance leads, and neither its mark nor the host shows a newer copy of the ledger.
func (e *Engine) LeadsNewestCopy() bool {
	return e.elector.ReadyTerm() != nil && !e.suspension.MayBeOldCopy()
}

// CheckClock compares the clock with the host's now, and then returns why launching is suspended, or nil.
func (e *Engine) CheckClock(ctx context.Context) error {
	if err := e.detector.CheckClock(ctx); err != nil {
		return err
	}
	return e.Suspended()
}

// AcceptClock is [leader.Detector.AcceptClock]. Call it before Stop.
func (e *Engine) AcceptClock(ctx context.Context) { e.detector.AcceptClock(ctx) }

// MaxClockSkew returns how far apart the clocks of two leaders can be. Each may differ from the host's by the tolerated skew.
func (e *Engine) MaxClockSkew() time.Duration { return 2 * e.cfg.RollbackDetection.WithDefaults().Skew }

// MarkUnsaved returns why the ledger's high-water mark can't be saved, or nil. Ops go on, because the host's
// credentials reveal an old copy of the ledger, too.
func (e *Engine) MarkUnsaved() error { return e.detector.Unsaved() }

// Unresolved returns the ops that jobs of this process had to leave in flight, the oldest first.
func (e *Engine) Unresolved() []job.Answer { return e.recovery.unresolved() }

// Waiting tells people what ops wait for. See recovery.waiting.
func (e *Engine) Waiting() map[op.Nonce]string { return e.recovery.waiting() }

// logEnd logs the end of a job.
func (e *Engine) logEnd(l *liveJob) {
	a := l.answer
	if l.job.LiftsFence() {
		o := l.job.Op()
		switch r := o.Released; {
		case r == nil:
		case r.Lifted:
			e.cfg.Log.Info("a fence is over: its op may be attempted again", "op_id", a.OpID, "nonce", a.Nonce.Short(), "reason", r.Reason)
		default:
			e.cfg.Log.Warn("a fence is over, and the guest's protection is left to people",
				"op_id", a.OpID, "nonce", a.Nonce.Short(), "reason", r.Reason)
		}
		return
	}

	level := slog.LevelInfo
	if a.Outcome == job.Indeterminate || a.Outcome == job.Corrupt {
		level = slog.LevelError
	}

	if l.recovery != nil {
		e.recovery.logEnd(l, level)
		return
	}
	e.cfg.Log.Log(e.running, level, "submission answered",
		"outcome", a.Outcome.String(), "reason", string(a.Reason), "op_id", a.OpID, "nonce", a.Nonce.Short(),
		"attempt", a.Attempt, "upid", a.UPID, "detail", a.Detail)
}

func (r *recovery) logEnd(l *liveJob, level slog.Level) {
	result := "ended an op"
	if l.job.Op().State.InFlight() {
		result = "left an op in flight"
	}

	a := l.answer
	r.cfg.Log.Log(r.engine.running, level, "recovery "+result,
		"outcome", a.Outcome.String(), "op_id", a.OpID, "nonce", a.Nonce.Short(), "attempt", a.Attempt, "upid", a.UPID, "detail", a.Detail)
}

// logFound logs the state in which recovery has found an op at the start of a term.
func (r *recovery) logFound(j *job.Job) {
	o := j.Op()
	r.cfg.Log.Info("recovery found an unfinished op", "op_id", o.OpID, "nonce", o.Nonce.Short(), "attempt", o.Attempt,
		"class", string(o.Started.Class), "target", o.Started.Target.String(), "found", o.State.String())
}
