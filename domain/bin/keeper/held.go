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
	// availabilityEvery is short enough to notice within a minute that a node or storage is back. Nodes report their storages every
	// ten seconds.
	availabilityEvery = 30 * time.Second
)

// An availability says which nodes and storages writ could use at one time.
type availability struct {
	at       time.Time
	failed   bool     // the host didn't answer
	offline  []string // nodes
	storages []string // that are active
}

// hasImprovedSince reports whether the host, a node or a storage has come back.
func (a availability) hasImprovedSince(earlier availability) bool {
	nodeIsBack := slices.ContainsFunc(earlier.offline, func(node string) bool { return !slices.Contains(a.offline, node) })
	storageIsBack := slices.ContainsFunc(a.storages, func(name string) bool { return !slices.Contains(earlier.storages, name) })
	return !a.failed && !earlier.at.IsZero() && (earlier.failed || nodeIsBack || storageIsBack)
}

// isHeld reports whether the guest's last try has failed, or the last search for its backup.
func (entry *guestEntry) isHeld() bool {
	searchFailed := entry.backup != nil && entry.backup.Lacks != "" && !entry.backup.None
	return entry.failures > 0 || searchFailed
}

// watchAvailability wakes the guests that are held when anything comes back. It doesn't ask what holds them: a guest can depend on any
// node or storage, and an error doesn't say on which.
func (k *Keeper) watchAvailability(ctx context.Context) {
	now := availability{at: k.cfg.Clock.Now()}
	k.mu.Lock()
	earlier := k.watch.availability
	k.mu.Unlock()
	if now.at.Sub(earlier.at).Abs() < availabilityEvery || !k.hasGuest((*guestEntry).isHeld) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	var err error
	now.offline, err = k.cfg.Host.OfflineNodes(ctx)
	now.failed = err != nil
	if h, ok := k.cfg.Host.(StorageHost); ok && !now.failed {
		now.storages, _ = h.ActiveStorages(ctx) // after an error, the next read counts every storage as back
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.watch.availability = now
	if !now.hasImprovedSince(earlier) {
		return
	}
	for _, entry := range k.guestCache {
		if entry.isHeld() {
			entry.woken, entry.backup = true, nil
			entry.failures, entry.retryAt = 0, time.Time{} // restart the backoff, because the first try may be too early
		}
	}
}
