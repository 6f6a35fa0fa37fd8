package job

import (
	"cmp"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// The second look reads the guest's stream while the job holds its target. A keep is only recorded while no op has the guest or
// one of its volumes. So it never lands between this read and the launch.

func (j *Job) ownerOfTarget() int { return cmp.Or(j.run.owner, j.sub.Intent.Target.Owner()) }

// readGuestRecord continues the second look with the guest's stream, if that can matter.
func (j *Job) readGuestRecord(now time.Time) Command {
	j.run.guestRecord = GuestRecordRead{}
	j.run.offSince = time.Time{}

	switch doc, owner := j.document(), j.ownerOfTarget(); {
	case j.sub.Pinning:
		return j.enter(phaseLookGuestRecord, ReadGuestRecord{
			Document: signedop.Document{Target: j.sub.Intent.Target}, Owner: owner, Marking: true,
		})
	case j.sub.Recycling != nil:
		return j.enter(phaseLookGuestRecord, ReadGuestRecord{
			Document: *j.sub.Recycling, Owner: j.sub.Recycling.Target.Owner(), Marking: true,
		})
	case doc.Class == op.StorageWipe:
		return j.enter(phaseLookGuestRecord, ReadGuestRecord{Document: doc})
	case doc.SetAside != "", owner != 0 && dependsOnGuestRecord(doc):
		// The guest may have been used, and switched off again, while the op waited for it.
		j.run.offSince = now.Round(0) // it is compared with the dates of the node's tasks
		return j.enter(phaseLookGuestRecord, ReadGuestRecord{Document: doc, Owner: owner})
	}
	return j.enter(phaseLookFacts, ReadFacts{Target: j.sub.Intent.Target})
}

func (j *Job) onLookGuestRecord(now time.Time, in GuestRecordRead) Command {
	intent := j.sub.Intent
	isForBin := j.sub.Recycling != nil || j.sub.Pinning
	switch {
	case in.Err != nil:
		return j.lookAgain(now, "writ can't confirm that the guest may go", in.Err)
	case isForBin && !in.Wait.Wants(intent):
		// So no guest gets into the recycle bin after people have kept it.
		return j.fail(now, op.KindPrecondition, op.EffectNone,
			"set_aside: the guest's state is "+string(in.Wait.State)+" by now; nothing was sent", nil)
	case !isForBin:
		j.run.guestRecord = in
	}

	if in.Wait == nil || intent.Target.Guest == nil {
		j.run.offSince = time.Time{}
	}
	return j.enter(phaseLookFacts, ReadFacts{Target: intent.Target})
}

// unmet returns why the op must not be launched on the target as it was observed.
func (j *Job) unmet(seen op.Observed) op.Obstacles {
	if j.sub.Intent.Class == op.GuestSetAside && bin.AdoptsMarks(j.sub.SubmittedBy, seen) {
		seen.Protection = false
	}

	why := append(host.Unmet(j.sub.Intent, j.document(), seen), j.unmetByCall(seen)...)
	r := j.run.guestRecord
	postDated := !j.document().SignedAt.IsZero()
	if r.Delayed || r.Wait != nil || postDated {
		why = append(why, host.UnshownUnread(j.document(), seen, r.Shown)...)
	}
	if j.run.guestRecord.Kept != "" {
		why = append(why, op.Obstaclef("kept", "%s was kept after this was ordered, and writ can't rule out that it has data there: "+
			"if you still want this, run writ keep for it, and order this again", j.run.guestRecord.Kept))
	}
	if g := j.run.guestRecord.Held; g != nil {
		why = append(why, op.Obstaclef("waits", "writ can't rule out that a guest has data there: %s", g.HoldRefusal(j.document())))
	}

	// Keeps and waits are compared with a guest. For a volume, that is its owner.
	guest := seen
	if j.sub.Intent.Target.Guest == nil {
		guest = j.run.guestRecord.Owner
	} else if !seen.Found {
		return why
	}

	if k := bin.Covering(j.run.guestRecord.Keeps, bin.IdentityOf(guest)); k != nil {
		return append(op.Obstacles{op.Obstaclef("kept", "%s", k.Refusal(j.document()))}, why...)
	}
	if pending := j.pendingKeeps(guest); len(pending) > 0 {
		why = append(why, pending...)
	} else {
		why = append(j.holds(guest), why...)
	}

	if g := j.run.guestRecord.Wait; g != nil {
		if change := cmp.Or(g.Changed(guest), bin.DiskChange(j.run.guestRecord.Disks, guest)); change != "" {
			why = append(why, op.Obstaclef("changed", "the guest is not as it was when its wait began: %s", change))
		}
		// The keeper holds such a guest. This catches a storage that was disabled after its survey.
		sizes := bin.SizesOf(g.Order.Disks)
		why = append(why, host.UnagreedLeftovers(j.document(), seen, func(volid string) bool { return sizes[volid] == 0 })...)
	}
	return why
}

// pendingKeeps returns the keeps of a guest that aren't on record yet.
func (j *Job) pendingKeeps(guest op.Observed) (why op.Obstacles) {
	for _, other := range j.run.guestRecord.Others {
		if !other.KeepPending(guest, other.Wanted) {
			if other.Detaching != nil && other.Holds(guest) && !guest.Protection { // no order may use that gap
				why = append(why, op.Obstaclef("waits", "%s, and is only unprotected while a volume is detached", other.WaitText()))
			}
			continue
		}

		keep := "withdraw request " + other.Request.Short()
		if g := other.Order.Target.Guest; g != nil {
			keep = fmt.Sprintf("run writ keep %d", g.VMID)
		}
		why = append(why, op.Obstaclef("kept",
			"it was unprotected, started or withdrawn while it waited, which keeps it. If you still want this, %s, "+
				"and order it again", keep))
	}
	return why
}

// holds returns the waits that stop the op on a guest.
func (j *Job) holds(guest op.Observed) (why op.Obstacles) {
	for _, wait := range j.run.guestRecord.Holds {
		if wait.Holds(guest) {
			why = append(why, op.Obstaclef("waits", "%s", wait.HoldRefusal(j.document())))
		}
	}
	return why
}

// dependsOnGuestRecord reports whether what happened to a guest can forbid the document's op.
func dependsOnGuestRecord(doc signedop.Document) bool {
	return bin.CanBeBarred(doc) || doc.Intent().NeedsStoppedGuest()
}

// Unlike a keep, a wait can begin while an op has the guest, because a request doesn't wait for the guest's lock. So the job looks
// for new waits once its announcement is durable. Then nothing is sent that was announced after a wait began.

// mayBeHeld reports whether a wait could stop the op.
func (j *Job) mayBeHeld() bool {
	takesFromGuests := j.sub.Intent.Class == op.StorageWipe || j.ownerOfTarget() != 0
	return takesFromGuests && bin.CanBeHeld(j.sub.Intent)
}

func (j *Job) readNewWaits() Command {
	const sinceClaim = 2 // OpStarted and OpLaunching
	c := ReadNewWaits{Nonce: j.op.Nonce, Claim: j.op.Tail.Next - sinceClaim}
	if in := j.sub.Intent; in.Class != op.StorageWipe {
		c.Streams = append(bin.VolumeStreams(in, j.document().Expect.Volumes), bin.GuestStream(j.ownerOfTarget()), bin.StreamOf(in.Target))
	}
	return j.enter(phaseNewWaits, c)
}

// onNewWaits only interrupts the op. The second look of its next attempt decides whether the wait holds it.
func (j *Job) onNewWaits(now time.Time, in NewWaitsRead) Command {
	switch {
	case in.Err != nil:
		return j.heldUp(now, "writ can't confirm right before launch that no guest has begun to wait: "+in.Err.Error())
	case in.Name != "":
		return j.interrupted(now, in.Name+" has just begun to wait for the day of a request")
	}
	return j.checkStandingAgain(now)
}
