package status

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
	"github.com/writ-pve/writ/projections"
)

// An order has a row from its first event on. Until it has an op, which may be never, that row is in a list of its own. The op's row
// then replaces it, and takes from it what the op's own stream lacks. The audit reports events that can't be read.

// followCall applies an event of a client's stream.
func followCall(ctx context.Context, view *projections.Changes, e eventstore.Recorded) error {
	if e.Type != client.TypeOrdered && e.Type != client.TypeRefused {
		return nil
	}

	switch event, _ := client.Decode(e.Type, e.Data); call := event.(type) {
	case *client.Ordered:
		return editOrder(ctx, view, call.Nonce, e.Position, func(r *row) { r.readCall(call) })
	case *client.Refused:
		return editOrder(ctx, view, call.Nonce, e.Position, func(r *row) { r.endOrder(Refused, call.At, call.Why) })
	}
	return nil
}

func (r *row) readCall(call *client.Ordered) {
	r.Began, r.WithoutOp = call.At, Waiting
	r.Class, r.Target, r.Title = call.Intent.Class, call.Intent.Target, call.Intent.Params.CallTitle()
	r.RequestedBy, r.Reason = call.Client, signedop.WithCallerReason("", call.Reason)
	if call.Guest != nil {
		r.Name = call.Guest.Name
	}
	if call.Needless {
		r.WithoutOp = Done
	}
}

// followRequest applies an event of a request's stream.
func followRequest(ctx context.Context, view *projections.Changes, n op.Nonce, e eventstore.Recorded) error {
	event, _ := request.Decode(e.Type, e.Data)
	return editOrder(ctx, view, n, e.Position, func(r *row) {
		switch event := event.(type) {
		case *request.Made:
			r.Began, r.WithoutOp, r.Message = event.At, Waiting, ""
			r.AskedBy, r.Origin = event.AskedBy, event.Origin
			r.readRequest(event.Document)
		case *request.Approved:
			r.addSigner(event.Person)
			r.involve(event.Person)
			r.involve(event.SubmittedBy)
		case *request.Expired:
			r.endOrder(Withdrawn, event.At, "")
		case *request.Withdrawn:
			r.endOrder(Withdrawn, event.At, event.Reason)
		}
	})
}

func (r *row) endOrder(how Outcome, at time.Time, why string) {
	if r.WithoutOp != "" {
		r.Began, r.WithoutOp, r.Message = at, how, text.Clip(why, maxMessage)
	}
}

// editOrder changes the row of an order without an op. An edit begins a row by setting its outcome.
func editOrder(ctx context.Context, view *projections.Changes, n op.Nonce, p eventstore.Position, edit func(*row)) error {
	if _, hasOp, err := view.Get(ctx, byNonce+string(n)); err != nil || hasOp {
		return err
	}

	r, at, err := takeOrder(ctx, view, n)
	if err != nil {
		return err
	}

	edit(&r)
	if r.WithoutOp == "" {
		return nil
	}

	if at == "" {
		at = sortKeyOf(r.Began, p)
	}
	at = at.withTime(r.Began)
	r.Nonce, r.State, r.Position = string(n), op.Absent, p
	view.SetValue(withoutOp+string(at), &r)
	view.Set(withoutOpByNonce+string(n), []byte(at))
	return nil
}

// takeOrder removes the row of an order without an op, and returns it. The row is zero if there is none.
func takeOrder(ctx context.Context, view *projections.Changes, n op.Nonce) (row, sortKey, error) {
	at, found, err := view.Get(ctx, withoutOpByNonce+string(n))
	if err != nil || !found {
		return row{}, "", err
	}

	r, err := readRow(ctx, view, withoutOp+string(at))
	view.Delete(withoutOp + string(at))
	view.Delete(withoutOpByNonce + string(n))
	return r, sortKey(at), err
}

// replaceOrder completes the new row of an op from that of its order.
func (r *row) replaceOrder(ctx context.Context, view *projections.Changes) error {
	order, _, err := takeOrder(ctx, view, op.Nonce(r.Nonce))

	r.AskedBy, r.Origin = order.AskedBy, order.Origin
	for _, name := range order.Involved {
		r.involve(name)
	}

	if r.Class == "" { // people have declined a call before it had a request, and its void doesn't say what it was about
		r.Class, r.Target, r.Name, r.Title = order.Class, order.Target, order.Name, order.Title
		r.RequestedBy, r.Reason = order.RequestedBy, order.Reason
	}
	return err
}
