package bin

import (
	"cmp"
	"time"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// lateMarks is how long after a keep a late copy of the write that marked the guest can still arrive. It would succeed, because
// the guest has its old digest again.
const lateMarks = 15 * time.Minute

// leave restores the old configuration of a kept guest.
func (g Guest) leave(l Look, now time.Time) Step {
	switch {
	case g.Order.SetAside == "":
		return record(&MarksRemoved{})
	case now.Before(l.FencedUntil):
		why := "it stays protected until " + formatTime(l.FencedUntil) + ", as a lost call to destroy it may still arrive"
		return Step{Why: why, At: l.FencedUntil}
	case l.Guest == nil:
		return Step{Do: Read}
	}
	justUnmarked := l.Unmarked && l.Guest.Found // it may have been known only by its line
	switch {
	case g.isGone(l.Guest.Observed) && !justUnmarked:
		return record(&Vanished{})
	case l.Guest.Observed.Identity().Blank(): // its backup may bring the marks back
		return Step{Do: Hold, Why: "it is being restored, or its restore has failed"}
	}
	if s, marked := g.unmark(l); marked {
		return s
	}

	wasMarked := !l.MarkedAt.IsZero() || g.HasOtherMarks(l.Guest.Observed)
	return record(&MarksRemoved{
		Identity: IdentityOf(l.Guest.Observed), Protected: l.Guest.Protection && wasMarked,
		Successors: successorsForRecord(l.Successors), AutostartOff: l.barsAutostart() && g.Autostart && !l.Guest.Config.Autostart,
	})
}

// HasOtherMarks reports whether a guest's notes have the line of another stay in the recycle bin, such as one that a restored ledger has
// forgotten. A keep leaves those marks, because they may belong to another installation.
func (g Guest) HasOtherMarks(seen op.Observed) bool { return seen.InBin != "" && !g.hasBinNote(seen) }

// A removal says what an op must do to give a kept guest its old configuration.
type removal struct {
	leaveProtected bool
	autostart      bool // turn it on again
}

// removalOf returns which marks a kept guest must lose; false if it has none.
//
// writ's line shows that the marks are its own. Without the line, people may have removed it and rely on the protection, or
// have restored another configuration. Then only their own keep removes the protection.
func (g Guest) removalOf(l Look) (removal, bool) {
	seen := l.Guest.Observed
	was := Fingerprint{Config: g.Order.Config}
	if g.Began != nil {
		was = g.Began.Fingerprint
	}
	leaving := g.State == StateLeaving
	keptByPerson := g.Cause == KeptByPerson
	hasLine := g.hasBinNote(seen)
	lostLine := was.Line && !hasLine

	markedOnRecord := leaving && !l.MarkedAt.IsZero() && !l.Unmarked
	sameConfig := seen.Config.Matches(was.Config)
	ownsMarks := markedOnRecord && (keptByPerson || sameConfig)

	peopleUnprotected := leaving && g.Cause == KeptUnprotected // so any present protection was set by people
	peopleMayRelyOnIt := lostLine && !keptByPerson
	getsAutostart := (g.Autostart || l.Autostart) && !l.barsAutostart()
	r := removal{leaveProtected: peopleUnprotected || peopleMayRelyOnIt, autostart: getsAutostart && !seen.Config.Autostart}
	liftsProtection := seen.Protection && !r.leaveProtected

	switch {
	case hasLine:
		return r, true
	case ownsMarks && (r.autostart || liftsProtection):
		return r, true
	case seen.Config.FenceLine && !l.Unmarked && !g.isGone(seen):
		return removal{leaveProtected: true}, true // only the line of a fence goes
	}
	return removal{}, false
}

// unmark returns the step that removes a guest's marks; false if it has none.
func (g Guest) unmark(l Look) (s Step, marked bool) {
	r, marked := g.removalOf(l)
	if !marked {
		return s, false
	}
	if why := op.Because(cmp.Or(l.Failure, l.Halted, l.Guest.Obstacles.String())); why.Exists() {
		s = Step{Do: Hold, Why: "it still has the marks of the recycle bin, which can't be removed yet: " + why.String()}
		if l.Failure == "" { // each failure is recorded, but a look is cheap, and people are waiting
			s.At = l.Guest.At.Add(5 * time.Minute)
		}
		return s, true
	}
	s.Do = Unmark
	if r.leaveProtected {
		s.Params.LeaveProtected = new(true)
	}
	switch byNotes := l.Guest.Config.StartedAtBoot; {
	case r.autostart && !byNotes:
		s.Params.Autostart = new(true)
	case l.barsAutostart() && byNotes:
		s.Params.Autostart = new(false)
	}
	return s, true
}

// recheck looks at a kept guest once more, and removes marks that have arrived late.
func (g Guest) recheck(l Look, now time.Time) Step {
	at := g.At.Add(lateMarks)
	switch {
	case g.Order.SetAside == "":
		return Step{}
	case l.Guest == nil && l.Wanted:
		return Step{Do: Read}
	case l.Guest != nil && !l.Guest.Found:
		return record(&Vanished{})
	case l.Guest != nil:
		if s, marked := g.unmark(l); marked {
			return s
		}
	}
	switch {
	case now.Before(at):
		return Step{At: at}
	case l.SeenAt.Before(at) && now.Before(g.At.Add(checkEvery)):
		return Step{Do: Read, At: now.Add(checkEvery)}
	}
	return Step{}
}

// NeedsCare reports whether a new leader has to take the guest up.
func (g Guest) NeedsCare(now time.Time) bool {
	switch {
	case g.State == StateKept:
		return now.Before(journal.Later(g.At.Add(checkEvery), g.Order.ExpiresAt))
	case g.State == StateStranded && !g.InBin():
		return now.Before(g.Order.ExpiresAt.Add(checkEvery))
	}
	return g.State.Active()
}
