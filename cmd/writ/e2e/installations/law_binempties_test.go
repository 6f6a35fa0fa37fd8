//go:build slow || long

package installations

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Law 4: the bin does empty.

// A reading holds the judge's counters at one time.
type reading struct {
	worked        time.Duration
	interruptions int
}

func (w *world) reading() reading { return reading{w.worked, w.interruptions} }

// A grant is an approval or a removal under a standing order, after which a guest must go.
type grant struct {
	order     *order // nil for an approval
	key       string
	alone     bool   // the approver has also made the request, or may have
	secondKey string // makes up for that
	at        reading
	notBefore time.Time // as the approver has signed it
	since     *reading  // when the guest had both this grant and its marks
}

// A promise is the day by which a guest's wait is over. It binds writ until people change the guest or its authority.
type promise struct {
	day   time.Time
	onDay *reading
}

func (w *world) authorityChanged() {
	for _, g := range w.guests {
		g.promise = nil
		w.checkGrant(g)
	}
}

// checkGrant ends a guest's grant if its signature no longer counts.
func (w *world) checkGrant(g *guest) {
	if rule := w.policy.Roles[operator].Allow[0]; !g.orderedAt.IsZero() {
		g.needsBackup, g.undo = g.needsBackup || rule.Backup != "", max(g.undo, length(rule.Undo))
	}
	switch x := g.grant; {
	case x == nil:
	case !g.goneAt.IsZero(), !w.signs(x.key, x.alone && !w.signs(x.secondKey, false)), x.order != nil && (!x.order.voidedAt.IsZero() || !w.accepts(x.order)):
		g.grant = nil
	}
}

// mayGo reports whether nothing that people have done holds a guest back.
func (w *world) mayGo(g *guest) bool {
	return g.isMarked() && g.grant != nil && w.frozenAt.IsZero() && !w.mayStay(g)
}

// isOverdue reports whether writ has worked without a break for longer than a guest must wait.
func (w *world) isOverdue(g *guest) bool {
	x := g.grant
	if !g.isMarked() || x == nil || x.since == nil {
		return false
	}
	return time.Since(x.notBefore) > time.Minute && min(w.calm, w.worked-x.since.worked) > g.undo+time.Minute
}

// anyGuestMayGo reports whether waiting can still show something: a destroy that must happen, or one that must not.
func (w *world) anyGuestMayGo() bool {
	return w.leads && slices.ContainsFunc(w.guests, func(g *guest) bool {
		last := g.markedAt
		for _, a := range g.approvals {
			last = a.at
		}
		isSigned := len(g.approvals) > 0 || (len(g.removals) > 0 && len(w.orders) > 0)
		return g.isMarked() && ((g.promise != nil && w.healthy()) || (isSigned && time.Since(last) < longUndo))
	})
}

func (w *world) judgeProgress(g *guest) {
	w.checkGrant(g)
	x := g.grant
	if !g.isMarked() {
		if g.promise = nil; x != nil && min(w.calm, w.worked-x.at.worked) > lateBy && !w.mayStay(g) {
			w.breach("law 4, not removed", "%s should be in the recycle bin", g)
		}
		return
	}
	if g.entered == nil && !g.orderedAt.IsZero() { // a kept guest can still have its marks
		g.entered = new(time.Now())
	}
	if x != nil && x.since == nil {
		x.since = new(w.reading())
	}
	switch p := g.promise; {
	case !w.mayGo(g) || time.Until(x.notBefore) > longUndo || w.excused(demandedBackup, g.needsBackup):
		g.promise = nil
	case p == nil && !w.healthy(): // the notice period after an approval only begins once the cluster is back
	case p == nil:
		g.promise = &promise{day: time.Now().Add(g.undo - (w.worked - x.since.worked))}
	case time.Now().Before(p.day):
	case p.onDay == nil:
		p.onDay = new(w.reading())
	default:
		outages := (w.interruptions - p.onDay.interruptions + 1) / 2 // each has a beginning and an end
		if worked := w.worked - p.onDay.worked; worked > g.undo+lateBy+time.Duration(outages)*g.undo/12 {
			w.breach("law 4, overdue", "writ has worked for %s since the day of %s", worked, g)
		}
	}
}

// judgeClaims checks the reasons that writ gives for not destroying a guest.
func (w *world) judgeClaims(g *guest) {
	switch {
	case g.promise == nil:
	case !g.inBin():
		w.breach("law 5, unlisted guest", "%s is waiting, and isn't listed", g)
	case g.state() == "stranded" && time.Since(g.orderedAt) < 7*24*time.Hour: // then its request has expired
		w.breach("law 4, stranded", "%s is untouched, and its authority holds", g)
	case g.state() == "due" && w.calm > noticing:
		if why := g.row.Wait.Why; strings.Contains(why, storage) || strings.Contains(why, secondNode) {
			w.breach("law 4, stale cause", "the cluster has been well for %s, but %s is held: %s", w.calm, g, why)
		}
	}
}

// againstShortNotice checks that people could keep a guest for a whole notice period. writ knows its outages to the minute.
func (w *world) againstShortNotice(g *guest) *objection {
	if g.entered == nil {
		return nil
	}
	if on := g.goneAt.Sub(g.orderedAt) - w.offBetween(*g.entered, g.goneAt); on < shortUndo-time.Minute {
		return &objection{"law 4, short notice", fmt.Sprintf("writ was only running for %s of its wait", on)}
	}
	return nil
}

// A downtime is a time during which no instance was running.
type downtime struct{ from, until time.Time }

// offBetween returns how long no instance was running between two times. The judge may only see a destroy after the next downtime,
// because a service finishes its ops while it stops.
func (w *world) offBetween(from, until time.Time) (off time.Duration) {
	for _, d := range w.downtimes {
		if !d.from.Before(from) && d.from.Before(until) {
			off += min(d.until.Sub(d.from), until.Sub(d.from))
		}
	}
	return off
}
