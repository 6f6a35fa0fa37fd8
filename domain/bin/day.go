package bin

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// No destroy comes as a surprise. After a new order, a late approval or an outage, people have time to keep the guest.

// maxNotice is that time, unless the whole wait is shorter.
const maxNotice = 24 * time.Hour

// An Outage is a time during which people may have been unable to keep guests.
type Outage struct {
	From  time.Time // zero: unknown
	Until time.Time
}

// noticePeriod returns how long people have after a surprise.
func (g Guest) noticePeriod() time.Duration {
	switch {
	case g.Order.AtOnce:
		return 0
	case g.Terms.Undo() > 0:
		return min(maxNotice, g.Terms.Undo())
	}
	return min(maxNotice, max(0, g.Order.NotBefore.Sub(g.Order.MadeAt)))
}

// approvedLate reports whether an approval leaves people too little time. Outside the recycle bin, the requester has chosen the
// hour, so it stays as long as it lies ahead.
func (g Guest) approvedLate(at time.Time) bool {
	if g.Order.SetAside == "" {
		return at.After(g.Day)
	}
	return at.Add(g.noticePeriod()).After(g.Day) && !g.Order.AtOnce
}

// hitBy reports whether an outage has left people too little time. A restart doesn't count unless the day passed meanwhile.
// Otherwise a service that is restarted every night would never destroy anything.
func (g Guest) hitBy(o Outage) bool {
	long := o.Until.Sub(o.From) > g.noticePeriod()/24
	coveredDay := g.State == StateWaiting && !o.Until.Before(g.Day)
	counts := o.Until.After(g.Order.MadeAt) && (long || coveredDay)
	endedLate := o.Until.Add(g.noticePeriod()).After(g.Day)
	return counts && endedLate && !g.Order.AtOnce
}

// laterDay returns the event that moves the guest's day; nil if the day stays.
func (g Guest) laterDay(l Look, policy Terms, now time.Time) *DayMoved {
	g.Terms = g.Terms.stricter(policy)
	e := &DayMoved{Terms: g.Terms, Day: roundUpToSecond(now.Add(g.noticePeriod()))}
	switch full := g.Began.Since.Add(g.Terms.Undo()); {
	case g.Terms.Undo() > 0 && full.After(g.Day):
		e.Day = roundUpToSecond(full)
		e.Cause, e.Reason = MovedByUndo, "the policy now demands "+text.DurationInWords(g.Terms.Undo())+" in the recycle bin"
	case l.Approved() && g.approvedLate(l.ApprovedAt):
		e.Cause, e.Reason = MovedByApproval, "it was approved late"
	case g.hitBy(l.Outage):
		e.Cause, e.Reason = MovedByOutage, "writ was down, so people could not keep it"
	}
	if e.Cause == "" || !e.Day.After(g.Day) {
		return nil
	}
	e.Reason = fmt.Sprintf("its day has moved to %s, because %s", formatTime(e.Day), e.Reason)
	return e
}

// Continues returns when the waiting period starts for a new order on a guest in the recycle bin. It returns false if it starts
// again.
func (g Guest) Continues(seen op.Observed) (since time.Time, ok bool) {
	if g.Began == nil || g.Restart || !g.Began.Fingerprint.matches(seen) {
		return time.Time{}, false
	}
	return g.Began.Since, true
}

// DayInBin returns the earliest day of a new order on a guest whose days count since a time.
func DayInBin(since time.Time, undo time.Duration, now time.Time) time.Time {
	return later(since.Add(undo), now.Add(min(maxNotice, undo)))
}

// DayIfApproved returns the earliest time at which the order runs if it gets its last approval now.
func (g Guest) DayIfApproved(now time.Time) time.Time {
	switch {
	case g.State == StateEntering && g.MarkedAt.IsZero() && g.Order.SetAside != "":
		return later(g.Day, now.Add(g.Terms.Undo()).Truncate(time.Second))
	case g.approvedLate(now):
		return later(g.Day, now.Add(g.noticePeriod()).Truncate(time.Second))
	}
	return g.Day
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func roundUpToSecond(t time.Time) time.Time {
	return t.Add(time.Second - 1).Truncate(time.Second).UTC()
}
