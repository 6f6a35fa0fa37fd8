package request

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// A Stage says how far a coming removal is.
type Stage string

// The stages.
const (
	StageQueued  Stage = "queued"  // it goes on without people
	StageWaiting Stage = "waiting" // for approvals, or for its day
	StageSent    Stage = "sent"    // its call is announced
)

// A Coming is a destroy that can still run, although its guest isn't in the recycle bin for it.
type Coming struct {
	Nonce     op.Nonce
	Target    op.Target
	Name      string
	By        string // the caller
	Requester string
	Since     time.Time
	Stage     Stage
	ToBin     bool // the guest may be on its way into the recycle bin
}

// ListComing returns the coming removals that a caller may see, oldest first. Call it before the recycle bin is listed: a removal only
// moves towards the bin, so it is then in one list at least. With an error, it returns those that it has found.
func (rd *Reader) ListComing(ctx context.Context, by Caller) (all []Coming, _ error) {
	nonces, failed := rd.unfinishedRemovals(ctx)
	if len(nonces) == 0 {
		return nil, failed
	}

	p, err := rd.policy(ctx)
	hasUndo := err != nil || p.Document().HasUndo()

	for _, n := range nonces {
		in, err := rd.loadOrder(ctx, by, n)
		switch {
		case isCorrupt(err): // such an order can't run
			continue
		case err != nil:
			return all, err
		case !by.mayReadOrder(&in):
			continue
		}

		if s := StatusOf(in, nil, rd.cfg.Clock.Now()); s.Class == op.GuestDestroy && !s.IsOver() {
			all = append(all, in.coming(s, hasUndo))
		}
	}

	slices.SortFunc(all, func(a, b Coming) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Nonce, b.Nonce)) })
	return all, failed
}

// unfinishedRemovals lists at least the unfinished orders for guests, except those with which guests are in the recycle bin.
//
// A call becomes a request or an op, and a request becomes an op. The stages are read in that order, so that no order slips through.
func (rd *Reader) unfinishedRemovals(ctx context.Context) ([]op.Nonce, error) {
	ctx, cancel := context.WithTimeout(ctx, unfinishedTimeout)
	defer cancel()

	isGuest := func(t op.Target) bool { return t.Guest != nil }
	calls, callsErr := rd.cfg.Views.UnfinishedOn(ctx, isGuest)
	requests, requestsErr := rd.cfg.Views.Requests().Open(ctx)
	ops, opsErr := rd.cfg.Views.UnfinishedOn(ctx, isGuest)

	arrived := rd.ordersInBin(ctx)
	nonces := slices.DeleteFunc(slices.Concat(calls, requests, ops), func(n op.Nonce) bool { return arrived[n] })
	slices.Sort(nonces)

	if err := cmp.Or(callsErr, requestsErr, opsErr); err != nil {
		return slices.Compact(nonces), unavailable("the removals that are on their way can't be listed: %v", err)
	}
	return slices.Compact(nonces), nil
}

// ordersInBin only saves reads, so it ignores errors.
func (rd *Reader) ordersInBin(ctx context.Context) map[op.Nonce]bool {
	guests, _ := rd.cfg.Views.InBin(ctx)
	orders := make(map[op.Nonce]bool)
	for _, g := range guests {
		orders[g.Request] = true
	}
	return orders
}

// coming describes an order that isn't over. Until a call is prepared, only the policy shows whether its guest may get a wait.
func (in *Streams) coming(s Status, hasUndo bool) Coming {
	c := Coming{Nonce: s.Nonce, Target: s.Target, Name: s.Name, Requester: s.RequestedBy, Since: s.OrderedAt, Stage: StageQueued}

	h := in.Request
	switch {
	case h.State != "":
		c.By = h.Made.AskedBy
	case in.Op.Started != nil:
		c.By = in.Op.Started.SubmittedBy
	case in.Call != nil:
		c.By = in.Call.Client
	}

	switch {
	case in.Op.State.IsAnnounced():
		c.Stage = StageSent
	case in.Op.State == op.StateStarted:
	case h.State == "":
		c.ToBin = hasUndo
	case h.inBin() && !h.Order.AtOnce && !h.needsApproval(nil, in.Guest): // the guest's stream is about to get it
		c.ToBin = true
	default:
		c.Stage = StageWaiting
	}
	return c
}
