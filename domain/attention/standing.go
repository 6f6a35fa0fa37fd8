package attention

import (
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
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

// orderNotice is how long before its end a standing order is listed.
const orderNotice = 30 * 24 * time.Hour

// OfEndingOrders lists the standing orders that are about to end or have ended, unless people have voided or replaced them. orders
// has the newest first.
func OfEndingOrders(orders []standing.Shown, now time.Time) (all []Entry) {
	for i := range orders {
		s := &orders[i]
		succeeds := func(newer standing.Shown) bool {
			lacks := func(c op.Class) bool { return !slices.Contains(newer.Order.Classes, c) }
			outlasts := newer.State != standing.StateVoid && !newer.Order.ExpiresAt.Before(s.Order.ExpiresAt)
			return outlasts && newer.Order.HasTargetsOf(s.Order) && !slices.ContainsFunc(s.Order.Classes, lacks)
		}
		if s.State == standing.StateVoid || s.RenewedBy != "" || slices.ContainsFunc(orders[:i], succeeds) {
			continue
		}
		if e, ends := endOfOrder(s, now); ends {
			e.Subject = s.Nonce.Short()
			all = append(all, e)
		}
	}
	return all
}

// endOfOrder returns the entry for what ends an order: the policy, another order, a key, a limit or its date.
func endOfOrder(s *standing.Shown, now time.Time) (_ Entry, ends bool) {
	o := &s.Order
	what := "The standing order for " + o.Client
	remedy := fmt.Sprintf("Without it, each removal needs an approval. To renew it: writ standing renew %.8s", string(s.Nonce))
	replace := fmt.Sprintf("Sign a new one, and void this one: writ standing void %.8s --reason TEXT", string(s.Nonce))
	if !o.IsRenewable() {
		remedy = "Without it, each operation needs an approval. " + replace
	}

	switch l := s.Lapse; {
	case l.HasHappened() && l.Restored:
		return Entry{
			Kind: Tool, Notify: IfLasting, Text: what + " has ended for good, because writ was restored from an older copy", Remedy: replace,
		}, true
	case l.HasHappened() && l.StillAllows != "":
		return Entry{Kind: Tool, Notify: IfLasting, Text: what + " has ended in part: " + l.Explanation(), Remedy: replace}, true
	case l.HasHappened():
		return Entry{
			Kind: Tool, Notify: IfLasting, Text: what + " has ended, because the policy rejects it: " + l.Why,
			Remedy: "It works again if the policy accepts it again. " + replace,
		}, true
	case s.Overruled.Wholly && s.Overruled.Ended:
		return Entry{Kind: Tool, Notify: IfLasting, Text: what + " " + s.Overruled.Text, Remedy: remedy}, true
	case l != nil && l.At.Before(o.LastDestroy()) && l.At.Sub(now) <= orderNotice:
		return expiry(OrderEnds, "A key that signed the standing order for "+o.Client, l.At, now,
			"That ends the order, and strands its guests in the recycle bin. Sign it again with another key"), true
	}

	left := o.ExpiresAt.Sub(now)
	for _, l := range s.Limits {
		if left > 0 && l.Per == "" && l.Left <= l.Ops/10 {
			return Entry{
				Kind: OrderEnds, Edition: fmt.Sprint("used up: ", l.Left == 0), Remedy: replace,
				Text: fmt.Sprintf("%s has %d of its %s left", what, l.Left, count(l.Ops, "operation", "operations")),
			}, true
		}
	}

	e := expiry(OrderEnds, what, o.ExpiresAt, now, remedy)
	// The signers of a short order expect it to expire. So the entry sends no notice, and disappears when the order expires.
	if o.ExpiresAt.Sub(o.NotBefore) <= orderNotice {
		e.Notify = Elsewhere
		return e, left > 0
	}
	return e, -week <= left && left <= orderNotice
}
