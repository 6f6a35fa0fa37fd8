package request

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// People can say no to any order that can still run, with or without a request. The no is the void of the order's nonce, so it doesn't
// need the host, and no later step can get past it. If the op is announced or spent, the engine records it as an op.LateNo.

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

	if err := d.checkDeclineOrder(ctx, by, s); err != nil {
		return Request{}, err
	}

	if a := d.voidOne(ctx, n, by.no(reason)); a.Outcome != job.Voided {
		return Request{}, refusalOfVoid(a, fmt.Sprintf("%s %s has begun", s.Class, n.Short()))
	}

	s, err = d.Status(ctx, by, n)
	return declinedOrder(s), err
}

// checkDeclineOrder returns why a caller may not decline an order without a request.
func (d *Desk) checkDeclineOrder(ctx context.Context, by Caller, s Status) error {
	role := s.Role
	if s.StandingOrder != "" && s.IsOver() {
		role = "" // the no is about the tool's next call
	}
	if !by.Voids && !d.holdsRole(ctx, by, role) {
		return refused(reasonScopeMissing, "", "only approvers and tokens with the scope void can decline this")
	}
	return nil
}

// declinedOrder presents an order as a request without a document.
func declinedOrder(s Status) Request {
	return Request{
		Status: &s, Nonce: s.Nonce, State: StateWithdrawn, RequestedBy: s.RequestedBy, AskedBy: s.RequestedBy, MadeAt: s.OrderedAt,
		EndedAt: s.EndedAt, EndedBy: s.EndedBy, Why: s.Why,
	}
}

// refusalOfVoid returns the error for a void that hasn't succeeded. If it came too late, begun says why.
func refusalOfVoid(a job.Answer, begun string) error {
	switch {
	case a.Outcome == job.Unavailable, a.Outcome == job.Corrupt:
		return &UnavailableError{Why: a.Detail, Damaged: a.Outcome == job.Corrupt, Lasting: a.Lasting}
	case a.Outcome == job.Conflict:
		return refused(reasonNotOpen, "", "%s", a.Detail)
	case a.NoFurtherAttempt:
		return refused(reasonRunning, "", "too late: %s. %s", begun, op.NoFurtherAttempt)
	case a.Achieved != "":
		return refused(reasonRunning, "", "too late: %s. %s", begun, a.Achieved)
	}
	return refused(reasonRunning, "", "too late: %s", begun)
}

// isTooLate reports whether a no was refused because an op has begun.
func isTooLate(err error) bool {
	no, isRefused := errors.AsType[*RefusedError](err)
	return isRefused && no.Reason == reasonRunning
}
