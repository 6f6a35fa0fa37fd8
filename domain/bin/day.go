package bin

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// No destroy comes as a surprise. After a new order, a late approval or the end of a freeze, people have time to keep the guest.
// An outage pauses this notice period, but doesn't reset it. Otherwise a machine that is off every night would never destroy
// anything.

// maxNotice is the length of the notice period, unless the whole wait is shorter.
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
// hour, so an approval is only late if that hour has passed.
func (g Guest) approvedLate(at time.Time) bool {
	if g.Order.SetAside == "" {
		return at.After(g.Day)
	}
	return at.Add(g.noticePeriod()).After(g.Day) && !g.Order.AtOnce
}

// noticeLeft returns how much of the notice period was left when an outage began. It returns false if the outage didn't overlap
// the notice period, or if the guest's day has already moved to make up for it.
func (g Guest) noticeLeft(o Outage) (left time.Duration, lost bool) {
	left = min(g.noticePeriod(), g.Day.Sub(journal.Later(o.From, g.Counted)))
	return left, g.State == StateWaiting && left > 0 && o.Until.Add(left).After(g.Day)
}

// IsOwedTime reports whether the guest's day has yet to move because of an outage.
func (g Guest) IsOwedTime(o Outage) bool {
	_, lost := g.noticeLeft(o)
	return lost
}

// checkInterval returns the time between two looks at the guest. After an outage, it is short. The next leader may run on another
// machine, and then only the recorded checks show how much of the notice period has passed.
func (g Guest) checkInterval(now time.Time) time.Duration {
	if g.Cause == MovedByOutage && now.Before(g.Day) {
		return max(soon, g.noticePeriod()/12)
	}
	return checkEvery
}

// laterDay returns the event that moves the guest's day; nil if the day stays. Of several causes, the latest day wins.
func (g Guest) laterDay(l Look, policy Terms, now time.Time) *DayMoved {
	g.Terms = g.Terms.stricter(policy)
	e := &DayMoved{Terms: g.Terms, Day: g.Day}
	move := func(applies bool, day time.Time, cause Cause, why string) {
		if applies && day.After(e.Day) {
			e.Day, e.Cause = roundUpToSecond(day), cause
			e.Reason = fmt.Sprintf("its day has moved to %s, because %s", formatTime(e.Day), why)
		}
	}
	undo, afterNotice := g.Terms.Undo(), now.Add(g.noticePeriod())
	left, lost := g.noticeLeft(l.Outage)
	move(undo > 0, g.Began.Since.Add(undo), MovedByUndo, "a policy has demanded "+text.DurationInWords(undo)+" in the recycle bin")
	move(l.Approved() && g.approvedLate(l.ApprovedAt), afterNotice, MovedByApproval, "it was approved late")
	move(g.InBin() && g.approvedLate(l.UnfrozenAt), afterNotice, MovedByRelease, "the freeze has just ended")
	move(g.InBin() && g.approvedLate(l.RelaxedAt), afterNotice, MovedByRelease, "the policy has just lowered its demand for a backup")
	move(g.approvedLate(l.ReturnedAt), afterNotice, MovedByRelease, "it has just come back to a pool that its order covers")
	move(lost, now.Add(left), MovedByOutage, "writ was down, so people could not keep it")
	if e.Cause == "" {
		return nil
	}
	return e
}

// followMove applies a later day. People aren't notified of the few seconds that a restart adds.
func (g *Guest) followMove(e *DayMoved) error {
	g.Counted = e.At
	g.Slip += e.Day.Unix() - g.Day.Unix()
	if e.Cause != MovedByOutage || time.Duration(g.Slip)*time.Second > g.noticePeriod()/24 {
		g.Cause, g.Reason, g.Slip = e.Cause, e.Reason, 0
	}
	return g.moveDay(e.Day, e.Terms)
}

// Continues returns when the waiting period starts for a new order on a guest in the recycle bin. It returns false if the period
// starts over.
func (g Guest) Continues(seen op.Observed) (since time.Time, ok bool) {
	if g.Began == nil || g.Restart || !g.Began.Fingerprint.matches(seen) {
		return time.Time{}, false
	}
	return g.Began.Since, true
}

// DayInBin returns the earliest day of a new order on a guest whose days count since a time.
func DayInBin(since time.Time, undo time.Duration, now time.Time) time.Time {
	return journal.Later(since.Add(undo), now.Add(min(maxNotice, undo)))
}

// DayIfApproved returns the earliest time at which the order runs if it gets its last approval now.
func (g Guest) DayIfApproved(now time.Time) time.Time {
	switch {
	case g.State == StateEntering && g.MarkedAt.IsZero() && g.Order.SetAside != "":
		return journal.Later(g.Day, now.Add(g.Terms.Undo()).Truncate(time.Second))
	case g.approvedLate(now):
		return journal.Later(g.Day, now.Add(g.noticePeriod()).Truncate(time.Second))
	}
	return g.Day
}

func roundUpToSecond(t time.Time) time.Time {
	return t.Add(time.Second - 1).Truncate(time.Second).UTC()
}
