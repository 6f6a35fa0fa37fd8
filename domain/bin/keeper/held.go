package keeper

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
)

// The pauses of a guest that is held grow to a day. Two things end them early: a node that comes back, and the end of its order.

// lastChance is how long before its order expires a guest is tried a last time.
const lastChance = 10 * time.Minute

// hold pauses a guest behind an obstacle, and notes the nodes that may be the cause.
func (a *advance) hold(ctx context.Context, step bin.Step) {
	var offline []string
	lacksNode := a.look.Guest != nil && a.look.Guest.NodeOff != ""
	if lacksNode || a.look.Survey != nil {
		ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
		defer cancel()
		offline, _ = a.cfg.Host.OfflineNodes(ctx) // without them, it waits for the end of its pause
	}
	a.editGuestEntry(a.guest.Stream, func(entry *guestEntry) { entry.offline = offline })
	a.backOff(step.Why, cmp.Or(step.At, a.guest.Order.ExpiresAt.Add(-lastChance)))
}

// watchNodes wakes the guests that were held while a node was off, once that node is back.
func (k *Keeper) watchNodes(ctx context.Context) {
	if !k.takeNodeWatch() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	offline, err := k.cfg.Host.OfflineNodes(ctx)
	if err != nil {
		return
	}
	isBack := func(node string) bool { return !slices.Contains(offline, node) }
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, entry := range k.guestCache {
		if slices.ContainsFunc(entry.offline, isBack) {
			entry.offline, entry.woken = nil, true
			entry.failures, entry.retryAt = 0, time.Time{} // its storages may need a moment more
		}
	}
}

// takeNodeWatch reports whether the nodes are to be read now, and counts that read.
func (k *Keeper) takeNodeWatch() bool {
	now := k.cfg.Clock.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	if now.Sub(k.watch.nodesAt).Abs() < watchEvery {
		return false
	}
	k.watch.nodesAt = now
	for _, entry := range k.guestCache {
		if len(entry.offline) > 0 {
			return true
		}
	}
	return false
}
