package bin

import (
	"errors"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A guest in the recycle bin can hold a volume of another VMID, such as a persistent volume of Kubernetes. Its destroy spares that
// volume, but the host detaches nothing from a protected guest. So writ lifts the protection for the one call that detaches it.
//
// DetachBegan is on record before the protection goes. Until DetachEnded, a missing protection is therefore no keep, no order is
// released, and the guest's only step is to get its protection back. After that, the guest is judged as always.

// Types of the events around a detach.
const (
	TypeDetachBegan = "DetachBegan"
	TypeDetachEnded = "DetachEnded"
)

// lateLift is how long a write that lifts the protection can be on its way. The host gives up on a guest's lock after 10 s. If it
// arrives even later, the guest is kept.
const lateLift = time.Minute

// DetachBegan records that writ is about to lift the guest's protection, so that a caller can detach volumes of other VMIDs.
type DetachBegan struct {
	Header

	By      string   `json:"by"`
	Volumes []string `json:"volumes"`
	Digest  string   `json:"digest"`        // of the configuration with the protection
	Line    bool     `json:"line,omitzero"` // its notes have writ's line
	// After is its fingerprint without those volumes; empty if it had changed before.
	After string `json:"after,omitempty"`
}

// DetachEnded records that the guest has its protection back, unless people have taken the guest over meanwhile.
type DetachEnded struct {
	Header

	// Config is the guest's fingerprint from now on; empty unless it has lost exactly those volumes.
	Config string `json:"config,omitempty"`
}

// Type implements Event.
func (*DetachBegan) Type() string { return TypeDetachBegan }

// Type implements Event.
func (*DetachEnded) Type() string { return TypeDetachEnded }

// Traps reports whether only the protection of the recycle bin keeps the host from detaching volumes that the guest doesn't own.
func (g Guest) Traps(plan host.DetachPlan) bool {
	seen := plan.Seen
	neverHadLine := g.Began != nil && !g.Began.Fingerprint.Line
	// People who have removed the line may rely on the protection.
	isBinsProtection := g.Removed() && seen.Protection && !g.isGone(seen) && (g.hasBinNote(seen) || neverHadLine)
	return isBinsProtection && len(plan.Volumes) > 0 && seen.Status == "stopped" && seen.Lock == ""
}

// BeginDetach returns the event that must precede the lift of the protection.
func (g Guest) BeginDetach(by string, plan host.DetachPlan) *DetachBegan {
	e := &DetachBegan{By: by, Volumes: plan.Volumes, Digest: plan.Seen.Digest, Line: g.hasBinNote(plan.Seen)}
	if g.Began != nil && g.Changed(plan.Seen) == "" {
		e.After = plan.After
	}
	return e
}

// endDetach protects the guest again, and records how the detach has changed the guest.
func (g Guest) endDetach(l Look, now time.Time) Step {
	began, seen := g.Detaching, l.Guest
	switch {
	case VoidedByKeep(&l.Op): // a kept guest needs no protection
		return record(keepInVoid(l.Op.Voided))
	case l.Halted != "":
		return Step{Why: l.Halted, At: now.Add(soon)}
	case seen == nil:
		return Step{Do: Read}
	}

	lacksProtection := !seen.Protection && !g.isTakenOver(seen.Observed)
	liftMayArrive := seen.Digest == began.Digest && !l.LiftAnswered && now.Before(began.At.Add(lateLift))
	switch {
	case lacksProtection && l.Failure == "":
		return Step{Do: Reprotect}
	case lacksProtection && now.Sub(began.At) < checkEvery: // after that time, the guest is kept
		why := "its protection was lifted to detach a volume, and can't be set again yet: " + l.Failure
		return Step{Do: Hold, Why: why, At: now.Add(time.Minute)}
	case liftMayArrive:
		return Step{At: began.At.Add(lateLift)}
	}

	e := &DetachEnded{}
	if seen.Config.Matches(began.After) {
		e.Config = began.After
	}
	return record(e)
}

// isTakenOver reports whether people have shown that they want a guest while it was unprotected, or it is gone.
func (g Guest) isTakenOver(seen op.Observed) bool {
	return g.isGone(seen) || g.isRunning(seen) || seen.Config.ProtectionOff || g.hasBinNote(seen) != g.Detaching.Line
}

// followDetach updates Detaching for any event, and rejects those that can't follow.
func (g *Guest) followDetach(e Event) error {
	began := g.Detaching
	switch e := e.(type) {
	case *DetachBegan:
		if began != nil || !g.Removed() {
			return errors.New("the guest doesn't have the protection of the recycle bin")
		}
		g.Detaching = e
	case *DetachEnded:
		if began == nil {
			return errors.New("no detach has begun")
		}

		g.Detaching = nil
		if e.Config == "" {
			return nil
		}
		if g.Began == nil || e.Config != began.After {
			return errors.New("its fingerprint was not announced")
		}

		g.Began = new(*g.Began) // copies of the guest share it
		g.Began.Fingerprint.Config = e.Config
	case *Kept, *Vanished:
		g.Detaching = nil
	case *KeepCarried:
	case *Replaced: // the new order waits until the detach has ended
	default:
		if began != nil {
			return errors.New("the guest's protection is lifted for a detach")
		}
	}
	return nil
}
