package requests

import (
	"cmp"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// Clients decide by an order's status. Older services don't send one, so this file estimates it from their fields.

// OrderStatus returns the status of the request's order.
func (r *OpRequest) OrderStatus() request.Status {
	if r.Status != nil {
		return *r.Status
	}
	s := request.Status{Phase: request.PhaseEnded, RunsAt: cmp.Or(r.RunsAt, r.NotBefore), EndedBy: r.EndedBy, Why: r.Why}
	if r.Wait != nil {
		s.Guest = bin.State(r.Wait.State)
	}
	switch state := request.State(r.State); {
	case s.GuestKept():
		s.Outcome = request.OutcomeKept
	case s.Guest == bin.StateStranded:
		s.Phase = request.PhaseStranded
	case r.Op != nil && r.Op.Problem != nil:
		s.Outcome = request.OutcomeFailed
	case r.Op != nil && r.Op.Answer != nil && r.Op.Answer.State == op.StateSucceeded.String():
		s.Outcome = request.OutcomeSucceeded
	case state == request.StateSubmitted, s.Guest == bin.StateDestroying:
		s.Phase = request.PhaseRunning
	case state == request.StateExpired:
		s.Outcome = request.OutcomeExpired
	case state == request.StateWithdrawn && r.EndedBy != "":
		s.Outcome = request.OutcomeDeclined
	case state == request.StateWithdrawn:
		s.Outcome = request.OutcomeCanceled
	default:
		s.Phase, s.WaitsFor = request.PhaseWaiting, r.estimateNeed(s.Guest)
	}
	return s
}

func (r *OpRequest) estimateNeed(guest bin.State) request.Need {
	switch {
	case r.Missing != "":
		return request.NeedApproval
	case guest == bin.StateEntering || guest == bin.StateWaiting:
		return request.NeedDay
	case guest == bin.StateDue && r.Why != "":
		return request.NeedObstacle
	}
	return request.NeedLaunch
}

// IsWaiting reports whether the request's order can still run, and hasn't begun.
func (r *OpRequest) IsWaiting() bool { return r.OrderStatus().Phase == request.PhaseWaiting }

// IsOpen reports whether the request still accepts signatures. Its order is waiting, or stranded.
func (r *OpRequest) IsOpen() bool { return request.State(r.State) == request.StateOpen }

// IsSubmitted reports whether the order's op is this request's own. Another writ can use a request's nonce, and the status then
// describes that writ.
func (r *OpRequest) IsSubmitted() bool { return request.State(r.State) == request.StateSubmitted }

// NeverRuns reports whether the request is stranded, or has ended without an op of its own.
func (r *OpRequest) NeverRuns() bool {
	if s := r.OrderStatus(); r.IsOpen() {
		return s.IsOver() && !s.HasBegun()
	}
	return !r.IsSubmitted()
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
	r := OpRequest{Status: g.Status, State: g.State, Wait: &g.Wait, RunsAt: g.DestroyedAt, Missing: g.Missing, Why: g.Why}
	s := r.OrderStatus()
	if g.OutcomeUnknown { // a standby only reports it here
		s.WaitsFor = request.NeedSettlement
	} else if g.Status == nil && g.NoBackup && g.Missing == "" {
		s.WaitsFor = request.NeedBackup
	}
	return s
}
