package pastapi

import (
	"context"

	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/projections/recoveryqueue"
)

// This file has what the API needs in place of a running service. Each part answers reads from the ledger, and refuses all else.

// An idleEngine never leads, and only knows what is on record.
type idleEngine struct {
	store *store
	// doubts returns the recovery queue; nil if the leader has recorded no advice, which saves building that view.
	doubts func() *recoveryqueue.Queue
}

func (idleEngine) Leadership() engine.LeadershipStatus { return engine.LeadershipStatus{} }
func (idleEngine) Waiting() map[op.Nonce]string        { return nil }
func (idleEngine) Suspended() error                    { return nil }

// readOnly is the answer to a write.
var readOnly = job.Answer{Outcome: job.Unavailable, Detail: errReadOnly.Error()}

func (idleEngine) RunSignedJob(context.Context, job.Submission) job.Answer { return readOnly }
func (idleEngine) Resolve(context.Context, []byte, string) job.Answer      { return readOnly }
func (idleEngine) Void(context.Context, op.Nonce, op.No) job.Answer        { return readOnly }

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

type pastRequests struct{ *request.Reader }

func (pastRequests) Obstacles(context.Context, request.Request) op.Obstacles { return nil }

func (p pastRequests) UpdateAndListBin(ctx context.Context, by request.Caller) ([]request.Recycled, int, error) {
	return p.ListBin(ctx, by)
}

// Objections searches again after an error, because building a view for the first search can take longer than that may last.
func (p pastRequests) Objections(ctx context.Context, by request.Caller, r request.Request) ([]*request.No, error) {
	if all, err := p.Reader.Objections(ctx, by, r); err == nil {
		return all, nil
	}
	return p.Reader.Objections(ctx, by, r)
}

func (pastRequests) Declinable(context.Context, request.Caller, string) ([]request.Status, error) {
	return nil, errReadOnly
}

func (pastRequests) Preview(context.Context, *gate.Policy) ([]request.StatusChange, error) {
	return nil, errReadOnly
}

func (pastRequests) Make(context.Context, request.Caller, request.Spec) (request.Request, error) {
	return request.Request{}, errReadOnly
}

func (pastRequests) Approve(context.Context, request.Caller, op.Nonce, request.Signature) (request.Request, error) {
	return request.Request{}, errReadOnly
}

func (pastRequests) Withdraw(context.Context, request.Caller, op.Nonce, string) (request.Request, error) {
	return request.Request{}, errReadOnly
}

func (pastRequests) Keep(context.Context, request.Caller, op.Guest, string) (request.Request, error) {
	return request.Request{}, errReadOnly
}

func (pastRequests) KeepGuestOf(context.Context, request.Caller, op.Nonce, op.Guest, string) (request.Request, error) {
	return request.Request{}, errReadOnly
}

type pastStandingOrders struct{ *standing.Reader }

func (pastStandingOrders) Add(context.Context, string, string, []byte) (standing.Shown, error) {
	return standing.Shown{}, errReadOnly
}

func (pastStandingOrders) Void(context.Context, string, op.Nonce, string) (standing.Shown, error) {
	return standing.Shown{}, errReadOnly
}

func (pastStandingOrders) Freeze(context.Context, string, string) (standing.Freeze, error) {
	return standing.Freeze{}, errReadOnly
}

func (pastStandingOrders) Unfreeze(context.Context, string, []byte) (standing.Freeze, error) {
	return standing.Freeze{}, errReadOnly
}

// noGateway finds no fault with a client, because the ledger doesn't have the gateway's configuration.
func noGateway(string) op.Obstacle { return op.Obstacle{} }
