package keeper

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/host"
)

// The pauses after a failure grow to hours, and a job may prune as soon as its storage is back. So the keeper repeats failed listings
// apart from the guests' own tries: one for each place, whatever the number of its guests, and without any op. The cluster's list
// misses short outages, so it only shows where a listing is pointless.

// A relisting is the state of those repeats.
type relisting struct {
	endedAt time.Time
	rounds  int
}

// relistIfDue wakes the pins that wait for a place whose backups can be listed again.
func (k *Keeper) relistIfDue(ctx context.Context) {
	var last relisting
	waiting := make(map[host.BackupPlace][]int)
	k.pins.locked(func() {
		last = k.pins.relist
		for _, vmid := range slices.Sorted(maps.Keys(k.pins.entries)) {
			if entry := k.pins.entries[vmid]; !entry.woken {
				for _, place := range entry.unlisted {
					waiting[place] = append(waiting[place], vmid)
				}
			}
		}
	})
	if len(waiting) == 0 || k.cfg.Clock.Now().Sub(last.endedAt).Abs() < availabilityEvery {
		return
	}

	brief, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	available, _ := k.cfg.Host.ActiveStorages(brief) // the next round asks again

	for place, vmids := range waiting {
		if !slices.Contains(available, place.Node+"/"+place.Storage) {
			continue
		}
		vmid := vmids[last.rounds%len(vmids)] // a listing can also fail for one guest alone
		if _, err := k.listBackups(ctx, place, vmid); err == nil {
			k.wakePins(vmids)
		}
	}
	k.pins.locked(func() { k.pins.relist = relisting{endedAt: k.cfg.Clock.Now(), rounds: last.rounds + 1} })
}

// wakePins ends the pauses of some VMIDs, and restarts their backoff, because the first try may be too early.
func (k *Keeper) wakePins(vmids []int) {
	k.pins.locked(func() {
		for _, vmid := range vmids {
			entry := k.pins.entries[vmid]
			entry.woken, entry.retry.failures = true, 0
			k.pins.entries[vmid] = entry
		}
	})
}
