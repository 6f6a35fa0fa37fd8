package doctor

import (
	"context"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

// checkStandingOrders warns of standing orders in force that cover more than their signers may think.
func (dr *doctor) checkStandingOrders(ctx context.Context) {
	for _, s := range dr.askStandingOrders(ctx) {
		state := standing.State(s.State)
		signed, err := signedop.ParseStandingOrder(s.Envelope)
		if err != nil || state == standing.StateVoid || state == standing.StateExpired {
			continue
		}

		if warning := gate.TermsWarning(signed.Unverified()); warning != "" {
			id := signed.Unverified().Nonce.Short()
			dr.diagnosis.add(Warn, "standing orders", "sign the terms that you mean, and run: writ standing void "+id+" --reason TEXT",
				"standing order %s for %s: %s", id, s.Client, warning)
		}
	}
}

// askStandingOrders returns nothing if no service is running, or the caller may not read its standing orders.
func (dr *doctor) askStandingOrders(ctx context.Context) []requests.StandingOrder {
	c, err := dr.service()
	if err != nil || !dr.serviceAnswers {
		return nil
	}

	dr.progress("read the standing orders")
	ctx, cancel := context.WithTimeout(ctx, readyTime)
	defer cancel()

	var list requests.StandingList
	if err := c.Get(ctx, "/v1/standing?recent=true&envelopes=true", &list); err != nil {
		return nil
	}
	return list.StandingOrders
}
