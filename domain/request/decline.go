package request

import (
	"cmp"
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// People can say no to any order that can still run, with or without a request: op.State.CanBeStopped has the rule. The no is always
// the void of the order's nonce, so it doesn't need the host, and no later step can get past it.

// lockNonce orders the void of a call and the recording of its request. Audits reject a request that follows its own void.
func (d *Desk) lockNonce(ctx context.Context, n op.Nonce) (unlock func(), _ error) {
	mine := make(chan struct{})
	for {
		other, taken := d.nonceLocks.LoadOrStore(n, mine)
		if !taken {
			return func() { d.nonceLocks.Delete(n); close(mine) }, nil
		}
		released, _ := other.(chan struct{})
		select {
		case <-released:
		case <-ctx.Done():
			return nil, unavailable("the ledger is slow to answer").AdviseRetry()
		}
	}
}

// recordCall is record for a call at the gateway, which people may have declined while its target was being read.
func (d *Desk) recordCall(ctx context.Context, made *Made) (History, error) {
	unlock, err := d.lockNonce(ctx, made.Nonce)
	var o op.Op
	if err == nil {
		defer unlock()
		o, err = d.loadOp(ctx, made.Nonce)
	}
	if err == nil && o.Voided == nil {
		return d.record(ctx, made)
	}
	d.releaseQuota(made.Nonce)
	if err != nil {
		return History{}, unavailable("its op can't be read: %v; nothing was asked for", journal.Redact(made.Nonce, err))
	}
	return History{}, refused(reasonNotOpen, "", "it was declined: %s", o.Voided.Reason)
}

// holdsRole reports whether a caller's person approves in a role. A call has no role yet, so any role counts for it.
func (d *Desk) holdsRole(ctx context.Context, by Caller, role string) bool {
	p, err := d.policy(ctx)
	if err != nil || !by.Approves || by.Agent {
		return false
	}
	for name, r := range p.Document().Roles {
		if name == cmp.Or(role, name) && slices.Contains(r.Holders, by.Requester()) {
			return true
		}
	}
	return false
}

// declineOrder is Withdraw for a call at the gateway or an op. The result has no document.
func (d *Desk) declineOrder(ctx context.Context, by Caller, n op.Nonce, reason string) (Request, error) {
	by.ReadsAll = by.ReadsAll || by.Voids
	s, err := d.Status(ctx, by, n)
	if err != nil {
		return Request{}, err
	}

	role := s.Role
	if s.StandingOrder != "" && s.IsOver() {
		role = "" // the no is about the tool's next call
	}
	if !by.Voids && !d.holdsRole(ctx, by, role) {
		return Request{}, refused(reasonScopeMissing, "", "only approvers and tokens with the scope void can decline this")
	}

	switch a := d.Void(ctx, n, by.Name, reason); a.Outcome { //nolint:exhaustive // the others mean that it was announced
	case job.Voided:
	case job.Unavailable, job.Corrupt:
		return Request{}, &UnavailableError{Why: a.Detail, Damaged: a.Outcome == job.Corrupt, Lasting: a.Lasting}
	case job.Conflict:
		return Request{}, refused(reasonNotOpen, "", "%s", a.Detail)
	default:
		return Request{}, refused(reasonRunning, "", "too late: %s %s has begun%s", s.Class, n.Short(), adviceIfUnsettled(a.State))
	}

	if later := d.laterDestroy(ctx, s); later != "" {
		return Request{}, refused(reasonNotOpen, "", "too late: this order can't run again, but order %s has destroyed its guest", later.Short())
	}

	s, err = d.Status(ctx, by, n)
	return Request{
		Status: &s, Nonce: n, State: StateWithdrawn, RequestedBy: s.RequestedBy, AskedBy: s.RequestedBy, MadeAt: s.OrderedAt,
		EndedAt: s.EndedAt, EndedBy: s.EndedBy, Why: s.Why,
	}, err
}

// laterDestroy returns the op that has destroyed an order's guest since its attempt failed; empty if none is known. Under a standing
// order, a tool's retry is such an op. People must not read that their no came in time then.
func (d *Desk) laterDestroy(ctx context.Context, order Status) op.Nonce {
	if !order.IsOver() {
		return ""
	}

	o, err := d.loadOp(ctx, order.Nonce)
	if err != nil || o.Failed == nil {
		return ""
	}
	return d.opThatDestroyedGuest(ctx, order.Target, o.Failed.At)
}
