package bin

import (
	"cmp"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

const (
	// checkEvery is the interval between looks at a guest. Most hosts keep their tasks for longer.
	checkEvery = 24 * time.Hour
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
		return g.lookDaily(l, now)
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

// followOp returns the step that the record of the order's op demands, if any.
func (g Guest) followOp(l Look, now time.Time) (s Step, decided bool) {
	o := l.Op
	own := !o.Pinned || o.Payload == g.Order.Document
	cause, failure := StrandedRefused, ""
	switch {
	case o.State.InFlight():
		return Step{At: now.Add(soon)}, true
	case Keeps(&o):
		return record(keptBy(o.Voided)), true
	case l.Keep != nil && o.State != op.StateSucceeded:
		return record(l.Keep), true
	case !own:
		failure = "another order was submitted with its nonce"
	case o.State == op.StateSucceeded && g.State == StateDestroying:
		return record(&Destroyed{OpID: o.OpID}), true
	case o.State == op.StateSucceeded: // an older version has launched it
		return record(&Vanished{}), true
	case o.State == op.StateVoided && !now.Before(g.Order.ExpiresAt) && g.State != StateDestroying:
		return Step{}, false // see expire
	case o.State == op.StateVoided:
		failure = cmp.Or(o.Voided.Reason, "its order is void")
	case o.Failed != nil && (o.State == op.StateFailed || o.Failed.Kind != op.KindInterrupted):
		cause, failure = StrandedFailed, "its operation has failed: "+o.Failed.Message
	case g.State == StateDestroying && o.Failed != nil && o.Attempt >= g.Attempt:
		return record(&Interrupted{Reason: "its operation could not start yet, and is tried again: " + o.Failed.Message}), true
	case g.State == StateDestroying:
		return record(&Interrupted{Reason: cmp.Or(l.Failure, "its operation was not submitted yet")}), true
	}
	switch {
	case failure == "" || g.State == StateStranded:
		return Step{}, false
	case g.State != StateDestroying:
		return record(g.strand(l, cause, "%s", failure)), true
	}
	// The attempt has removed the guest's protection, which would count as a keep by people.
	if g.InBin() && o.Launching != nil && now.Sub(o.Since) < checkEvery && l.Failure == "" && l.Halted == "" {
		if l.Guest == nil {
			return Step{Do: Read}, true
		}
		if seen := l.Guest; !g.isGone(seen.Observed) && len(seen.Obstacles) == 0 && seen.Started == "" && g.hasBinNote(seen.Observed) == g.Began.Fingerprint.Line {
			return Step{Do: Mark}, true
		}
	}
	return record(&Failed{Reason: failure}), true
}

// judge returns the event that a look at the guest demands; nil if there is none.
func (g Guest) judge(l Look) Event {
	seen := l.Guest
	if seen == nil {
		return nil
	}
	neverOff := g.Order.Running && g.Check.OffAt.IsZero()
	switch {
	case g.isGone(seen.Observed):
		return &Vanished{}
	case l.AwaitsStop:
		return nil
	case (!l.MarkedAt.IsZero() || g.hasBinNote(seen.Observed)) && !seen.Protection:
		return &Kept{By: ByHand, Cause: KeptUnprotected, Reason: g.Name() + " is in use again, " + op.SoItWasKept}
	case g.isRunning(seen.Observed) && !neverOff:
		return &Kept{By: ByBin, Cause: KeptStarted, Reason: g.Name() + " is in use again, " + op.SoItWasKept}
	case seen.Started != "":
		return &Kept{By: ByBin, Cause: KeptStarted, Reason: fmt.Sprintf("%s was started or replaced since, %s (%s)", g.guestName(), op.SoItWasKept, seen.Started)}
	case g.State == StateStranded:
		return nil
	case seen.HistoryLost != "":
		return g.strand(l, StrandedHistory, "writ can't check whether %s was used (%s)", g.guestName(), seen.HistoryLost)
	case l.Op.FenceStands():
		return nil // which protects it
	}
	var change string
	if g.State == StateEntering {
		change = g.changedSinceRequest(seen.Observed)
	} else {
		change = g.Changed(seen.Observed)
	}
	if change != "" {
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
		return g.strand(l, StrandedExpired, "its order has expired: %s", l.Backup.Lacks)
	case expired:
		return g.strand(l, StrandedExpired, "its order has expired")
	case !g.Day.Before(g.Order.ExpiresAt):
		return g.strand(l, StrandedExpired, "its day has moved to %s, and its order expires before that", formatTime(g.Day))
	}
	return nil
}

// enter marks the guest if it goes into the recycle bin, and begins its wait.
func (g Guest) enter(l Look, policy Terms, now time.Time) Step {
	seen := l.Guest
	switch {
	case l.AwaitsStop:
		return Step{Why: "it waits until the guest has been shut down", At: now.Add(soon)}
	case seen == nil:
		return Step{Do: Read}
	case !g.InBin() && len(seen.Obstacles) > 0:
		return Step{Do: Hold, Why: seen.Obstacles.String(), At: g.Day}
	case g.InBin() && l.MarkedAt.IsZero():
		return g.mark(l, now)
	}
	e := &Began{
		Check: Check{seen.At, seen.Node}, Terms: g.Terms.stricter(policy), Fingerprint: fingerprintOf(seen.Observed), Since: now.UTC(), Day: g.Day,
		MarkedAt: l.MarkedAt, Autostart: g.Autostart || l.Autostart, Facts: seen.Facts.ForRecord(),
	}
	if since, ok := g.Continues(seen.Observed); ok && !seen.Gap {
		e.Since = since
	} else if g.Began == nil && g.InBin() && !g.Restart && !seen.Gap {
		e.Since = l.MarkedAt
	}
	if g.hasBinNote(seen.Observed) {
		e.Autostart = seen.Config.StartedAtBoot
	}
	if g.InBin() && !g.Order.AtOnce {
		e.Day = later(g.Day, roundUpToSecond(DayInBin(e.Since, e.Undo(), now)))
	} else if !g.InBin() && now.After(g.Day) { // it was still in use on its day, so people don't expect it to go when they stop it
		e.Day = roundUpToSecond(now.Add(g.noticePeriod()))
	}
	return record(e)
}

// mark puts the guest into the recycle bin.
func (g Guest) mark(l Look, now time.Time) Step {
	obstacles := l.Guest.Obstacles
	why := cmp.Or(obstacles.String(), l.Failure)
	// Most locks go soon, and so do most failures. With the line, the op that wrote it isn't settled yet.
	passes := len(obstacles) == 0 || obstacles.Has(op.FieldLock) || g.hasBinNote(l.Guest.Observed)
	switch {
	case why == "":
		return Step{Do: Mark}
	case passes && now.Sub(g.At) < checkEvery:
		return Step{Do: Hold, Why: g.Name() + " can't be put into the recycle bin yet: " + why}
	}
	return record(g.strand(l, StrandedUnmarked, "%s can't be put into the recycle bin: %s", g.Name(), why))
}

// wait checks a guest daily until its day has come and it is approved.
func (g Guest) wait(l Look, demand gate.Backup, now time.Time) Step {
	if seen := l.Guest; seen != nil && seen.At.After(g.Check.OffAt) && !l.Op.FenceStands() {
		return record(&Unchanged{Check: Check{seen.At, seen.Node}})
	}
	l.SeenAt = later(l.SeenAt, g.Check.OffAt)
	s := g.lookDaily(l, now)
	if now.Before(g.Day) && g.Day.Before(s.At) {
		s.At = g.Day
	}
	// People learn of a missing backup in time to make one. Their nightly job has its chance first.
	if s.Do == Idle && demand != gate.BackupNone && now.Sub(g.Began.Since) >= checkEvery && (l.Backup == nil || now.Sub(l.Backup.At) >= checkEvery) {
		s.Do, s.Routine = FindBackup, true
	}
	return s
}

// lookDaily reads a guest once a day, and whenever that is wanted.
func (g Guest) lookDaily(l Look, now time.Time) Step {
	next := later(l.SeenAt, g.Check.OffAt).Add(checkEvery)
	s := Step{At: next}
	switch {
	case l.Wanted && l.Guest == nil:
		return Step{Do: Read}
	case g.State == StateStranded && !g.InBin() && !now.Before(g.Order.ExpiresAt):
		return Step{} // it has no marks, and its request has ended
	case !now.Before(next):
		s = Step{Do: Read, Routine: true, At: now.Add(checkEvery)}
	}
	if now.Before(g.Order.ExpiresAt) && g.Order.ExpiresAt.Before(s.At) {
		s.At = g.Order.ExpiresAt
	}
	return s
}

// release lets the order of a due guest run. The people who approved it aren't watching any more. So the guest is held until
// the op can succeed, instead of letting it fail. The cheap checks come first.
func (g Guest) release(l Look, demand gate.BackupDemand, now time.Time) Step {
	held := func(obstacles op.Obstacles) Step {
		return Step{Do: Hold, Why: "its day has come, but it can't run: " + obstacles.String()}
	}
	switch seen := l.Guest; {
	case l.Frozen != "" && g.InBin() && !g.Order.AtOnce:
		s := g.wait(l, demand.Backup, now)
		s.Why, s.At = "its day has come, but nothing is destroyed unattended: "+l.Frozen, now.Add(soon)
		return s
	case l.Op.FenceStands() || now.Before(l.FencedUntil):
		return Step{Why: "a lost request may still arrive, so it waits for a few minutes", At: now.Add(soon)}
	case seen == nil:
		return Step{Do: Read}
	case seen.At.Sub(g.Check.OffAt) >= checkEvery/2: // it may be held for days
		return record(&Unchanged{Check: Check{seen.At, seen.Node}})
	case len(seen.Obstacles) > 0:
		return held(seen.Obstacles)
	case demand.Backup != gate.BackupNone && (l.Backup == nil || l.Backup.At.Before(seen.At)):
		return Step{Do: FindBackup}
	case demand.Backup != gate.BackupNone && l.Backup.Lacks != "":
		return Step{Do: Hold, Why: l.Backup.Lacks}
	case l.Survey == nil:
		return Step{Do: Survey}
	}
	obstacles := l.Survey.Obstacles
	if g.Order.Target.Guest != nil && l.Survey.Found {
		if change := g.Changed(l.Survey.Observed); change != "" && !obstacles.Has(op.FieldProtection) {
			return record(g.strand(l, StrandedChanged, "%s is not as it was: %s", g.Name(), change))
		}
	}
	switch {
	case obstacles.Has(op.FieldExpect, op.FieldClones, op.FieldUsers): // people use it
		return record(g.strand(l, StrandedChanged, "%s is not as it was: %s", g.Name(), obstacles.String()))
	case len(obstacles) > 0:
		return held(obstacles)
	case !demand.ProtectBackup || l.Backup.Protected:
	case l.Failure != "":
		return held(op.Obstacles{{Text: "its backup can't be protected: " + l.Failure}})
	default:
		// This comes last. A guest that is held for days gets a new backup every night, and only a few can be protected.
		return Step{Do: Protect}
	}
	return record(&Released{Check: Check{l.Guest.At, l.Guest.Node}, Attempt: l.Op.Attempt + 1})
}
