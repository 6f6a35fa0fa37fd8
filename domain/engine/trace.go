package engine

import (
	"context"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
)

// A Tracer traces jobs. Its methods must be fast, as jobs wait for them.
type Tracer interface {
	// Begin returns the trace of a new job, or nil.
	Begin(ctx context.Context, s TracedOp) Trace
}

// A Trace is the trace of one job. Its methods aren't called concurrently.
type Trace interface {
	// Enter begins a stage and ends the one before.
	Enter(stage job.Stage, s TracedOp)
	// Within returns a context for calls to host and ledger in the present stage.
	Within(ctx context.Context) context.Context
	End(a job.Answer, s TracedOp)
}

// A TracedOp describes a traced job's op. Before the claim, it is what the caller says, unchecked.
type TracedOp struct {
	Nonce    op.Nonce
	OpID     string // empty before the claim
	Attempt  int
	Class    op.Class
	Target   op.Target
	Node     string // where the target is
	Recovery bool
}

func (e *Engine) beginTrace(ctx context.Context, l *liveJob) {
	if e.cfg.Tracer != nil {
		l.trace = e.cfg.Tracer.Begin(ctx, l.traced())
	}
}

// traceStage enters the stage of the job's present command.
func (l *liveJob) traceStage() {
	if l.trace == nil {
		return
	}

	if now := l.job.Stage(); now != l.stage {
		l.stage = now
		l.trace.Enter(now, l.traced())
	}
}

func (l *liveJob) endTrace() {
	if l.trace != nil {
		l.trace.End(l.answer, l.traced())
	}
}

// traceContext returns the context for the job's present command.
func (l *liveJob) traceContext(ctx context.Context) context.Context {
	if l.trace == nil {
		return ctx
	}
	return l.trace.Within(ctx)
}

func (l *liveJob) traced() TracedOp {
	o := l.job.Op()
	in := l.job.Intent()
	s := TracedOp{
		Nonce: l.job.Nonce(), OpID: o.OpID, Attempt: o.Attempt, Class: in.Class, Target: in.Target, Node: in.Target.Node,
		Recovery: l.recovery != nil,
	}
	if o.Launching != nil {
		s.Node = o.Launching.Node // guests migrate
	}
	return s
}
