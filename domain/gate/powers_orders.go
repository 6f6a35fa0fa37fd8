package gate

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/internal/region"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A RecordedOrder is a standing order, and what has happened to it.
type RecordedOrder struct {
	Terms signedop.StandingOrder
	// Signed has its signatures. If it is nil, enough people are assumed to sign.
	Signed            *signedop.Unproven[signedop.StandingOrder]
	AddedAt, VoidedAt time.Time
	UsedUp            bool // a limit without a period is reached
}

func (o *RecordedOrder) endsAt() time.Time {
	if !o.VoidedAt.IsZero() && o.VoidedAt.Before(o.Terms.ExpiresAt) {
		return o.VoidedAt
	}
	return o.Terms.ExpiresAt
}

func (o *RecordedOrder) hasEnded(now time.Time) bool {
	return !o.VoidedAt.IsZero() || !now.Before(o.Terms.ExpiresAt)
}

func (o *RecordedOrder) targets(when region.Set) targets {
	s, _ := scopeOf(o.Terms) // a malformed order has no targets
	return targets{scope: s, order: o, when: when}
}

func since(t time.Time) region.Set { return region.AtLeast("time", t.Unix()) }

// ifLater returns a time, or zero if it has come.
func (s Situation) ifLater(t time.Time) time.Time {
	if t.After(s.Now) {
		return t
	}
	return time.Time{}
}

// powersOfOrders includes the powers that have no target left.
func (s Situation) powersOfOrders() (all Powers) {
	for i := range slices.Backward(s.Orders) {
		if o := &s.Orders[i]; !o.hasEnded(s.Now) && !o.UsedUp && s.Policy != nil && s.Policy.roles[o.Terms.Role] != nil {
			for _, c := range o.Terms.Classes { // the gate can accept one class of an order, and reject another
				all = append(all, s.powersOfOrder(i, c)...)
			}
		}
	}
	return all
}

func (s Situation) powersOfOrder(i int, c op.Class) (all Powers) {
	o := &s.Orders[i]
	valid, from, until := s.validity(i, c)
	if until.IsZero() {
		return nil
	}

	lifted := region.And(region.Any(o.Terms.Kept, regionOfGuest), region.Flag("kept before "+string(o.Terms.Nonce)))
	own := o.targets(region.And(valid, region.Or(region.Not(region.Flag("kept")), lifted)))
	p := power{route: byStandingOrder, actor: o.Terms.Client, role: o.Terms.Role, class: c, order: &o.Terms, from: s.ifLater(from), until: until}
	rules := s.Policy.rulesFor(o.Terms, c)
	if c == op.GuestDestroy {
		p.undo, p.except = o.Terms.UndoTime(), s.overruling(i)
	}

	var stricter []stricterRule
	for _, rule := range rules {
		if p.undo > 0 {
			stricter = append(stricter, stricterRule{targets{scope: rule}, binTerms{backup: rule.backup}})
		}
	}

	for _, rule := range rules {
		p.on = []targets{own, {scope: rule}}
		all = append(all, p.splitByTerms(stricter)...)
	}
	return all
}

