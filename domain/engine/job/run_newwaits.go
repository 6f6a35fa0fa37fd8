package job

import (
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

// Unlike a keep, a wait can begin while an op has the guest, because a request doesn't wait for the guest's lock. So the job looks
// for new waits once its announcement is durable. Then nothing is sent that was announced after a wait began.

// mayBeHeld reports whether a wait could stop the op.
func (j *Job) mayBeHeld() bool {
	takesFromGuests := j.sub.Intent.Class == op.StorageWipe || j.ownerOfTarget() != 0
	return j.MayWait && takesFromGuests && bin.CanBeHeld(j.sub.Intent)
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
		return j.interrupted(now, "writ can't confirm right before launch that no guest has begun to wait: "+in.Err.Error())
	case in.Name != "":
		return j.interrupted(now, in.Name+" has just begun to wait for the day of a request")
	}
	return j.checkStandingAgain(now)
}
