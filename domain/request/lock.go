package request

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/bin"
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

// The document of a removal or restore demands a shutdown that has succeeded, and so does the audit of every released version.
const alreadyOff = "the guest is already off, so its removal or restore can't follow this shutdown: make a new request"

// holdForGuest reports whether an approved request has to wait for its guest's lock. It also ends a shutdown that its removal
// or restore can't follow.
func (d *Desk) holdForGuest(ctx context.Context, h History, o *op.Op) (bool, error) {
	n := h.Made.Nonce
	if entry := d.cachedRequest(n); entry.problem.On(op.FieldLockWait) && d.cfg.Clock.Now().Before(entry.submitAt) {
		return true, nil
	}
	next := d.requestAfter(ctx, h.Order)
	if next.State == "" && !isDeletion(h.Order) {
		return false, nil
	}
	seen, err := d.keeper.ReadGuestBriefly(ctx, h.Order.Target) // the engine's attempt records an error
	waits := isDeletion(h.Order) || (isDeletion(next.Order) && next.End == nil)
	if err == nil && seen.HasTemporaryLock() && waits {
		why := lockObstacle(seen)
		if seen.Lock == "backup" {
			why.Field = op.FieldBackupWait
		}
		d.deferSubmit(n, d.cfg.Clock.Now().Add(lockPause))
		d.hold(ctx, h, o, why)
		return true, nil
	}
	if next.State == "" {
		return false, nil
	}
	why := alreadyOff
	if err != nil || seen.Status != "stopped" {
		cause := d.whyBoundToFail(ctx, next)
		if cause == "" {
			return false, nil
		}
		what := "restore"
		if isDeletion(next.Order) {
			what = "removal"
		}
		why = "the guest wasn't shut down, because its " + what + " can't run: " + cause
	}
	defer d.recheckAll()
	return true, d.void(ctx, n, bin.ByStop, why)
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
