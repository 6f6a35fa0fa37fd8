package audit

import (
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// These checks are for standing orders with undo. They share no code with the gate or the desks, which could have the same mistake.

// skipsBin describes a counted document that doesn't fit its standing order's undo. It returns empty texts if it does.
func skipsBin(terms signedop.StandingOrder, doc signedop.Document, counted time.Time) (expected, found string) {
	undo := terms.UndoTime()
	switch {
	case undo == 0 && doc.SetAside != "":
		return "no guest in the recycle bin, as the standing order has no undo", "one that goes there"
	case undo == 0 || doc.Class != op.GuestDestroy:
		return "", ""
	case doc.SetAside == "":
		return "a guest that waits in the recycle bin for " + text.DurationInWords(undo), "one that doesn't go there"
	case doc.ExpiresAt.After(counted.Add(undo + signedop.UndoWindow)):
		return "a document that expires within a week of its guest's day", "one that is valid until " + stamp(doc.ExpiresAt)
	}
	return "", ""
}

// checkDays reports a destroy that was launched before its guest's days in the recycle bin had passed.
func (w *opsAuditor) checkDays(ev *eventstore.Recorded, s *opState, terms signedop.StandingOrder) {
	undo, launched := terms.UndoTime(), s.op.Launching.At
	if undo == 0 || s.op.Started.Class != op.GuestDestroy {
		return
	}
	expected := "a guest that has been in the recycle bin for " + text.DurationInWords(undo)
	switch stay := w.setAside(s.writ); {
	case stay == nil || stay.Guest != *s.op.Started.Target.Guest:
		w.find(StandingExceeded, ev, s.op.OpID, expected, "one that was not there")
	case launched.Sub(stay.At) < undo:
		found := fmt.Sprintf("one that was put there at %s, and launched at %s", stamp(stay.At), stamp(launched))
		w.find(StandingExceeded, ev, s.op.OpID, expected, found)
	}
}

// renewedUses returns when ops were counted under the orders that a new one renews, the oldest first. It omits those that
// no limit of the new order can reach.
func (s *standingOrders) renewedUses(terms signedop.StandingOrder) (times []time.Time) {
	var longest time.Duration
	for _, l := range terms.Limits {
		per, _ := l.Period()
		longest = max(longest, per)
	}
	for _, o := range s.orders {
		if o.order != nil && terms.Renews(o.order.Unverified()) {
			recent := countWithin(o.times, terms.NotBefore.Add(-gate.MaxClockSkew), longest)
			times = append(times, o.times[len(o.times)-recent:]...)
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times
}

// overRenewedLimit describes how an order's newest use exceeds a limit for a period, together with the uses of the orders that it
// renews; empty if it doesn't.
func (o *standingOrder) overRenewedLimit() op.Obstacle {
	last := o.times[len(o.times)-1]
	for _, l := range o.order.Unverified().Limits {
		per, _ := l.Period()
		if n := countWithin(o.renewed, last, per) + countWithin(o.times, last, per); per > 0 && n > l.Ops {
			return op.Becausef("%d ops %s counted, with those of the order that it renews", n, inWords(l.Per))
		}
	}
	return op.Obstacle{}
}

// rulesFor returns the rules of a role that can apply to a document for the recycle bin.
func rulesFor(doc signedop.Document, rules []gate.Rule) []gate.Rule {
	return slices.DeleteFunc(rules, func(r gate.Rule) bool { return doc.StandingOrder != "" && !r.StandingUndo })
}
