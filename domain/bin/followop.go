package bin

import (
	"cmp"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// followOp returns the step that the record of the order's op demands, if any.
func (g Guest) followOp(l Look, now time.Time) (s Step, decided bool) {
	o := &l.Op
	succeeded := o.State == op.StateSucceeded && g.isOwnOp(o)
	destroying := g.State == StateDestroying
	cause, failure := g.failureOf(o, now)

	switch {
	case o.State.InFlight():
		return Step{At: now.Add(soon)}, true
	case VoidedByKeep(o):
		return record(keepInVoid(o.Voided)), true
	case l.Keep != nil && o.FenceStands() && !g.InBin():
		// A void would leave the fence's protection for good. In the recycle bin, the protection goes with the marks.
		return Step{Why: "it is kept once the protection against a late call is removed", At: now.Add(soon)}, true
	case l.Keep != nil && o.State != op.StateSucceeded:
		return record(l.Keep), true
	case succeeded && destroying:
		return record(&Destroyed{OpID: o.OpID}), true
	case succeeded: // an older version has launched it
		return record(&Vanished{}), true
	case destroying && !failure.Exists():
		return record(g.interruption(l)), true
	case destroying:
		return g.endFailedDestroy(l, failure.Text, now), true
	case failure.Exists() && g.State != StateStranded:
		return record(g.strand(l, cause, "%s", failure)), true
	}
	return Step{}, false
}

// isOwnOp reports whether an op with the order's nonce is pinned to the order's document, or isn't pinned yet.
func (g Guest) isOwnOp(o *op.Op) bool { return !o.Pinned || o.Payload == g.Order.Document }

// failureOf returns why the order's op can never succeed. It leaves an expired order to [Guest.expire].
func (g Guest) failureOf(o *op.Op, now time.Time) (Cause, op.Obstacle) {
	voided := o.State == op.StateVoided
	expired := !now.Before(g.Order.ExpiresAt) && g.State != StateDestroying
	failedForGood := o.Failed != nil && (o.State == op.StateFailed || o.Failed.Kind != op.KindInterrupted)
	triedAgain := g.InBin() && WasFencedOff(o)
	switch {
	case !g.isOwnOp(o):
		return StrandedRefused, op.Because("another writ was submitted with its number")
	case voided && expired:
		return "", op.Obstacle{}
	case voided:
		return StrandedRefused, op.Because(cmp.Or(o.Voided.Reason, "its request is void"))
	case g.InBin() && MayHideKeep(o):
		return StrandedFailed, op.Because(HiddenKeep)
	case failedForGood && !triedAgain:
		return StrandedFailed, op.Because("its operation has failed: " + o.Failed.Message)
	}
	return "", op.Obstacle{}
}

// WasFencedOff reports whether an op's request never reached the host, and the fence found the guest still protected. A guest in the
// recycle bin is then as it was, and its order is tried again.
func WasFencedOff(o *op.Op) bool {
	return neverReachedHost(o) && o.Fenced != nil && !o.FoundUnprotected
}

// MayHideKeep reports whether the fence against a lost destroy has protected a guest in the recycle bin again. The attempt may have
// removed the protection, but so may a person who wants to keep the guest. The host doesn't show which, so the order isn't tried again.
func MayHideKeep(o *op.Op) bool { return neverReachedHost(o) && o.FoundUnprotected }

// HiddenKeep explains [MayHideKeep] to people.
const HiddenKeep = "its destroy was interrupted without effect, and writ then found the guest unprotected. " +
	"A person may have removed the protection to keep the guest, so writ doesn't try again"

func neverReachedHost(o *op.Op) bool {
	return o.State == op.StateFailedClean && (o.Failed.Kind == op.KindNotExecuted || o.Failed.Kind == op.KindInterrupted)
}

// interruption returns the event for a released order that can be tried again.
func (g Guest) interruption(l Look) *Interrupted {
	if attempted := l.Op.Failed != nil && l.Op.Attempt >= g.Attempt; attempted {
		return &Interrupted{Reason: "its operation could not start yet, and is tried again: " + l.Op.Failed.Cause()}
	}
	return &Interrupted{Reason: cmp.Or(l.Failure, "its operation was not submitted yet")}
}

// endFailedDestroy protects the guest again, and then records the failure. The attempt has removed the guest's protection, which
// would count as a keep by people.
func (g Guest) endFailedDestroy(l Look, failure string, now time.Time) Step {
	mayBeUnprotected := g.InBin() && l.Op.Launching != nil
	recent := now.Sub(l.Op.Since) < checkEvery
	switch {
	case !mayBeUnprotected || !recent:
	case l.Halted != "":
		return Step{Why: l.Halted, At: now.Add(soon)}
	case l.Failure != "":
		return Step{Do: Hold, Why: "its destroy has failed, and it can't be protected again yet: " + l.Failure}
	case l.Guest == nil:
		return Step{Do: Read}
	case g.canBeMarkedAgain(l.Guest):
		return Step{Do: Mark}
	}
	return record(&Failed{Reason: failure})
}

// canBeMarkedAgain reports whether a guest whose destroy has failed is still unused, and lacks only its protection.
func (g Guest) canBeMarkedAgain(seen *Seen) bool {
	sameNotes := g.hasBinNote(seen.Observed) == g.Began.Fingerprint.Line
	unused := seen.Started == "" && sameNotes
	return !g.isGone(seen.Observed) && len(seen.Obstacles) == 0 && unused
}
