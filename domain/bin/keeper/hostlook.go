package keeper

import (
	"context"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// hostLooks are the looks at the host during one advance. Every event rests on a read of the guest that the advance has made itself.
type hostLooks struct {
	offered *host.Look // by the desk that has just made the request
	present *host.Look
	// guest is what present has seen; nil if it has only read the clock.
	guest *op.Observed
	// borrowed means that the present look is older than the request. Such a look may only lead to marking the guest. The op that
	// marks it reads the guest itself, and the keeper reads it again afterwards.
	borrowed bool
	marked   bool // the advance has just marked the guest
}

// withLook returns a context for reads that continue the present look.
func (a *advance) withLook(ctx context.Context) context.Context {
	a.looks.present = a.looks.present.OrNew(a.cfg.Clock.Now())
	return host.WithLook(ctx, a.looks.present)
}

// beginRead chooses the look for a read of the guest.
func (a *advance) beginRead() {
	before, now := a.looks, a.cfg.Clock.Now()
	awaitsMark := a.guest.State == bin.StateEntering && a.guest.InBin() && a.look.MarkedAt.IsZero()
	switch {
	case before.offered != nil && awaitsMark:
		look := before.offered.OrNew(now)
		a.looks = hostLooks{present: look, borrowed: look == before.offered}
	case before.guest == nil && a.guest.State == bin.StateDue:
		a.looks = hostLooks{present: before.present.OrNew(now)}
	default:
		a.looks = hostLooks{present: &host.Look{Began: now}}
	}
}

// noteGuest completes a read of the guest. If only the marks of the recycle bin have changed the guest, its facts and disks are
// reused from the look before the marks were written. The guest's wait begins with that write, and facts and disks are read again
// on its day.
func (l *hostLooks) noteGuest(seen op.Observed, before hostLooks) {
	l.guest = &seen
	if before.marked && seen.Node == before.guest.Node && seen.Config.Matches(before.guest.Config.Fingerprint) {
		l.present = before.present
	}
}

// dropBorrowedLook forgets a borrowed look that has led to another step than the mark, and reports whether it did.
func (a *advance) dropBorrowedLook(step bin.Step) bool {
	markFailed := step.Do == bin.Hold && a.look.Failure != ""
	if !a.looks.borrowed || step.Do == bin.Mark || step.Do == bin.Read || markFailed {
		return false
	}
	a.looks, a.look = hostLooks{}, bin.Look{}
	return true
}
