package job

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A document can name the op that stops its guest, which must have succeeded. A success is final, so one look before the
// claim is enough. Whether the guest is still stopped is checked right before the launch, as for every op.

// Stopped reports whether an op has stopped a guest.
func Stopped(o *op.Op, g *op.Guest) bool {
	if o.State != op.StateSucceeded || g == nil {
		return false
	}

	stops := o.Started.Class == op.GuestShutdown || o.Started.Class == op.GuestStop
	target := o.Started.Target.Guest
	return stops && target != nil && *target == *g
}

func (j *Job) onStopOpRead(now time.Time, in OpRead) Command {
	after := j.document().After
	switch {
	case in.Err != nil:
		return j.finish(Answer{
			Outcome: Unavailable, Nonce: j.run.unverified.Nonce(),
			Detail: fmt.Sprintf("the operation that this one follows could not be read: %s; nothing was done, %s",
				journal.Redacted(after, in.Err), j.sub.WhatNext()),
		})
	case !Stopped(&in.Op, j.sub.Intent.Target.Guest):
		return j.refuse(now, gate.Refuse(gate.TooEarly,
			fmt.Sprintf("after: %s has not stopped the guest: submit this once it has succeeded", after.Short())))
	}
	return j.enter(phaseGateFacts, ReadFacts{Target: j.sub.Intent.Target})
}
