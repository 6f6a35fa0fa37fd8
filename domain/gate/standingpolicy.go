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

	var rejected, works []string
	for _, c := range order.Classes {
		switch a := p.accept(now, order.NotBefore, site, termsOfStandingOrder(order, c), outcomes); {
		case !a.Accepted():
			rejected = append(rejected, a.Detail)
		case len(p.rulesFor(order, c)) == 0:
			rejected = append(rejected, fmt.Sprintf("on: no rule of role %s allows %s on any of the order's targets", order.Role, c))
		default:
			works = append(works, string(c))
		}
	}
	if len(rejected) > 0 {
		return &Lapse{Why: rejected[0], Restored: order.Audience != site.Audience(), StillAllows: strings.Join(works, " and ")}
	}

	terms := termsOfStandingOrder(order, order.Classes...)
	var ends []time.Time
	for _, o := range outcomes {
		ends = append(ends, p.keys[o.KeyID].notAfter, p.keys[o.KeyID].revokedAt)
	}
	slices.SortFunc(ends, time.Time.Compare)

	for _, end := range slices.DeleteFunc(ends, now.After) {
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

// rulesFor returns the rules that may grant a class to an order that the policy accepts.
func (p *Policy) rulesFor(order signedop.StandingOrder, c op.Class) []scope {
	named := (&RecordedOrder{Terms: order}).targets(region.Set{}).region(c)
	return slices.DeleteFunc(slices.Clone(p.roles[order.Role].rules), func(s scope) bool {
		return !s.admits(under(order)) || !slices.Contains(s.classes, c) || region.And(named, targets{scope: s}.region(c)).IsEmpty()
	})
}

// A StandingChange is what a change of the policy does to a standing order.
type StandingChange struct {
	Ends bool // otherwise its client gains a power
	What string
}

// ChangeOfStandingOrder compares a standing order under two policies. It returns nil unless the new policy ends the order, or
// lets it allow more.
func ChangeOfStandingOrder(now time.Time, before, after *Policy, u *signedop.Unproven[signedop.StandingOrder]) *StandingChange {
	order := u.Unverified()
	site := SiteOf(order.Audience)
	was, is := before.LapseOf(now, site, u), after.LapseOf(now, site, u)
	under := func(p *Policy) Powers {
		return Situation{Policy: p, Site: site, Orders: []RecordedOrder{{Terms: order, Signed: u}}, Now: now}.powersOfOrders()
	}
	var gains []string
	for _, s := range under(after).beyond(under(before)).Statements(now) {
		gains = append(gains, strings.TrimSuffix(s.Sentence, "."))
	}
	switch what := strings.Join(gains, "; "); {
	case what != "" && was.HasHappened() && was.StillAllows == "":
		return &StandingChange{What: "it had ended, and now " + what}
	case what != "":
		return &StandingChange{What: what}
	case is.HasHappened() && (!was.HasHappened() || was.StillAllows != is.StillAllows):
		return &StandingChange{Ends: true, What: is.Explanation()}
	}
	return nil
}
