package keeper

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A forecast rests on the guest's newest check. So the keeper checks a guest whenever something suggests that it has changed: its row
// in the cluster's list, a call at the gateway, or a reader's own look. These hints decide nothing.

// taskLag is the time in which a task ends, or else locks its guest.
const taskLag = 10 * time.Second

// hints is what the keeper remembers, so that each hint leads to one check.
type hints struct {
	// wanted means that the guest has a forecast that a change would make untrue.
	wanted       bool
	recordedPool *string           // nil if none is on record
	row          *host.ListedGuest // the last one that had the guest's settings
	taskAt       time.Time         // when a call at the gateway began a task on the guest; zero after the check
	difference   string            // the last one that a reader has found
}

// follow updates the hints from the guest's record.
func (h *hints) follow(g bin.Guest) {
	h.wanted = g.State == bin.StateWaiting || g.State == bin.StateDue
	h.recordedPool = nil
	if g.FollowsPool() {
		h.recordedPool = new(g.Facts().Pool)
	}
}

// compareRow notes a guest's row, and reports whether that suggests a change.
func (h *hints) compareRow(row host.ListedGuest, now time.Time) bool {
	if !h.wanted || row.Settings == "" {
		return false
	}

	last := h.row
	h.row = &row
	if !h.taskAt.IsZero() && now.Sub(h.taskAt).Abs() >= taskLag && !row.Locked {
		h.taskAt = time.Time{}
		return true
	}
	if last == nil { // after a restart, checking every guest would be a burst
		return h.recordedPool != nil && row.Pool != *h.recordedPool
	}
	return row.Settings != last.Settings || row.Pool != last.Pool
}

// wantRead makes the next Reconcile check the guest.
func (entry *guestEntry) wantRead() {
	entry.readWanted, entry.woken, entry.retryAt = true, true, time.Time{}
}

// NoteCall checks the waits on a VMID after a call at the gateway may have changed its guest. After a task, the check waits for its end.
func (k *Keeper) NoteCall(vmid int, isTask bool) {
	now := k.cfg.Clock.Now()
	k.mu.Lock()
	defer k.mu.Unlock()

	for _, entry := range k.guestCache {
		switch {
		case entry.vmid != vmid || !entry.hints.wanted:
		case isTask && !entry.volume:
			entry.hints.taskAt = now
		default:
			entry.wantRead()
		}
	}
}

// NoteLook checks a waiting guest if a reader has found it different from its record. Facts may be unread. Pages poll, and a check doesn't
// see all that a reader's survey does. So each difference only counts once.
func (k *Keeper) NoteLook(g bin.Guest, seen op.Observed, facts op.Facts) {
	if g.Order.Target.Guest == nil || g.Began == nil || seen.HasTemporaryLock() {
		return
	}

	difference := ""
	hasMoved := facts.Found && g.FollowsPool() && facts.Pool != g.Facts().Pool
	if change := g.Changed(seen); change != "" || hasMoved {
		difference = fmt.Sprintf("%s %s %s", change, seen.Config.Fingerprint, facts.Pool)
	}

	k.editGuestEntry(g.Stream, func(entry *guestEntry) {
		if entry.hints.wanted && difference != "" && difference != entry.hints.difference {
			entry.wantRead()
		}
		entry.hints.difference = difference
	})
}

// readRow reads the guest's row during a check, so that any later change of that row counts. It also adds the guest's pool.
func (a *advance) readRow(ctx context.Context, seen *bin.Seen) error {
	rows, err := a.cfg.Host.GuestStates(ctx)
	if err != nil {
		return err
	}
	row := rows[seen.VMID]

	if a.guest.FollowsPool() && row.Pool != a.guest.Facts().Pool {
		pool, err := a.cfg.Host.PoolOf(ctx, op.Guest{Type: seen.Type, VMID: seen.VMID}) // as the gate reads it
		if err != nil {
			return err
		}
		seen.Pool = &pool
	}

	// The row of a new guest has no settings yet. Its first ones then cause one more check.
	a.editGuestEntry(a.guest.Stream, func(entry *guestEntry) { entry.hints.row = &row })
	return nil
}

// gatherReturn finds out when a move to another pool has made the guest's order valid again.
func (r *reading) gatherReturn(ctx context.Context) error {
	g := r.guest
	r.look.ReturnedAt = time.Time{}
	if g.Move == nil || !g.FollowsPool() {
		return nil
	}

	before := g.Facts()
	before.Pool = g.Move.From
	wasCovered, err := r.order.Covers(ctx, r.policy, before)
	if err != nil || wasCovered {
		return err
	}

	isCovered, err := r.order.Covers(ctx, r.policy, g.Facts())
	if isCovered {
		r.look.ReturnedAt = g.Move.At
	}
	return err
}
