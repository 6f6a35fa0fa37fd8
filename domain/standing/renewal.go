package standing

import (
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
	"github.com/writ-pve/writ/internal/wait"
)

// A renewable order replaces the earlier ones for the same client and targets. They take no new ops, but aren't voided, so their
// guests are still destroyed when due. Their uses count against the newer order's limits.

// A lineage holds the orders that renew one another.
type lineage struct{ earlier, later []History }

// A historyReader is [Book.History], or the result of [Book.readOnce].
type historyReader func(ctx context.Context, order op.Nonce) (History, error)

// readOnce returns a reader for one list, in which the orders' lineages overlap.
func (b *Book) readOnce() historyReader {
	known := make(map[op.Nonce]History)
	return func(ctx context.Context, order op.Nonce) (History, error) {
		if h, ok := known[order]; ok {
			return h, nil
		}
		h, err := b.History(ctx, order)
		if err == nil {
			known[order] = h
		}
		return h, err
	}
}

// countsSince returns a time before which no use counts against an order's limits. It leaves a day for clocks that were set back.
func (h History) countsSince() time.Time {
	var longest time.Duration
	for _, limit := range h.Order.Unverified().Limits {
		period, _ := limit.Period() // the document is valid
		longest = max(longest, period)
	}
	return h.Made.At.Add(-longest - gate.LaunchWithin - 24*time.Hour)
}

// lineageOf returns the orders that renew one, and those that it renews and whose uses can count against its limits.
func (b *Book) lineageOf(ctx context.Context, read historyReader, r Registry, h History) (l lineage, _ error) {
	terms := h.Order.Unverified()
	if !terms.IsRenewable() {
		return l, nil
	}
	side, since := &l.earlier, h.countsSince()
	for _, listed := range r.Orders {
		switch {
		case listed.Order == terms.Nonce:
			side = &l.later
		case listed.Client == terms.Client && (side == &l.later || !b.endedBefore(ctx, listed.Order, since)):
			other, err := read(ctx, listed.Order)
			if err != nil {
				return l, err
			}
			if other.Made != nil && terms.Renews(other.Order.Unverified()) {
				*side = append(*side, other)
			}
		}
	}
	return l, nil
}

// renewedBy returns the newest later order; empty if there is none. One that was voided before it began doesn't count.
func (l lineage) renewedBy() (order op.Nonce, from time.Time) {
	for _, h := range l.later {
		begins := h.Order.Unverified().NotBefore
		if h.Voided != nil && h.Voided.At.Before(begins) {
			continue
		}
		if order == "" || begins.Before(from) {
			from = begins
		}
		order = h.Made.Order
	}
	return order, from
}

// whyReplaced says that a later order has taken over; empty if none has.
func (l lineage) whyReplaced(now time.Time) op.Obstacle {
	if order, from := l.renewedBy(); order != "" && !now.Before(from) {
		return op.Because("standing order " + order.Short() + " has replaced it")
	}
	return op.Obstacle{}
}

// left returns how many more ops a limit of an order allows. A limit without a period only includes the orders that were still in
// force when this one was added.
func (l lineage) left(h History, limit signedop.Limit, now time.Time) int {
	left := gate.Left(limit, h.Uses, now)
	for _, earlier := range l.earlier {
		if limit.Per != "" || earlier.endsAt().After(h.Made.At) {
			left -= limit.Ops - gate.Left(limit, earlier.Uses, now)
		}
	}
	return max(0, left)
}

// whyNoUse returns why its lineage keeps an order from taking one more op. The gate only sees one order.
func (l lineage) whyNoUse(h History, now time.Time) op.Obstacle {
	if why := l.whyReplaced(now); why.Exists() {
		return why
	}
	limits := h.Order.Unverified().Limits
	usedUp := func(limit signedop.Limit) bool {
		return gate.Left(limit, h.Uses, now) > 0 && l.left(h, limit, now) == 0
	}
	if i := slices.IndexFunc(limits, usedUp); i >= 0 {
		return op.Becausef("its %s used up, counting those under the standing order that it renews",
			text.Count(limits[i].Ops, "op is", "ops are"))
	}
	return op.Obstacle{}
}

// lockRenewals takes Desk.renewing if an order is renewable.
func (d *Desk) lockRenewals(ctx context.Context, terms signedop.StandingOrder) (unlock func(), _ error) {
	if !terms.IsRenewable() {
		return func() {}, nil
	}
	if !wait.ForSlot(ctx, d.renewing) {
		return nil, unavailable("the ledger is busy with standing orders; nothing was done")
	}
	return func() { <-d.renewing }, nil
}
