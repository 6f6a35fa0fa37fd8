package request

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// Lists take the statuses of ended orders from a view, and only fold the streams of the others. No decision uses that view.

// An Ended is what a view has stored about an ended order, as the ledger has it now.
type Ended struct {
	Status          Status    `json:"status"`
	StandingSigners []string  `json:"standing_signers,omitempty"`
	RepeatableUntil time.Time `json:"repeatable_until,omitzero"` // see Streams
	Guest           bin.Guest `json:"-"`                         // see Streams
}

// LoadWith is Load for a caller that has folded the streams of all guests.
func (l Loader) LoadWith(ctx context.Context, n op.Nonce, guestOf func(stream string) (bin.Guest, error)) (Streams, error) {
	var g bin.Guest
	h, err := Load(ctx, l.Store, n)
	if err == nil && h.State != "" && h.hasWait() {
		g, err = guestOf(bin.StreamOf(h.Order.Target))
	}
	if err != nil {
		return Streams{}, err
	}
	return l.loadFor(ctx, n, h, &g)
}

// Stored returns those of some orders whose status is stored. The caller must be allowed to see them.
func (rd *Reader) Stored(ctx context.Context, orders []op.Nonce) map[op.Nonce]Ended {
	if len(orders) == 0 {
		return nil
	}

	all := rd.cfg.Views.Ended(ctx, orders)
	now, late := rd.cfg.Clock.Now(), rd.cfg.Views.LateCalls(ctx)
	for n, ended := range all {
		if rd.cfg.Rollbacks().mayChange(ended) || len(late[n]) > 0 {
			delete(all, n) // its readers fold the streams instead
			continue
		}

		ended.Status.dropRepeatWarning(ended.RepeatableUntil, now)
		all[n] = ended
	}
	return all
}

// showListed is show for a request in a list.
func (rd *Reader) showListed(ctx context.Context, h History, stored map[op.Nonce]Ended) Request {
	ended, found := stored[h.Made.Nonce]
	in := Streams{Request: h, Op: op.Op{Nonce: h.Made.Nonce}, Guest: ended.Guest}
	if !found || in.parseWrit() != nil {
		return rd.show(ctx, h)
	}
	in.Standing.SignedBy = ended.StandingSigners
	if at := ended.Status.RecycledAt; !at.IsZero() {
		in.Stay.SetAside = &op.SetAside{At: at}
	}
	return rd.describe(ctx, in, nil, func(*gate.Policy, time.Time) Status { return ended.Status })
}
