package keeper

import (
	"context"
	"slices"
	"time"
)

// The pauses of a guest that is held grow to a day. They end early when the host, a node or a storage comes back, and before the
// guest's order expires.

const (
	// lastChance is how long before its order expires a guest is tried a last time.
	lastChance = 10 * time.Minute
	// returnsEvery leaves time to notice a return within a minute. Nodes report their storages every ten seconds.
	returnsEvery = 30 * time.Second
)

// A reach is what writ could use of the cluster at one time.
type reach struct {
	at       time.Time
	failed   bool     // the host didn't answer
	offline  []string // nodes
	storages []string // that are active
}

// exceeds reports whether something is back that an earlier reach lacked.
func (r reach) exceeds(earlier reach) bool {
	nodeIsBack := slices.ContainsFunc(earlier.offline, func(node string) bool { return !slices.Contains(r.offline, node) })
	storageIsBack := slices.ContainsFunc(r.storages, func(name string) bool { return !slices.Contains(earlier.storages, name) })
	return !r.failed && !earlier.at.IsZero() && (earlier.failed || nodeIsBack || storageIsBack)
}

// isHeld reports whether the guest's last try has failed, or the last search for its backup.
func (entry *guestEntry) isHeld() bool {
	searchFailed := entry.backup != nil && entry.backup.Lacks != "" && !entry.backup.None
	return entry.failures > 0 || searchFailed
}

// watchReturns wakes the guests that are held when anything comes back. It doesn't ask what holds them: a guest can depend on any
// node or storage, and an error doesn't say on which.
func (k *Keeper) watchReturns(ctx context.Context) {
	now := reach{at: k.cfg.Clock.Now()}
	k.mu.Lock()
	earlier := k.watch.reach
	k.mu.Unlock()
	if now.at.Sub(earlier.at).Abs() < returnsEvery || !k.hasGuest((*guestEntry).isHeld) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	var err error
	now.offline, err = k.cfg.Host.OfflineNodes(ctx)
	now.failed = err != nil
	if h, ok := k.cfg.Host.(StorageHost); ok && !now.failed {
		now.storages, _ = h.ActiveStorages(ctx) // after an error, all of them come back
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.watch.reach = now
	if !now.exceeds(earlier) {
		return
	}
	for _, entry := range k.guestCache {
		if entry.isHeld() {
			entry.woken, entry.backup = true, nil
			entry.failures, entry.retryAt = 0, time.Time{} // it may need a moment more
		}
	}
}
