package standing

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A ledger gains a standing order with each renewal, and each order has an event for every use. So everyday work skips the orders
// that expired long ago. An order's first event shows that, and never changes.

// recentFor is how long an order counts as recent after the last day on which it can destroy a guest.
const recentFor = 30 * 24 * time.Hour

// Signed returns the record of an order as it was when it was added: without its uses, a void or a freeze.
func Signed(ctx context.Context, from journal.Ledger, order op.Nonce) (gate.StandingRecord, error) {
	for rec, err := range journal.Records(from.ReadStream(ctx, eventstore.StreamID(Stream(order)), 0)) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			break
		} else if err != nil {
			return gate.StandingRecord{}, journal.Redact(order, err)
		}
		var h History
		if _, err = (op.Tail{}).Check(string(from.LedgerID()), Stream(order), rec); err == nil {
			h, err = orderStream(order).Fold(h, rec)
		}
		if err != nil {
			return gate.StandingRecord{}, &op.CorruptStreamError{Stream: op.StandingPrefix + order.Short(), Why: journal.Redacted(order, err)}
		}
		return recordOf(h, Registry{}), nil
	}
	return gate.StandingRecord{}, nil
}

// endedBefore reports whether an order could destroy nothing from a time on. In doubt it returns false, so that the caller reads the
// whole order, and meets any error there.
func (b *Book) endedBefore(ctx context.Context, order op.Nonce, t time.Time) bool {
	b.mu.Lock()
	last, known := b.lastDestroys[order]
	b.mu.Unlock()
	if !known {
		signed, err := Signed(ctx, b.store, order)
		if err != nil || signed.Order == nil {
			return false
		}
		last = signed.Order.Unverified().LastDestroy()
		b.mu.Lock()
		b.lastDestroys[order] = last
		b.mu.Unlock()
	}
	return last.Before(t)
}

// recent returns the recent orders, and all that can renew or overrule one of them, oldest first.
func (b *Book) recent(ctx context.Context, r Registry) []*Listed {
	since := b.clock.Now().Add(-recentFor)
	isOld := func(l *Listed) bool { return b.endedBefore(ctx, l.Order, since) }
	// An order that has ended still overrules the orders that were added before its end, so look further back.
	if kept := slices.DeleteFunc(slices.Clone(r.Orders), isOld); len(kept) > 0 && kept[0].At.Before(since) {
		since = kept[0].At
	}
	return slices.DeleteFunc(slices.Clone(r.Orders), isOld)
}