// validity returns the times from now on at which a standing order accepts new ops of a class, and their bounds.
// The bounds are zero if there is no such time.
func (s Situation) validity(i int, c op.Class) (valid region.Set, from, until time.Time) {
	o, p := &s.Orders[i], s.Policy
	begin, end := o.Terms.NotBefore.Add(-p.skew), o.Terms.ExpiresAt
	for _, later := range s.Orders[i+1:] {
		begins := later.Terms.NotBefore
		if later.Terms.Renews(o.Terms) && begins.Before(end) && !later.endsAt().Before(begins) {
			end = begins
		}
	}

	var outcomes []signedop.Outcome
	if o.Signed != nil {
		_, outcomes = o.Signed.Verify(p.trusted)
	}

	times := []time.Time{s.Now, begin, end}
	for _, signature := range outcomes {
		k := p.keys[signature.KeyID]
		times = append(times, k.notBefore, k.notAfter, k.revokedAt)
	}
	slices.SortFunc(times, time.Time.Compare)

	terms := termsOfStandingOrder(o.Terms, c)
	refused, _ := p.checkPlaceAndTime(o.Terms.NotBefore, s.Site, terms)
	valid = region.Or()
	for n, t := range times {
		inPeriod := !t.Before(s.Now) && !t.Before(begin) && t.Before(end)
		if inPeriod && refused == "" && (o.Signed == nil || p.accept(t, t, s.Site, terms, outcomes).Accepted()) {
			if until.IsZero() {
				from = t
			}
			until = times[n+1]
			valid = region.Or(valid, region.And(since(t), region.Not(since(until))))
		}
	}
	return valid, from, until
}

// overruling returns the guests that orders with undo take from an order. It follows decidersOf and orderFor in package standing.
func (s Situation) overruling(i int) (all []targets) {
	o := &s.Orders[i]
	for n := range s.Orders {
		other := &s.Orders[n]
		begins := other.Terms.NotBefore.Add(-MaxClockSkew)
		outranks := n > i
		if o.Terms.Undo == "" {
			outranks = !o.AddedAt.After(other.endsAt())
		}
		if outranks && other.Terms.Client == o.Terms.Client && other.Terms.Undo != "" && other.endsAt().After(begins) {
			t := other.targets(since(begins))
			t.from = s.ifLater(begins)
			all = append(all, t)
		}
	}
	return all
}

// OfOrders returns the powers that standing orders give.
func (all Powers) OfOrders() Powers {
	return all.where(func(p power) bool { return p.route == byStandingOrder })
}

// WithoutOrders drops the powers of standing orders that are barred for a reason outside the situation, such as a guest's keep. For
// the orders that people could still sign, isBarred gets nil.
func (all Powers) WithoutOrders(isBarred func(*signedop.StandingOrder, op.Class) bool) Powers {
	return all.where(func(p power) bool { return (p.order == nil && p.route != byDelegation) || !isBarred(p.order, p.class) })
}

// An Overruling says that a standing order covers fewer removals than it names, because orders with undo decide about them.
type Overruling struct {
	Text   string // completes "The standing order ..."
	Wholly bool   // it covers no removal
	Ended  bool   // one of those orders has ended, so people are asked instead
}

// Overrulings returns the standing orders that others overrule.
func (s Situation) Overrulings() map[op.Nonce]Overruling {
	byNonce := make(map[op.Nonce]Powers)
	for _, p := range s.powersOfOrders().where(func(p power) bool { return p.class == op.GuestDestroy }) {
		byNonce[p.order.Nonce] = append(byNonce[p.order.Nonce], p)
	}

	all := make(map[op.Nonce]Overruling)
	for nonce, powers := range byNonce {
		o := Overruling{Wholly: len(powers.usable()) == 0}
		left := region.Any(powers, func(p power) region.Set { return power{class: p.class, on: p.on}.region() })

		var others []string
		for _, t := range slices.Backward(powers[0].except) { // the newest order decides
			taken := t.region(op.GuestDestroy)
			if t.order == nil || !t.from.IsZero() || region.And(left, taken).IsEmpty() {
				continue
			}

			left = region.And(left, region.Not(taken))
			other := fmt.Sprintf("standing order %.8s overrules it for %s", t.order.Terms.Nonce, t.guestsInWords())
			if t.order.hasEnded(s.Now) {
				other, o.Ended = other+", even though that order has ended", true
			}
			others = append(others, other)
		}

		o.Text = "covers fewer removals than it names: "
		if o.Wholly {
			o.Text = "covers no removal: "
		}
		o.Text += strings.Join(others, "; ")
		if len(others) > 0 {
			all[nonce] = o
		}
	}
	return all
}
