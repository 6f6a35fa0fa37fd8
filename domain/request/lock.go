package request

import (
	"context"
	"slices"
	"strconv"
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
	if !isStop(doc) {
		return doc.Class == op.GuestDestroy || doc.Class == op.SnapshotDelete
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	open, _, _ := d.Nonces(ctx, Query{State: StateOpen, Guest: strconv.Itoa(doc.Target.Owner()), Limit: MaxPage}) // in doubt, it ends
	return slices.ContainsFunc(open, func(n op.Nonce) bool {
		h, err := d.load(ctx, n)
		return err == nil && h.Order.After == doc.Nonce && h.Order.Class == op.GuestDestroy
	})
}

func isStop(doc signedop.Document) bool {
	return doc.Class == op.GuestShutdown || doc.Class == op.GuestStop
}

func lockObstacle(seen op.Observed) op.Obstacle {
	return op.Obstaclef(op.FieldLockWait, "the guest is locked (%s). An approved request waits for the lock to go, "+
		"and then goes on by itself, unless it has expired", seen.Lock)
}

// A removal's document demands a shutdown that has succeeded, and so does the audit of every released version.
const alreadyOff = "the guest is already off, so its removal can't follow this shutdown: request the removal again"

// holdForGuest reports whether an approved request has to wait for its guest's lock. It also ends the shutdown of a guest that is
// already off.
func (d *Desk) holdForGuest(ctx context.Context, h History, o *op.Op) (bool, error) {
	n := h.Made.Nonce
	if entry := d.cachedRequest(n); entry.problem.On(op.FieldLockWait) && d.cfg.Clock.Now().Before(entry.submitAt) {
		return true, nil
	}
	if !d.waitsOutLocks(ctx, h.Order) {
		return false, nil
	}
	switch seen, err := d.keeper.ReadGuestBriefly(ctx, h.Order.Target); {
	case err != nil: // the engine's attempt records that
	case seen.HasTemporaryLock():
		d.deferSubmit(n, d.cfg.Clock.Now().Add(lockPause))
		d.hold(ctx, h, o, lockObstacle(seen))
		return true, nil
	case isStop(h.Order) && seen.Status == "stopped":
		defer d.recheckAll()
		return true, d.void(ctx, n, bin.ByStop, alreadyOff)
	}
	return false, nil
}

// withFate tells approvers what a lock, or a guest that is already off, means for their approval.
func (d *Desk) withFate(ctx context.Context, doc signedop.Document, seen op.Observed, found op.Obstacles) op.Obstacles {
	isOff := isStop(doc) && seen.Status == "stopped"
	switch {
	case seen.HasTemporaryLock() && d.waitsOutLocks(ctx, doc):
		return op.Obstacles{lockObstacle(seen)} // the guest is only compared afterwards
	case isOff && d.waitsOutLocks(ctx, doc):
		return op.Obstacles{op.Obstaclef(op.FieldStatus, alreadyOff)}
	}
	return found
}
