package keeper

import (
	"context"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/internal/wait"
)

// A keep only needs the ledger, but removing the guest's marks needs the host. This file separates the two, so that one guest's calls to the
// host never delay another guest's keep. Nothing here must survive a crash: the state leaving is on record, and a new leader finds it.

// maxLeaving is how many kept guests Reconcile works on at a time. Each takes about 40 calls, mostly one after the other.
const maxLeaving = 8

// handOver leaves the rest of a recorded keep to Reconcile. A person has acted, so an earlier failure delays it no longer.
func (k *Keeper) handOver(g bin.Guest) {
	k.editGuestEntry(g.Stream, func(entry *guestEntry) {
		entry.wasKept, entry.woken = true, true
		entry.endPause()
	})
}

// TakeUpKept is Reconcile for the guests that this process has just kept. It returns at once, and does nothing without Options.Go.
func (k *Keeper) TakeUpKept(ctx context.Context, epoch uint64) {
	var streams []string
	k.mu.Lock()
	for stream, entry := range k.guestCache {
		if entry.wasKept && entry.woken && len(entry.lock) == 0 && k.cfg.Go != nil {
			streams = append(streams, stream)
		}
	}
	k.mu.Unlock()

	for _, stream := range streams {
		k.putInLine(ctx, epoch, stream)
	}
}

// putInLine advances a kept guest in the background, when it is its turn. Reconcile doesn't wait for that, or a silent host and
// many kept guests would hold up all its other work. The guest's status names an error.
func (k *Keeper) putInLine(ctx context.Context, epoch uint64, stream string) {
	var isInLine bool
	k.editGuestEntry(stream, func(entry *guestEntry) { isInLine, entry.isInLine = entry.isInLine, true })
	if isInLine {
		return
	}

	k.cfg.Go(func() {
		defer k.editGuestEntry(stream, func(entry *guestEntry) { entry.isInLine = false })
		if !wait.ForSlot(ctx, k.leaving) {
			return
		}
		defer func() { <-k.leaving }()

		// The wait may have been long. If the term has ended, or the guest has a new order, it stays due for the next Reconcile.
		term := k.cfg.Engine.Leadership()
		if term.Leads && term.Epoch == epoch && k.cachedGuest(stream).wasKept {
			_, _ = k.advance(ctx, epoch, stream, onTime)
		}
	})
}
