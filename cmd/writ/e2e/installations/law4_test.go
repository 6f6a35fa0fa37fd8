package installations

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Law 4: the bin does empty.

const (
	// lateBy is how long writ may work after a guest's day and its notice period.
	lateBy = 5 * time.Minute
	// noticing is the minute in which writ must notice a change of the cluster, and the time to act on it.
	noticing = 75 * time.Second
)

// A reading holds the judge's counters at one time.
type reading struct {
	off, worked   time.Duration
	interruptions int
}

func (w *world) reading() reading { return reading{w.off, w.worked, w.interruptions} }

// A promise is writ's word that a guest goes on a day. It binds writ until people change the guest or its authority.
type promise struct {
	day   time.Time
	onDay *reading
}

func (w *world) authorityChanged() {
	for _, g := range w.guests {
		g.promise = nil
	}
}

// mayGo reports whether nothing that people have decided holds a guest back.
func (w *world) mayGo(g *guest) bool {
	return g.waits() && g.row.Missing == "" && !w.standing.Freeze.Frozen
}

func (w *world) anyGuestMayGo() bool {
	return w.leads && slices.ContainsFunc(w.guests, func(g *guest) bool {
		return w.mayGo(g) && time.Since(g.row.Wait.Day) < w.patience(g)
	})
}

// hasAuthority reports whether all signatures for a guest still count.
func (w *world) hasAuthority(g *guest) bool {
	for _, o := range w.orders {
		if o.Nonce == g.row.Standing.Order {
			return o.voidedAt.IsZero() && o.refusedAt.IsZero() && w.counts(o.key, time.Now())
		}
	}
	return !slices.ContainsFunc(g.approvals, func(a approval) bool { return !w.counts(a.key, time.Now()) })
}

func (w *world) judgeProgress(g *guest) {
	if !g.inBin() {
		g.promise = nil
		return
	}
	if g.entered == nil {
		g.entered = new(w.reading())
	}
	g.needsBackup = g.needsBackup || w.policy.Roles[operator].Allow[0].Backup != ""
	if why := g.row.Wait.Why; g.state() == "due" && w.calm > noticing && !g.needsBackup && !g.touched {
		if strings.Contains(why, storage) || strings.Contains(why, secondNode) {
			w.breach("law 4, stale cause", "the cluster has been well for %s, but %s is held: %s", w.calm, g, why)
		}
	}
	switch p := g.promise; {
	case g.touched || g.needsBackup || !w.hasAuthority(g):
		g.promise = nil
	case p == nil:
		if w.mayGo(g) {
			g.promise = &promise{day: g.row.Wait.Day}
		}
	case g.state() == "stranded" && time.Since(g.orderedAt) < 7*24*time.Hour:
		w.breach("law 4, stranded", "%s is untouched, and its authority holds", g)
	case time.Now().Before(p.day) || g.state() == "stranded":
	case p.onDay == nil:
		p.onDay = new(w.reading())
	default:
		notice := w.noticePeriod(g)
		outages := (w.interruptions - p.onDay.interruptions + 1) / 2 // each has a beginning and an end
		if worked := w.worked - p.onDay.worked; worked > notice+lateBy+time.Duration(outages)*notice/12 {
			w.breach("law 4, overdue", "writ has worked for %s since the day of %s. %s", worked, g, g.row.Wait.Why)
		}
	}
}

func (w *world) noticePeriod(g *guest) time.Duration {
	for _, o := range w.orders {
		if o.Nonce == g.row.Standing.Order {
			return max(length(o.Undo), length(w.policy.Roles[operator].Allow[0].Undo))
		}
	}
	return longUndo
}

// againstShortNotice checks that people could keep a guest for a whole notice period. writ knows its outages to the minute.
func (w *world) againstShortNotice(g *guest) *objection {
	if g.entered == nil {
		return nil
	}
	if on := g.goneAt.Sub(g.orderedAt) - (w.off - g.entered.off); on < shortUndo-time.Minute {
		return &objection{"law 4, short notice", fmt.Sprintf("writ was only running for %s of its wait", on)}
	}
	return nil
}

// patience returns how long after its day the judge waits for a guest.
func (w *world) patience(g *guest) time.Duration {
	if g.promise == nil || !w.healthy() {
		return time.Minute
	}
	return longUndo + 2*lateBy
}
