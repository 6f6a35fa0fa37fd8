package pastapi

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/recoveryqueue"
)

// This file replaces what only a running service has. The embedded engine and host are nil: their other methods are only called
// by the leader and by routes that write, and RoundTrip rejects those routes.

// An idleEngine never leads, and only knows what is on record.
type idleEngine struct {
	*engine.Engine
	store *store
	// doubts returns the recovery queue; nil if the leader has recorded no advice, which saves building that view.
	doubts func() *recoveryqueue.Queue
}

func (idleEngine) Leadership() engine.LeadershipStatus { return engine.LeadershipStatus{} }
func (idleEngine) Waiting() map[op.Nonce]string        { return nil }
func (idleEngine) Blocker(op.Target) op.Nonce          { return "" }
func (idleEngine) Suspended() error                    { return nil }

func (e idleEngine) Unresolved() []job.Answer {
	if e.doubts == nil {
		return nil
	}

	items, _ := e.doubts().List(context.Background()) // GET /v1/recovery reads the same view, and reports the error
	return recoveryqueue.Undecided(items)
}

func (e idleEngine) Advise(o *op.Op) *job.Advice {
	if e.doubts == nil {
		return nil
	}
	return e.doubts().Advice(context.Background(), o, errReadOnly.Error())
}

func (idleEngine) Ready() <-chan struct{} {
	ready := make(chan struct{})
	close(ready)
	return ready
}

func (e idleEngine) Wait(ctx context.Context, n op.Nonce) job.Answer {
	o, err := journal.LoadOp(context.WithoutCancel(ctx), e.store, e.store.id, n) // callers cancel ctx if they don't want to wait
	if err != nil {
		return job.Answer{Outcome: job.Corrupt, Nonce: n, Detail: journal.Redacted(n, err)}
	}
	return job.AnswerFor(&o)
}

type noHost struct{ request.Host }

// A noService only knows the ledger's restores, and has no room for new events.
type noService struct{ rollbacks request.Rollbacks }

func (noService) Random() op.Claim                              { return op.Claim{} }
func (noService) CheckSpace() error                             { return errReadOnly }
func (noService) CheckViews() error                             { return nil }
func (noService) AliveAt() time.Time                            { return time.Time{} }
func (noService) SaveAliveAt(time.Time)                         {}
func (noService) Witness(context.Context, string, uint64) error { return errReadOnly }
func (noService) Unreachable(string) op.Obstacle                { return op.Obstacle{} }
func (s noService) Rollbacks() request.Rollbacks                { return s.rollbacks }

type deskWithoutHost struct{ *request.Desk }

func (deskWithoutHost) Obstacles(context.Context, request.Request) op.Obstacles { return nil }

// Objections searches again after an error, because building a view for the first search can take longer than that may last.
func (d deskWithoutHost) Objections(ctx context.Context, by request.Caller, r request.Request) ([]*request.No, error) {
	if all, err := d.Desk.Objections(ctx, by, r); err == nil {
		return all, nil
	}
	return d.Desk.Objections(ctx, by, r)
}
