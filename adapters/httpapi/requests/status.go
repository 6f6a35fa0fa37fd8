package requests

import (
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// Clients decide by an order's status. An answer has none if a stream can't be read, so this file then estimates it from the other fields.

// OrderStatus returns the status of the request's order.
func (r *OpRequest) OrderStatus() request.Status {
	s := statusOf(request.Request{
		Status: r.Status, State: request.State(r.State), RunsAt: r.RunsAt, NotBefore: r.NotBefore,
		Missing: r.Missing, EndedBy: r.EndedBy, Why: r.Why,
	}, r.Wait)
	switch {
	case r.Status != nil || r.Op == nil || s.IsOver():
	case r.Op.Problem != nil:
		s.Phase, s.Outcome = request.PhaseEnded, request.OutcomeFailed
	case r.Op.Answer != nil && r.Op.Answer.State == op.StateSucceeded.String():
		s.Phase, s.Outcome = request.PhaseEnded, request.OutcomeSucceeded
	}
	return s
}

func statusOf(r request.Request, w *GuestWait) request.Status {
	if w != nil {
		r.Wait = &request.Wait{State: bin.State(w.State), Day: w.Day}
	}
	return r.OrderStatus()
}

// IsWaiting reports whether the request's order can still run, and hasn't begun.
func (r *OpRequest) IsWaiting() bool { return r.OrderStatus().Phase == request.PhaseWaiting }

// IsOpen reports whether the request has no end on record. It is for clients that sign requests, or page through their list.
func (r *OpRequest) IsOpen() bool { return request.State(r.State) == request.StateOpen }

// NeverRuns reports whether the request is stranded, or has ended without an op of its own. The status alone can't say that:
// if another writ has used the request's nonce, it describes that writ.
func (r *OpRequest) NeverRuns() bool {
	if r.IsOpen() {
		s := r.OrderStatus()
		return s.IsOver() && !s.HasBegun()
	}
	return request.State(r.State) != request.StateSubmitted
}

// Word returns the status of a request that never runs, such as "declined". For other requests it returns "open" or "submitted".
func (r *OpRequest) Word() string {
	switch s := r.OrderStatus(); {
	case !r.NeverRuns(), s.Phase == request.PhaseWaiting: // or "expired", just before that is on record
		return r.State
	case s.HasBegun(): // under another writ
		return string(request.PhaseEnded)
	default:
		return s.Word()
	}
}

// OrderStatus returns the status of the guest's order.
func (g *RecycledGuest) OrderStatus() request.Status {
	s := statusOf(request.Request{
		Status: g.Status, State: request.State(g.State), RunsAt: g.DestroyedAt, Missing: g.Missing, NoBackup: g.NoBackup, Why: g.Why,
	}, &g.Wait)
	if g.OutcomeUnknown { // a standby only reports it here
		s.WaitsFor = request.NeedSettlement
	}
	return s
}
