package requests

import (
	"cmp"

	"github.com/writ-pve/writ/domain/request"
)

// statusOf returns the status in an answer. An older service sends none if a stream can't be read.
func statusOf(s *request.Status) request.Status { return *cmp.Or(s, &request.Status{Incomplete: true}) }

// OrderStatus returns the status of the request's order.
func (r *OpRequest) OrderStatus() request.Status { return statusOf(r.Status) }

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
	s := statusOf(g.Status)
	if g.OutcomeUnknown { // a standby only reports it here
		s.WaitsFor = request.NeedSettlement
	}
	return s
}
