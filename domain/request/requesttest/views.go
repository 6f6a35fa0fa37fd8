package requesttest

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// ScannedViews are [request.Views] that read a whole ledger for each answer, so they never lag. They store no statuses, and
// know no late calls. Their lists of requests ignore queries, and include those that have ended. TestScannedViewsAnswerAsTheServicesDo
// compares them with the real ones.
type ScannedViews struct {
	Ledger  eventstore.Store
	Clients *client.Book
}

// Requests implements [request.Views].
func (v ScannedViews) Requests() request.Lister { return v }

// AwaitRequests implements [request.Views].
func (ScannedViews) AwaitRequests(context.Context) error { return nil }

// Open implements [request.Lister].
func (v ScannedViews) Open(ctx context.Context) ([]op.Nonce, error) {
	return namesAfter[op.Nonce](ctx, v.Ledger, request.StreamPrefix)
}

// List implements [request.Lister].
func (v ScannedViews) List(ctx context.Context, _ string, _ request.Query) ([]op.Nonce, string, error) {
	all, err := v.Open(ctx)
	return all, "", err
}

// WithPrefix implements [request.Lister].
func (v ScannedViews) WithPrefix(ctx context.Context, prefix string) ([]op.Nonce, error) {
	requests, err := v.Open(ctx)
	if err != nil {
		return nil, err
	}

	calls, err := v.calls(ctx)
	all := slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(requests, maps.Keys(calls)))))
	return slices.DeleteFunc(all, func(n op.Nonce) bool { return !strings.HasPrefix(string(n), prefix) }), err
}

// Call implements [request.Lister].
func (v ScannedViews) Call(ctx context.Context, n op.Nonce) (*client.Order, error) {
	calls, err := v.calls(ctx)
	return calls[n], err
}

func (v ScannedViews) calls(ctx context.Context) (map[op.Nonce]*client.Order, error) {
	calls := make(map[op.Nonce]*client.Order)
	for e, err := range v.Ledger.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{StreamPrefixes: []string{client.StreamPrefix}}) {
		if err != nil {
			return nil, err
		}

		event, _ := client.Decode(e.Type, e.Data)
		if ordered, ok := event.(*client.Ordered); ok {
			calls[ordered.Nonce] = &client.Order{Ordered: *ordered}
		} else if refused, ok := event.(*client.Refused); ok && calls[refused.Nonce] != nil {
			calls[refused.Nonce].Refused = refused
		}
	}
	return calls, nil
}

// Guests implements [request.Views].
func (v ScannedViews) Guests(ctx context.Context) ([]string, error) {
	streams, err := namesAfter[string](ctx, v.Ledger, bin.StreamPrefix)
	for i, name := range streams {
		streams[i] = bin.StreamPrefix + name
	}
	return streams, err
}

// InBin implements [request.Views].
func (v ScannedViews) InBin(ctx context.Context) (map[int]*bin.Guest, error) {
	streams, err := v.Guests(ctx)
	all := make(map[int]*bin.Guest)
	for _, stream := range streams {
		if g, err := bin.Load(ctx, v.Ledger, stream); err == nil && g.InBin() { // the view skips corrupt streams, too
			all[g.Order.Target.Owner()] = &g
		}
	}
	return all, err
}

// OnGuest implements [request.Views].
func (v ScannedViews) OnGuest(ctx context.Context, vmid int, since time.Time) ([]op.Nonce, error) {
	return v.ops(ctx, time.Time{}, func(o op.Op, s request.Status) bool {
		return isOnGuest(s, vmid) && (o.State.InFlight() || !o.Since.Before(since))
	})
}

// OpsIn implements [request.Views].
func (v ScannedViews) OpsIn(ctx context.Context, state op.State, vmid int, since time.Time) ([]op.Nonce, error) {
	return v.ops(ctx, since, func(o op.Op, s request.Status) bool { return o.State == state && isOnGuest(s, vmid) })
}

// UnfinishedOn implements [request.Views]. It includes the calls that have got a request or an op.
func (v ScannedViews) UnfinishedOn(ctx context.Context, wanted func(op.Target) bool) ([]op.Nonce, error) {
	calls, err := v.calls(ctx)
	if err != nil {
		return nil, err
	}

	nonces, err := v.ops(ctx, time.Time{}, func(o op.Op, s request.Status) bool { return o.State.InFlight() && wanted(s.Target) })
	for n, call := range calls {
		if call.Refused == nil && !call.Needless && wanted(call.Intent.Target) {
			nonces = append(nonces, n)
		}
	}
	slices.Sort(nonces)
	return slices.Compact(nonces), err
}

// Attempted implements [request.Views].
func (v ScannedViews) Attempted(ctx context.Context, vmid int, since time.Time) ([]op.Nonce, error) {
	return v.ops(ctx, since, func(o op.Op, s request.Status) bool { return !o.State.Final() && s.Target.Owner() == vmid })
}

// Unsuccessful implements [request.Views].
func (v ScannedViews) Unsuccessful(ctx context.Context, guest string, since time.Time) ([]op.Nonce, error) {
	return v.ops(ctx, since, func(o op.Op, s request.Status) bool {
		isMeant := s.Name == guest || strconv.Itoa(s.Target.Owner()) == guest
		return o.State != op.StateSucceeded && s.Target.Guest != nil && isMeant
	})
}

// Repeats implements [request.Views].
func (v ScannedViews) Repeats(ctx context.Context, name string, n op.Nonce) ([]op.Nonce, error) {
	return v.Clients.Repeats(ctx, name, n)
}

// Ended implements [request.Views].
func (ScannedViews) Ended(context.Context, []op.Nonce) map[op.Nonce]request.Ended { return nil }

// LateCalls implements [request.Views].
func (ScannedViews) LateCalls(context.Context) map[op.Nonce][]op.Contested { return nil }

func isOnGuest(s request.Status, vmid int) bool {
	return s.Target.Guest != nil && s.Target.Guest.VMID == vmid
}

// ops lists the ops that began since a time, newest first. Like the service's list, it takes the target of an unclaimed op from its
// request.
func (v ScannedViews) ops(ctx context.Context, since time.Time, wanted func(op.Op, request.Status) bool) (found []op.Nonce, _ error) {
	all, err := namesAfter[op.Nonce](ctx, v.Ledger, op.StreamPrefix)
	if err != nil {
		return nil, err
	}

	for _, n := range slices.Backward(all) {
		var in request.Streams
		in.Op, err = journal.LoadOp(ctx, v.Ledger, v.Ledger.LedgerID(), n)
		if err != nil {
			return nil, err
		}

		began := in.Op.Since
		if in.Op.Started != nil {
			began = in.Op.Started.At
		} else {
			in.Request, _ = request.Load(ctx, v.Ledger, n) // the op of a corrupt request has no target
		}

		if !began.Before(since) && wanted(in.Op, request.StatusOf(in, nil, began)) {
			found = append(found, n)
		}
	}
	return found, nil
}

// namesAfter returns the names of the streams with a prefix, without that prefix, oldest first.
func namesAfter[Name ~string](ctx context.Context, ledger eventstore.Store, prefix string) (names []Name, _ error) {
	for e, err := range ledger.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{StreamPrefixes: []string{prefix}}) {
		if err != nil {
			return nil, err
		}
		if e.Revision == 0 {
			names = append(names, Name(strings.TrimPrefix(string(e.Stream), prefix)))
		}
	}
	return names, nil
}
