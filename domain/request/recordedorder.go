package request

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// recordedOrders implements keeper.Orders.
type recordedOrders struct{ reader *Reader }

func (o recordedOrders) Order(ctx context.Context, n op.Nonce) (keeper.Order, error) {
	h, err := o.reader.load(ctx, n)
	return recordedOrder{o.reader, h}, err
}

// A recordedOrder implements keeper.Order.
type recordedOrder struct {
	reader  *Reader
	history History
}

func (o recordedOrder) Document() signedop.Document { return o.history.Order }

func (o recordedOrder) Plan() op.Plan { return o.history.Made.Plan }

func (o recordedOrder) PolicySerial() uint64 { return o.history.Made.PolicySerial }

func (o recordedOrder) Approvals(ctx context.Context, g bin.Guest, p *gate.Policy) (int, time.Time, error) {
	if o.history.isStanding() {
		return 1, o.history.Made.At, nil // the counted use is the only approval
	}

	since, err := o.reader.approvedSince(ctx, o.history, g, p, o.reader.cfg.Clock.Now())
	return len(o.history.Approvals), since, err
}

func (o recordedOrder) Covers(ctx context.Context, p *gate.Policy, facts op.Facts) (bool, error) {
	in, err := o.reader.loadAuthority(ctx, o.history)
	return err == nil && in.whyOutOfScope(p, facts, o.reader.cfg.Clock.Now()) == "", err
}

func (o recordedOrder) AwaitsShutdown(ctx context.Context) (bool, error) {
	return o.reader.awaitsShutdown(ctx, o.history)
}

func (o recordedOrder) WhyUncovered(ctx context.Context, p *gate.Policy) (string, error) {
	h, rd := o.history, o.reader
	if !h.isStanding() {
		return "", nil
	}

	record, err := rd.standingRecord(ctx, h.Order.StandingOrder)
	if err != nil {
		return "", err
	}
	raw, err := h.Envelope()
	if err != nil {
		return "", err
	}

	record.Frozen = "" // the keeper holds the guest meanwhile
	sub := gate.Submission{Intent: h.Order.Intent(), Envelope: raw, Standing: &record}
	_, no := gate.Authenticate(rd.cfg.Clock.Now(), p, rd.cfg.Identity.Site, sub)
	if no.Reason == gate.StandingVoid {
		return "it was voided " + record.Voided, nil
	}
	return journal.FitText(no.Detail), nil
}
