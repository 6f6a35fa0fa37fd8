package standing

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/gate"
)

// Situation returns everything that the powers in force depend on, under the given policy.
func (rd *Reader) Situation(ctx context.Context, p *gate.Policy) (gate.Situation, error) {
	orders, _, freeze, err := rd.ListRecent(ctx)
	s := rd.situationOf(orders, p)
	s.Frozen = freeze.Frozen
	return s, err
}

// situationOf expects the orders to be sorted newest first.
func (rd *Reader) situationOf(orders []Shown, p *gate.Policy) gate.Situation {
	s := gate.Situation{Policy: p, Site: rd.cfg.Identity.Site, Now: rd.cfg.Clock.Now()}
	for _, o := range slices.Backward(orders) {
		o.recorded.UsedUp = slices.ContainsFunc(o.Limits, func(l LimitLeft) bool { return l.Per == "" && l.Left == 0 })
		s.Orders = append(s.Orders, o.recorded)
	}
	return s
}

// recorded describes an order that was added.
func (h History) recorded() gate.RecordedOrder {
	o := gate.RecordedOrder{Terms: h.Order.Unverified(), Signed: h.Order, AddedAt: h.Made.At}
	if h.Voided != nil {
		o.VoidedAt = h.Voided.At
	}
	return o
}

// overrulingOf reads the client's other orders to find out which of them overrule an order.
func (rd *Reader) overrulingOf(ctx context.Context, order Shown, p *gate.Policy) gate.Overruling {
	histories, _ := rd.histories(ctx, order.Order.Client) // an error here must not make adding the order seem to have failed
	s := rd.situationOf(nil, p)
	for _, h := range slices.Backward(histories) {
		if h.Made != nil {
			s.Orders = append(s.Orders, h.recorded())
		}
	}
	return s.Overrulings()[order.Nonce]
}
