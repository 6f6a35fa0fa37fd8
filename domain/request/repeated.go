package request

import (
	"context"

	"github.com/writ-pve/writ/domain/bin"
)

// refuseRepeat refuses a request that would only replace an equal one, and drop its approvals. A job that runs again has a new
// idempotency key, and no one may expect another round of approvals. Tools at the gateway join their earlier order instead.
func (dr *drafter) refuseRepeat(ctx context.Context) error {
	d, g := dr.desk, dr.wait.guest
	if dr.wait.drafted == nil || !g.IsHeld() || dr.spec.In > 0 || dr.spec.AtOnce || dr.spec.AtGateway {
		return nil
	}

	in, err := d.loader().Load(ctx, g.Request)
	if err != nil {
		return unavailable("the guest's request can't be read: %v", err)
	}
	if !dr.repeats(in.Request, g) {
		return nil
	}

	// Some obstacles only yield to a new request, such as a storage that is disabled.
	s := StatusOf(d.withFindings(ctx, in), dr.policy, d.cfg.Clock.Now())
	isApproved := s.WaitsFor != NeedApproval && !s.LacksApprovals()
	if s.Phase != PhaseWaiting || !isApproved || s.Blocked || s.WaitsFor == NeedObstacle {
		return nil
	}
	return refused(reasonNotNow, "", "request %.8[1]s for %[2]s is already approved, and an equal one would drop its approvals: "+
		"see writ status %.8[1]s. To replace it all the same, choose another valid_for (--valid-for)", string(g.Request), g.Name())
}

// repeats reports whether the draft asks for the same as a guest's order.
func (dr *drafter) repeats(h History, g bin.Guest) bool {
	doc := h.Order
	sameIntent := doc.Class == dr.intent.Class && doc.Params.Equal(dr.intent.Params)
	sameValidity := doc.ExpiresAt.Sub(doc.NotBefore) == dr.validFor()

	usualWait := g.Order.Undo()
	if h.Made.ByAgent {
		usualWait += firstApprovalTimeout
	}
	hasOwnDay := doc.AtOnce || doc.NotBefore.Sub(h.Made.At) > usualWait

	return h.Made.AskedBy == dr.by.Name && doc.Role == dr.terms.Role && sameIntent && sameValidity && !hasOwnDay
}
