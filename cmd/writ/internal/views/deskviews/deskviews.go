// Package deskviews implements [request.Views] over the projections, for the service and for earlier moments of a ledger.
package deskviews

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/views/orderview"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/guests"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/requests"
	"github.com/writ-pve/writ/projections/status"
)

// Views answer the questions of the request desk. Their methods may be called concurrently.
type Views struct {
	of       func(projections.Projection) *projections.Runner
	ledger   eventstore.Reader
	clients  *client.Book
	recycled func(context.Context) (map[int]*bin.Guest, error)
	now      func() time.Time
}

// New returns the views that of finds. It only calls of when an answer needs a view, so of may build that view first. recycled
// is [guests.Bin.Current].
func New(
	of func(projections.Projection) *projections.Runner, ledger eventstore.Reader, clients *client.Book,
	recycled func(context.Context) (map[int]*bin.Guest, error), now func() time.Time,
) *Views {
	return &Views{of, ledger, clients, recycled, now}
}

func (v *Views) ops() *status.Ops { return status.New(v.of(status.View{})) }

// Requests implements [request.Views].
func (v *Views) Requests() request.Lister { return requests.New(v.of(requests.View{}), v.ledger) }

// AwaitRequests implements [request.Views].
func (v *Views) AwaitRequests(ctx context.Context) error {
	return v.of(requests.View{}).WaitCaughtUp(ctx)
}

// Guests implements [request.Views].
func (v *Views) Guests(ctx context.Context) ([]string, error) {
	return guests.New(v.of(guests.View{})).Streams(ctx, v.now())
}

// InBin implements [request.Views].
func (v *Views) InBin(ctx context.Context) (map[int]*bin.Guest, error) { return v.recycled(ctx) }

// OnGuest implements [request.Views].
func (v *Views) OnGuest(ctx context.Context, vmid int, since time.Time) ([]op.Nonce, error) {
	return v.ops().OnGuest(ctx, vmid, since)
}

// OpsIn implements [request.Views].
func (v *Views) OpsIn(ctx context.Context, state op.State, vmid int, since time.Time) ([]op.Nonce, error) {
	return v.ops().InState(ctx, state, vmid, since)
}

// UnfinishedOn implements [request.Views]. It reads the calls before the ops, so that it can't miss a call that becomes an op.
func (v *Views) UnfinishedOn(ctx context.Context, wanted func(op.Target) bool) ([]op.Nonce, error) {
	calls, err := requests.New(v.of(requests.View{}), v.ledger).OpenCallsOn(ctx, v.now(), wanted)

	var items []recoveryqueue.Item
	unread := v.of(&recoveryqueue.Queue{}).ReadCurrent(ctx, func(view projections.ViewReader, _ eventstore.Cursor) (err error) {
		items, err = recoveryqueue.New(view).List(ctx)
		return err
	})

	var nonces []op.Nonce
	for _, item := range items {
		isTargetUnknown := item.Target == op.Target{}
		if item.Nonce != "" && (isTargetUnknown || wanted(item.Target)) {
			nonces = append(nonces, item.Nonce)
		}
	}
	for _, call := range calls {
		nonces = append(nonces, call.Nonce)
	}
	return nonces, cmp.Or(err, unread)
}

// Attempted implements [request.Views].
func (v *Views) Attempted(ctx context.Context, vmid int, since time.Time) ([]op.Nonce, error) {
	return v.ops().Attempted(ctx, vmid, since)
}

// Unsuccessful implements [request.Views].
func (v *Views) Unsuccessful(ctx context.Context, guest string, since time.Time) ([]op.Nonce, error) {
	return v.ops().Unsuccessful(ctx, guest, since)
}

// Repeats implements [request.Views].
func (v *Views) Repeats(ctx context.Context, name string, n op.Nonce) ([]op.Nonce, error) {
	return v.clients.Repeats(ctx, name, n)
}

// Ended implements [request.Views].
func (v *Views) Ended(ctx context.Context, orders []op.Nonce) map[op.Nonce]request.Ended {
	return orderview.Reader(v.of(orderview.View{}), v.ledger)(ctx, orders)
}

// LateCalls implements [request.Views]. If the view can't be read, writ status says so.
func (v *Views) LateCalls(ctx context.Context) map[op.Nonce][]op.Contested {
	calls, _ := v.ops().StoredLateCalls(ctx)

	byOrder := make(map[op.Nonce][]op.Contested)
	for _, c := range slices.Backward(calls) {
		byOrder[c.Nonce] = append(byOrder[c.Nonce], c.Contested)
	}
	return byOrder
}
