package gate

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// Under a standing order with undo, a removal is counted at once, and its guest is destroyed on its day. The order's dates and
// limits apply to the count. Its keys, its role, a void and a freeze apply to the destroy as well.

// orderedUnder returns how the ops of a standing order are ordered.
func orderedUnder(order signedop.StandingOrder) orderedBy {
	return orderedBy{standing: true, undo: order.UndoTime()}
}

// whyNoStanding explains why no rule of the role allows a standing order for a class.
func (r *role) whyNoStanding(c op.Class, order signedop.StandingOrder) string {
	i := slices.IndexFunc(r.rules, func(s scope) bool { return s.standingUndo && slices.Contains(s.classes, c) })
	switch {
	case !slices.Contains(order.Classes, c):
		return fmt.Sprintf("classes: the standing order is for %v, not for %s: allow that class in another standing order", order.Classes, c)
	case i >= 0 && (order.Undo != "" || c == op.GuestDestroy):
		undo := text.FormatDuration(r.rules[i].undo)
		return fmt.Sprintf("undo: role %s only allows %s in standing orders with an undo of at least %s: sign one with undo: %s",
			r.name, c, undo, undo)
	case order.Undo != "":
		return fmt.Sprintf("role: no rule of %s allows %s with standing_undo: true: add that to a rule with undo", r.name, c)
	}
	return fmt.Sprintf("role: no rule of %s allows %s with standing: true: sign in a role that has one", r.name, c)
}

// withBackups returns a copy of the role in which each rule with standing_undo demands the strictest backup. That backup is taken
// from the guest's rules for which counts returns true. A policy can't name a tool's own guests, so a rule for one tool also
// matches other removals, which must keep their backup.
//
// The result only sets the terms of a guest's wait, which the recycle bin enforces. Permit accepts any one rule, because the
// audit repeats it for the ops of older versions.
func (r *role) withBackups(t op.Target, facts op.Facts, counts func(scope) bool) *role {
	var strictest BackupDemand
	for _, s := range r.rules {
		if counts(s) && s.recycles(t, facts) {
			strictest = strictest.AtLeast(s.backup)
		}
	}
	strict := *r
	strict.rules = slices.Clone(r.rules)
	for i, s := range strict.rules {
		if s.standingUndo {
			strict.rules[i].backup = s.backup.AtLeast(strictest)
		}
	}
	return &strict
}

// recycles reports whether the rule puts a guest into the recycle bin.
func (s scope) recycles(t op.Target, facts op.Facts) bool {
	by, _ := s.grants(op.GuestDestroy, t, facts)
	return by != "" && s.undo > 0
}

// forRequests returns the role as it applies to a removal that people approve. No rule with standing_undo then has fewer days, or
// a lesser backup, than another rule for the guest.
func (r *role) forRequests(t op.Target, facts op.Facts) *role {
	var longest time.Duration
	for _, s := range r.rules {
		if s.recycles(t, facts) {
			longest = max(longest, s.undo)
		}
	}
	usual := r.withBackups(t, facts, func(scope) bool { return true })
	for i, s := range usual.rules {
		if s.standingUndo && s.undo < longest {
			usual.rules[i] = scope{} // messages name the other rules by their index
		}
	}
	return usual
}

// waitsBy returns the role by whose rules the guest of a document waits; nil if the policy lacks it.
func (p *Policy) waitsBy(doc signedop.Document, facts op.Facts) *role {
	if p == nil || p.roles[doc.Role] == nil {
		return nil
	}
	if doc.StandingOrder != "" {
		return p.roles[doc.Role]
	}
	return p.roles[doc.Role].forRequests(doc.Target, facts)
}

// isForStandingOrders reports whether only rules with standing_undo let the role put a guest into the recycle bin.
func (r *role) isForStandingOrders(t op.Target, facts op.Facts) bool {
	return !slices.ContainsFunc(r.rules, func(s scope) bool { return s.recycles(t, facts) && !s.standingUndo })
}

// latestExpiry returns until when the document of a counted op may be valid.
func latestExpiry(order signedop.StandingOrder, doc signedop.Document, counted time.Time) time.Time {
	if doc.SetAside != "" {
		return counted.Add(order.UndoTime() + signedop.UndoWindow)
	}
	return slices.MinFunc([]time.Time{counted.Add(LaunchWithin), order.ExpiresAt}, time.Time.Compare)
}

// checkStay returns why a guest in the recycle bin must not be destroyed under a standing order yet; empty if it may.
func (r *role) checkStay(now time.Time, order signedop.StandingOrder, doc signedop.Document, facts op.Facts, stay *op.SetAside) op.Obstacle {
	switch {
	case doc.SetAside == "":
		return op.Obstacle{}
	case stay == nil || stay.SetAside != doc.SetAside || stay.Guest != *doc.Target.Guest:
		return op.Because("set_aside: the record doesn't say that this guest was put into the recycle bin")
	case now.Before(stay.At.Add(order.UndoTime())):
		return op.Becausef("set_aside: the guest was put into the recycle bin at %s, "+
			"and the standing order only destroys it %s after that (undo)", stamp(stay.At), text.DurationInWords(order.UndoTime()))
	case now.Before(doc.NotBefore):
		return op.Becausef("not_before: the guest's day is %s, now it is %s", stamp(doc.NotBefore), stamp(now))
	}
	if _, why := r.lacksBackup(now, doc, facts, stay); why.Exists() {
		return op.Because("backup: " + why.String())
	}
	return op.Obstacle{}
}

// CoverageObstacle returns why a standing order wouldn't let a guest be destroyed on its day, if the policy and the facts stay as
// they are; empty if it would. It is pure, and allows nothing.
func CoverageObstacle(now time.Time, p *Policy, site Site, s Submission, facts op.Facts) op.Obstacle {
	a, d := Authenticate(now, p, site, s)
	if a != nil && a.standing != nil {
		d = p.coverStanding(now, site, a, facts)
	}
	if d.Reason == Standing {
		return op.Obstacle{}
	}
	// Waiting for the limit doesn't help a target that the order never covers.
	if d.Reason == LimitReached && len(s.Standing.Uses) > 1 {
		unused := *s.Standing
		unused.Uses = unused.Uses[len(unused.Uses)-1:]
		s.Standing = &unused
		if why := CoverageObstacle(now, p, site, s, facts); why.Exists() {
			return why
		}
	}
	return op.Because(cmp.Or(d.Detail, "it names no standing order"))
}

// InStandingScope reports whether a standing order's terms name a guest. Made is the guest that the client made under the VMID;
// nil if there is none. The policy and the order's record don't count here.
func InStandingScope(order signedop.StandingOrder, doc signedop.Document, made *signedop.GuestIdentity, facts op.Facts) bool {
	scope, err := scopeOf(order)
	if err != nil {
		return false
	}
	by, _ := scope.grants(doc.Class, doc.Target, facts)
	return by != "" && !notOwn(order, doc, StandingUse{Made: made}).Exists()
}
