package keeper

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// The pauses of a guest that is held grow to a day. They end early when the host, a node or a storage comes back, when writ starts
// ops again, when the guest's lock goes, and before its order expires.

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
	halted   bool     // writ itself started no ops, such as on a full disk
	offline  []string // nodes
	storages []string // that the cluster lists as active
	// asked has the answers of the storages that may hold a guest. The cluster's list misses outages of less than five minutes.
	asked map[lane]bool
}

// hasImprovedSince reports whether writ itself, the host, a node or a storage has come back.
func (a availability) hasImprovedSince(earlier availability) bool {
	if a.failed || earlier.at.IsZero() {
		return false
	}

	hostIsBack := earlier.failed
	writIsBack := earlier.halted && !a.halted
	nodeIsBack := slices.ContainsFunc(earlier.offline, func(node string) bool { return !slices.Contains(a.offline, node) })
	storageIsBack := slices.ContainsFunc(a.storages, func(name string) bool { return !slices.Contains(earlier.storages, name) })
	for at, wasActive := range earlier.asked {
		storageIsBack = storageIsBack || (!wasActive && a.asked[at])
	}

	return hostIsBack || writIsBack || nodeIsBack || storageIsBack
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

	now.halted = k.cfg.Desk.Halted() != nil

	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	var err error
	now.offline, err = k.cfg.Host.OfflineNodes(ctx)
	now.failed = err != nil
	if !now.failed {
		now.storages, _ = k.cfg.Host.ActiveStorages(ctx) // after an error, the next read counts every storage as back
	}

	var guests map[int]host.ListedGuest
	if k.hasGuest(func(entry *guestEntry) bool { return entry.locked }) {
		guests, _ = k.cfg.Host.GuestStates(ctx) // the next call tries again
	}
	if !now.failed {
		now.asked = k.askStorages(ctx)
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	k.watch.availability = now
	improved := now.hasImprovedSince(earlier)
	for _, entry := range k.guestCache {
		listed, known := guests[entry.vmid]
		unlocked := entry.locked && known && !listed.Locked
		if entry.isHeld() && (improved || unlocked) {
			entry.woken, entry.backup = true, nil
			entry.failures, entry.retryAt = 0, time.Time{} // restart the backoff, because the first try may be too early
		}
	}
}

// suspectStorages returns the storages whose return may end a hold: those of the guest's disks, and the one that the cause names.
// Asking one costs the host as much as a destroy, so a hold for a backup or a lock has only the latter.
func (a *advance) suspectStorages(s bin.Step) (all []lane) {
	node := cmp.Or(a.nodeOf(a.guest), a.guest.Order.Target.Node)
	if named := host.StorageIn(s.Why); named != "" {
		all = append(all, lane{named, node})
	}
	if seen := a.look.Guest; s.ForBackup || (seen != nil && len(seen.Obstacles) > 0) {
		return all
	}
	for _, d := range a.guest.Order.Disks {
		all = append(all, lane{op.Target{Volume: d.ID}.Storage(), node})
	}
	return all
}

// askStorages asks the storages of all held guests at once, because one that is off can hang.
func (k *Keeper) askStorages(ctx context.Context) map[lane]bool {
	active := make(map[lane]bool)
	k.mu.Lock()
	for _, entry := range k.guestCache {
		for _, at := range entry.storages {
			if entry.isHeld() {
				active[at] = false
			}
		}
	}
	k.mu.Unlock()
	var asking sync.WaitGroup
	for _, at := range slices.Collect(maps.Keys(active)) {
		asking.Go(func() {
			is, _ := k.cfg.Host.IsStorageActive(ctx, at.node, at.storage) // without an answer, it counts as off
			k.mu.Lock()
			defer k.mu.Unlock()
			active[at] = is
		})
	}
	asking.Wait()
	return active
}
