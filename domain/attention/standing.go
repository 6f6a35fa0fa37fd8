package attention

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/standing"
)

// OfFreeze lists a freeze of standing orders and the recycle bin.
func OfFreeze(r standing.Registry) []Entry {
	if !r.IsFrozen() {
		return nil
	}
	return []Entry{{
		Kind: Frozen, Edition: fmt.Sprint(r.Frozen.Freeze, " ", r.Frozen.At.Unix()), View: "freeze",
		Text:   gate.Subject(r.Frozen.By) + " has frozen standing orders and the recycle bin",
		Remedy: "When the danger is over, end the freeze on the web page, or see writ freeze --help",
	}}
}

// orderNotice is how long before its end a standing order with undo is listed.
const orderNotice = 30 * 24 * time.Hour

// OfEndingOrders lists the standing orders with undo that end within 30 days, or have ended within a week. A newer order for
// the same client ends the entry. orders has the newest first.
func OfEndingOrders(orders []standing.Shown, now time.Time) (all []Entry) {
	covered := make(map[string]time.Time) // until when, by client
	for i := range orders {
		s := &orders[i]
		o := &s.Order
		if o.Undo == "" || s.State == standing.StateVoid {
			continue
		}
		if s.RenewedBy != "" || !covered[o.Client].Before(o.ExpiresAt) {
			continue
		}
		covered[o.Client] = o.ExpiresAt
		// The signers of a short order know that it ends. So it sends no notice, and leaves the list with its end.
		isShort := o.ExpiresAt.Sub(o.NotBefore) <= orderNotice
		left := o.ExpiresAt.Sub(now)
		if left > orderNotice || left < -week || (isShort && left <= 0) {
			continue
		}
		e := expiry(OrderEnds, "The standing order for "+o.Client, o.ExpiresAt, now,
			fmt.Sprintf("Without it, each removal needs an approval. To renew it: writ standing renew %.8s", string(s.Nonce)))
		e.Subject = s.Nonce.Short()
		if isShort {
			e.Notify = Elsewhere
		}
		all = append(all, e)
	}
	return all
}
