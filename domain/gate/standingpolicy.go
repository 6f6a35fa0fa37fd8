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

// This file says what a policy, or a change of it, does to a standing order. The results are advice: no op is decided by them.

// A Lapse says when and why the policy stops accepting a standing order.
type Lapse struct {
	At  time.Time // when a key ends; zero if the policy rejects the order already
	Why string
	// Restored means that the order is from before a restore or rollback of the ledger, so no policy can accept it.
	Restored bool
	// StillAllows names the classes that go on working, because the gate decides about each class alone.
	StillAllows string
}

// LapseOf returns when and why the policy rejects a standing order; nil if it never will. It ignores the order's own expiry,
// because its guests can wait in the recycle bin beyond that.
func (p *Policy) LapseOf(now time.Time, site Site, u *signedop.Unproven[signedop.StandingOrder]) *Lapse {
	order := u.Unverified()
	_, outcomes := u.Verify(p.trustedKeys())

	if lapse := p.presentLapse(now, site, order, outcomes); lapse != nil {
		return lapse
	}
	return p.futureLapse(now, site, order, outcomes)
}

// presentLapse returns why the policy already rejects a class of an order; nil if it accepts them all.
func (p *Policy) presentLapse(now time.Time, site Site, order signedop.StandingOrder, outcomes []signedop.Outcome) *Lapse {
	var rejections, allowed []string
	for _, c := range order.Classes {
		switch a := p.accept(now, order.NotBefore, site, termsOfStandingOrder(order, c), outcomes); {
		case !a.Accepted():
			rejections = append(rejections, a.Detail)
		case len(p.rulesFor(order, c)) == 0:
			rejections = append(rejections, fmt.Sprintf("on: no rule of role %s allows %s on any of the order's targets", order.Role, c))
		default:
			allowed = append(allowed, string(c))
		}
	}

	if len(rejections) == 0 {
		return nil
	}
	return &Lapse{Why: rejections[0], Restored: order.Audience != site.Audience(), StillAllows: strings.Join(allowed, " and ")}
}

// rulesFor returns the rules that may grant a class to an order that the policy accepts.
func (p *Policy) rulesFor(order signedop.StandingOrder, c op.Class) (rules []scope) {
	recorded := RecordedOrder{Terms: order}
	named := recorded.targets(region.Set{}).region(c)

	for _, rule := range p.roles[order.Role].rules {
		if !rule.admits(orderedUnder(order)) || !slices.Contains(rule.classes, c) {
			continue
		}

		granted := targets{scope: rule}.region(c)
		if !region.And(named, granted).IsEmpty() {
			rules = append(rules, rule)
		}
	}
	return rules
}

// futureLapse returns when the end of a key leaves an order with too few signatures; nil if that never happens.
func (p *Policy) futureLapse(now time.Time, site Site, order signedop.StandingOrder, outcomes []signedop.Outcome) *Lapse {
	var keyEnds []time.Time
	for _, o := range outcomes {
		key := p.keys[o.KeyID]
		keyEnds = append(keyEnds, key.notAfter, key.revokedAt)
	}
	keyEnds = slices.DeleteFunc(keyEnds, now.After)
	slices.SortFunc(keyEnds, time.Time.Compare)

	terms := termsOfStandingOrder(order, order.Classes...)
	for _, end := range keyEnds {
		if !p.accept(end, order.NotBefore, site, terms, outcomes).Accepted() {
			return &Lapse{At: end, Why: "a key that signed it is only valid until then"}
		}
	}
	return nil
}

// Explanation returns Why, and says if the order has only ended in part.
func (l *Lapse) Explanation() string {
	if l.StillAllows == "" {
		return l.Why
	}
	return "it still allows " + l.StillAllows + ", but not its other classes: " + l.Why
}

// HasHappened reports whether the policy rejects the order already. l may be nil.
func (l *Lapse) HasHappened() bool { return l != nil && l.At.IsZero() }

// A StandingChange is what a change of the policy does to a standing order.
type StandingChange struct {
	Ends bool // otherwise its client gains a power
	What string
}

// ChangeOfStandingOrder compares a standing order under two policies. It returns nil unless the new policy ends the order, or
// lets it allow more.
func ChangeOfStandingOrder(now time.Time, before, after *Policy, u *signedop.Unproven[signedop.StandingOrder]) *StandingChange {
	site := SiteOf(u.Unverified().Audience)
	oldLapse := before.LapseOf(now, site, u)
	newLapse := after.LapseOf(now, site, u)

	gained := after.powersGivenBy(now, site, u).beyond(before.powersGivenBy(now, site, u))
	if gains := gained.inOneSentence(now); gains != "" {
		hadEnded := oldLapse.HasHappened() && oldLapse.StillAllows == ""
		if hadEnded {
			gains = "it had ended, and now " + gains
		}
		return &StandingChange{What: gains}
	}

	if !newLapse.HasHappened() {
		return nil
	}
	if oldLapse.HasHappened() && oldLapse.StillAllows == newLapse.StillAllows {
		return nil // the same classes had ended before
	}
	return &StandingChange{Ends: true, What: newLapse.Explanation()}
}

// powersGivenBy returns what one standing order lets its client do under the policy.
func (p *Policy) powersGivenBy(now time.Time, site Site, u *signedop.Unproven[signedop.StandingOrder]) Powers {
	order := RecordedOrder{Terms: u.Unverified(), Signed: u}
	return Situation{Policy: p, Site: site, Orders: []RecordedOrder{order}, Now: now}.powersOfOrders()
}

// inOneSentence joins the statements of the powers, without a full stop.
func (all Powers) inOneSentence(now time.Time) string {
	var clauses []string
	for _, s := range all.Statements(now) {
		clauses = append(clauses, strings.TrimSuffix(s.Sentence, "."))
	}
	return strings.Join(clauses, "; ")
}
