package request

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A nightly backup locks a guest for hours, and must not use up an approval. Removals and deletions of snapshots wait for it.
// Other ops don't, because they would interrupt a guest hours after people have decided.

// lockPause is the pause between looks at a locked guest.
const lockPause = 30 * time.Second

// waitsOutLocks reports whether a request waits for a temporary lock. A stop only does that for the sake of a removal.
func (d *Desk) waitsOutLocks(ctx context.Context, doc signedop.Document) bool {
	next := d.requestAfter(ctx, doc)
	return isDeletion(doc) || (next.State == StateOpen && isDeletion(next.Order)) // in doubt, a stop ends
}

func isDeletion(doc signedop.Document) bool {
	return doc.Class == op.GuestDestroy || doc.Class == op.SnapshotDelete
}

func isStop(doc signedop.Document) bool {
	return doc.Class == op.GuestShutdown || doc.Class == op.GuestStop
}

func lockObstacle(seen op.Observed) op.Obstacle {
	then := "and then goes on by itself, unless it has expired"
	if seen.Lock == "snapshot" || seen.Lock == "snapshot-delete" {
		then = "but snapshots change the guest. If the request ends because of that, make a new one"
	}
	return op.Obstaclef(op.FieldLockWait, "the guest is locked (%s). An approved request waits for the lock to go, %s", seen.Lock, then)
}

// holdForGuest reports whether an approved request must not be submitted now. Either its guest is locked, or it is a shutdown that
// would be pointless. Both checks share one read of the guest.
func (d *Desk) holdForGuest(ctx context.Context, h History, o *op.Op) (bool, error) {
	if d.pausesBetweenLooks(h.Made.Nonce) {
		return true, nil
	}

	next := d.requestAfter(ctx, h.Order)
	hasNext := next.State != ""
	if !hasNext && !isDeletion(h.Order) {
		return false, nil
	}

	seen, err := d.keeper.ReadGuestBriefly(ctx, h.Order.Target)
	if err != nil {
		seen = op.Observed{} // that proves nothing, and the engine's attempt records the error
	}

	servesDeletion := isDeletion(h.Order) || (isDeletion(next.Order) && next.End == nil)
	switch {
	case servesDeletion && seen.HasTemporaryLock():
		d.waitForLock(ctx, h, o, seen)
		return true, nil
	case hasNext:
		return d.holdShutdown(ctx, h, o, next, seen)
	}
	return false, nil
}

// pausesBetweenLooks reports whether it is too early for the next look at a request's locked guest or unproven destination.
func (d *Desk) pausesBetweenLooks(n op.Nonce) bool {
	entry := d.cachedRequest(n)
	return entry.problem.On(op.FieldLockWait, op.FieldDestination) && d.cfg.Clock.Now().Before(entry.submitAt)
}

// waitForLock postpones a request, and tells its readers why.
func (d *Desk) waitForLock(ctx context.Context, h History, o *op.Op, seen op.Observed) {
	why := lockObstacle(seen)
	if seen.Lock == "backup" {
		why.Field = op.FieldBackupWait
	}

	d.deferSubmit(h.Made.Nonce, d.cfg.Clock.Now().Add(lockPause))
	d.hold(ctx, h, o, why)
}

// withFate tells approvers what a lock, or a guest that is already off, means for their approval.
func (d *Desk) withFate(ctx context.Context, doc signedop.Document, seen op.Observed, found op.Obstacles) op.Obstacles {
	isOff := isStop(doc) && seen.Status == "stopped"
	switch {
	case seen.HasTemporaryLock() && d.waitsOutLocks(ctx, doc):
		return op.Obstacles{lockObstacle(seen)} // the guest is only compared afterwards
	case isOff && d.requestAfter(ctx, doc).State == StateOpen:
		return op.Obstacles{op.Obstaclef(op.FieldStatus, alreadyOff)}
	}
	return found
}
