package bin

import (
	"cmp"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

const (
	// checkEvery is the interval between looks at a guest. Most hosts keep their tasks for longer.
	checkEvery = 24 * time.Hour
	// nodeCheckEvery is the longest pause while a node is off.
	nodeCheckEvery = 30 * time.Minute
	// soon is the pause while the guest waits for something that the ledger will show.
	soon = 2 * time.Second
)

// Next returns the next step for a guest. Policy has the terms of the policy in force. When in doubt, the guest stays.
func Next(g Guest, l Look, policy Terms, now time.Time) Step {
	switch g.State { //nolint:exhaustive // the others have an order that may still run
	case StateNone, StateGone:
		return Step{}
	case StateLeaving:
		return g.leave(l, now)
	case StateKept:
		return g.recheck(l, now)
	}

	if g.Detaching != nil {
		return g.endDetach(l, now)
	}
	if s, decided := g.followOp(l, now); decided {
		return s
	}
	if l.Halted != "" { // the clock may be wrong, or the ledger an old copy
		return Step{Why: l.Halted, At: now.Add(soon)}
	}
	if e := cmp.Or(g.judge(l), g.expire(l, now)); e != nil {
		return record(e)
	}

	switch g.State { //nolint:exhaustive // followOp has decided about destroying
	case StateEntering:
		return g.enter(l, policy, now)
	case StateStranded:
		l.Wanted = l.Wanted || g.hasRestoredKeepAfter(journal.Later(l.SeenAt, g.Check.OffAt))
		return g.lookDaily(l, now)
	}

	if l.Uncovered != "" {
		return record(g.strand(l, StrandedRefused, "its standing order no longer covers it (%s)", l.Uncovered))
	}
	if moved := g.laterDay(l, policy, now); moved != nil {
		return record(moved)
	}

	demand := g.Terms.stricter(policy).BackupDemand
	switch {
	case now.Before(g.Day) || !l.Approved():
		return g.wait(l, demand.Backup, now)
	case g.State == StateWaiting:
		return record(&DayCame{})
	}
	return g.release(l, demand, now)
}

func record(e Event) Step { return Step{Do: Record, Event: e} }

// Name returns what people call the guest or volume.
func (g Guest) Name() string {
	if t := g.Order.Target; t.Guest != nil {
		return cmp.Or(g.Order.Identity.Name, fmt.Sprintf("%s %d", t.Guest.Type, t.Guest.VMID))
	}
	return g.Order.Target.Volume
}

// guestName returns the name of the guest that is looked at.
func (g Guest) guestName() string {
	if g.Order.Target.Guest == nil {
		return "the owner of " + g.Name()
	}
	return g.Name()
}

func (g Guest) strand(l Look, cause Cause, format string, args ...any) Event {
	return &Stranded{Cause: cause, Reason: fmt.Sprintf(format, args...), MarkedAt: l.MarkedAt}
}

// judge returns the event that a look at the guest demands; nil if there is none.
func (g Guest) judge(l Look) Event {
	seen := l.Guest
	if seen == nil {
		return nil
	}

	neverOff := g.Order.Running && g.Check.OffAt.IsZero()
	marked := !l.MarkedAt.IsZero() || g.hasBinNote(seen.Observed)
	switch {
	case g.isGone(seen.Observed):
		return &Vanished{}
	case l.AwaitsStop:
		return nil
	case marked && !seen.Protection:
		return &Kept{By: ByHand, Cause: KeptUnprotected, Reason: g.Name() + " is in use again, " + op.SoItWasKept}
	case g.isRunning(seen.Observed) && !neverOff:
		return &Kept{By: ByBin, Cause: KeptStarted, Reason: g.Name() + " is in use again, " + op.SoItWasKept}
	case seen.Started != "":
		reason := fmt.Sprintf("%s was started or replaced since, %s (%s)", g.guestName(), op.SoItWasKept, seen.Started)
		return &Kept{By: ByBin, Cause: KeptStarted, Reason: reason}
	case g.State == StateStranded:
		return nil
	case seen.HistoryLost != "":
		return g.strand(l, StrandedHistory, "writ can't check whether %s was used (%s)", g.guestName(), seen.HistoryLost)
	case l.Op.FenceStands():
		return nil // the fence protects the guest
	}

	var change string
	if g.State == StateEntering {
		change = g.ChangedSinceRequest(seen.Observed)
	} else {
		change = g.Changed(seen.Observed)
	}
	if change = cmp.Or(change, seen.DiskChange); change != "" {
		return g.strand(l, StrandedChanged, "%s is not as it was: %s", g.guestName(), change)
	}
	return nil
}

// isRunning reports whether a guest that waits is running. A stopped machine also runs while it is backed up.
func (g Guest) isRunning(seen op.Observed) bool {
	return seen.Status != "stopped" && seen.Lock != "backup" && g.Order.Target.Guest != nil
}

// expire returns the event for an order that can't run in time any more; nil if it can.
func (g Guest) expire(l Look, now time.Time) Event {
	expired := !now.Before(g.Order.ExpiresAt)
	switch {
	case expired && l.Approvals == 0 && !g.Order.ByTool: // a tool would find the guest again, and not know what it is
		return &Kept{By: ByBin, Cause: KeptUnapproved, Reason: "no one approved it, so " + g.Name() + " was kept"}
	case g.State == StateStranded:
		return nil
	case expired && l.Backup != nil && l.Backup.Lacks != "":
		return g.strand(l, StrandedExpired, "its request has expired: %s", l.Backup.Lacks)
	case expired:
		return g.strand(l, StrandedExpired, "its request has expired")
	case !g.Day.Before(g.Order.ExpiresAt):
		return g.strand(l, StrandedExpired, "its day has moved to %s, and its request expires before that", formatTime(g.Day))
	}
	return nil
}

// enter marks the guest if it goes into the recycle bin, and begins its wait.
func (g Guest) enter(l Look, policy Terms, now time.Time) Step {
	seen := l.Guest
	switch {
	case l.AwaitsStop:
		return g.awaitShutdown(l, now)
	case seen == nil:
		return Step{Do: Read}
	case seen.NodeOff != "":
		return g.awaitNode(seen)
	case !g.InBin() && len(seen.Obstacles) > 0:
		return Step{Do: Hold, Why: seen.Obstacles.String(), At: g.Day}
	case g.InBin() && l.MarkedAt.IsZero():
		return g.mark(l, now)
	}

	e := &Began{
		Check: seen.check(), Terms: g.Terms.stricter(policy), Fingerprint: fingerprintOf(seen.Observed),
		Since: g.daysCountFrom(l, now), Day: g.Day,
		MarkedAt: l.MarkedAt, Autostart: g.Autostart || l.Autostart, Facts: seen.Facts.ForRecord(),
	}
	if g.hasBinNote(seen.Observed) {
		e.Autostart = seen.Config.StartedAtBoot
	}

	if g.InBin() && !g.Order.AtOnce {
		e.Day = journal.Later(g.Day, roundUpToSecond(DayInBin(e.Since, e.Undo(), now)))
	} else if !g.InBin() && now.After(g.Day) { // it was still in use on its day, so people don't expect it to go when they stop it
		e.Day = roundUpToSecond(now.Add(g.noticePeriod()))
	}
	return record(e)
}

// awaitShutdown waits for the ledger to show the guest's shutdown. Meanwhile, reads only find out whether the guest is gone.
func (g Guest) awaitShutdown(l Look, now time.Time) Step {
	readToday := now.Sub(journal.Later(l.SeenAt, g.At)) < checkEvery
	if l.Guest == nil && (l.Wanted || !readToday) {
		return Step{Do: Read}
	}
	return Step{Why: "it waits until the guest has been shut down", At: now.Add(soon)}
}

// daysCountFrom returns the start of the waiting period for a wait that begins now.
func (g Guest) daysCountFrom(l Look, now time.Time) time.Time {
	since, continues := g.Continues(l.Guest.Observed)
	firstWait := g.Began == nil && !g.Restart
	switch {
	case l.Guest.Gap: // it may have been used
		return now.UTC()
	case continues:
		return since
	case firstWait && g.InBin():
		return l.MarkedAt
	}
	return now.UTC()
}

// mark puts the guest into the recycle bin.
func (g Guest) mark(l Look, now time.Time) Step {
	obstacles := l.Guest.Obstacles
	why := op.Because(cmp.Or(obstacles.String(), l.Failure))
	// Locks and failures can pass, so they hold the guest until its order expires.
	passes := len(obstacles) == 0 || obstacles.Has(op.FieldLock)
	// The op that wrote the line may still turn out to have succeeded. If people have settled it otherwise, it never will.
	mayBeMarked := g.hasBinNote(l.Guest.Observed) && now.Sub(g.At) < checkEvery
	switch {
	case !why.Exists():
		return Step{Do: Mark}
	case passes || mayBeMarked:
		return Step{Do: Hold, Why: g.Name() + " can't be put into the recycle bin yet: " + why.String(), At: g.Order.ExpiresAt}
	}
	return record(g.strand(l, StrandedUnmarked, "%s can't be put into the recycle bin: %s", g.Name(), why))
}

// wait checks a guest daily until its day has come and it is approved.
func (g Guest) wait(l Look, demand gate.Backup, now time.Time) Step {
	if seen := l.Guest; seen != nil && seen.NodeOff != "" {
		return g.awaitNode(seen)
	}
	if seen := l.Guest; seen != nil && (seen.At.After(g.Check.OffAt) || g.isInOtherPool(seen)) && !l.Op.FenceStands() {
		return record(g.unchanged(seen))
	}
	l.SeenAt = journal.Later(l.SeenAt, g.Check.OffAt)
	s := g.lookDaily(l, now)
	if now.Before(g.Day) && g.Day.Before(s.At) {
		s.At = g.Day
	}
	// People learn of a missing backup in time to make one. Their nightly job has its chance first.
	expectsBackup := demand != gate.BackupNone && now.Sub(g.Began.Since) >= checkEvery
	searchedToday := l.Backup != nil && now.Sub(l.Backup.At) < checkEvery
	if s.Do == Idle && expectsBackup && !searchedToday {
		s.Do, s.Routine = FindBackup, true
	}
	return s
}

// awaitNode holds a guest whose starts can't be ruled out yet. No check is recorded, so the next one covers the same time.
func (g Guest) awaitNode(seen *Seen) Step {
	why := fmt.Sprintf("writ can't check yet whether %s was used (%s). It goes on once that node is back", g.guestName(), seen.NodeOff)
	return Step{Do: Hold, Why: why, At: seen.At.Add(nodeCheckEvery)}
}

// lookDaily reads a guest once a day, and whenever that is wanted.
func (g Guest) lookDaily(l Look, now time.Time) Step {
	every := g.checkInterval(now)
	next := journal.Later(l.SeenAt, g.Check.OffAt).Add(every)
	s := Step{At: next}
	switch {
	case l.Wanted && l.Guest == nil:
		return Step{Do: Read}
	case g.State == StateStranded && !g.InBin() && !now.Before(g.Order.ExpiresAt):
		return Step{} // it has no marks, and its request has ended
	case !now.Before(next):
		s = Step{Do: Read, Routine: every == checkEvery, At: now.Add(every)}
	}
	if now.Before(g.Order.ExpiresAt) && g.Order.ExpiresAt.Before(s.At) {
		s.At = g.Order.ExpiresAt
	}
	return s
}

// An Action is something that the keeper does.
type Action uint8

// The actions.
const (
	// Idle does nothing until Step.At, or for ever if that is zero.
	Idle Action = iota
	// Hold tries again later, with exponential backoff, but by Step.At if that is set.
	Hold
	// Record appends Step.Event. Before Kept, the order is voided. After Released, it is submitted.
	Record
	Read       // fills Look.Guest
	Survey     // fills Look.Survey, which can take a read of every guest in the cluster
	FindBackup // fills Look.Backup
	Mark       // runs a guest-set-aside
	Unmark     // runs a guest-keep with Step.Params
	Protect    // runs a backup-protect on Look.Backup
	Reprotect  // sets the protection that was lifted for a detach
)

// A Step is what to do next about a guest.
type Step struct {
	Do     Action
	Event  Event // without its header
	Params op.Params
	Why    string // tells people why the guest isn't advancing
	At     time.Time
	// Routine reads aren't urgent, so the keeper spreads them over the day.
	Routine bool
	// ForBackup marks a Hold whose cause is in Look.Backup.
	ForBackup bool
}
