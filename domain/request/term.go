package request

import (
	"context"
	"slices"
	"sync"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/wait"
)

// initReaders is the number of concurrent reads at the start of a term.
const initReaders = 16

// initTerm runs once in each term. It caches the open requests, and adds those to their guests' streams that are missing there.
func (d *Desk) initTerm(ctx context.Context, epoch uint64) error {
	if !wait.ForSlot(ctx, d.initLock) {
		return unavailable("the open requests are still being counted; nothing was done, so try again")
	}
	defer func() { <-d.initLock }()

	d.mu.Lock()
	loaded, assigned := d.epoch == epoch, d.assignedEpoch == epoch
	d.mu.Unlock()
	if !loaded {
		if err := d.loadOpenRequests(ctx, epoch); err != nil {
			return err
		}
	}
	if assigned {
		return nil
	}

	// Assign the orders before any guest moves on, because a newer request may replace an order that is due.
	open := d.cachedOpenRequests(func(entry *cacheEntry) bool { return entry.hasWait })
	slices.SortStableFunc(open, func(a, b op.Nonce) int { // the oldest first
		return d.cachedRequest(a).countsUntil.Compare(d.cachedRequest(b).countsUntil)
	})

	for _, n := range open {
		h, err := d.load(ctx, n)
		if err == nil && h.State == StateOpen {
			_, err = d.assignOrder(ctx, epoch, h)
		}
		if ctx.Err() != nil {
			return unavailable("the open requests are still being counted; nothing was done, so try again")
		}
		if err != nil { // the others can still go on
			d.setProblem(n, op.Because(err.Error()))
		}
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.assignedEpoch = epoch
	return nil
}

// initTermBriefly is initTerm for callers that must also work while the list of requests is being rebuilt.
func (d *Desk) initTermBriefly(ctx context.Context, epoch uint64) error {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	return d.initTerm(ctx, epoch)
}

// awaitOpenRequests returns an error unless this instance leads, and has cached the open requests.
func (d *Desk) awaitOpenRequests(ctx context.Context) error {
	epoch, err := d.leaderEpoch()
	if err != nil {
		return err
	}

	d.mu.Lock()
	loaded := d.epoch == epoch
	d.mu.Unlock()
	if loaded {
		return nil
	}
	return d.initTermBriefly(ctx, epoch)
}

func (d *Desk) loadOpenRequests(ctx context.Context, epoch uint64) error {
	nonces, err := d.cfg.Views.Requests().Open(ctx)
	if err != nil {
		return unavailable("the open requests can't be listed yet: %v; nothing was done", err)
	}

	entries := make(map[op.Nonce]*cacheEntry, len(nonces))
	var (
		reading sync.WaitGroup
		mu      sync.Mutex // guards entries and errs
		errs    []error
	)

	next := make(chan op.Nonce)
	for range initReaders {
		reading.Go(func() {
			for n := range next {
				h, err := Load(ctx, d.cfg.Store, n)
				mu.Lock()
				switch {
				case isCorrupt(err):
					// The others can still go on.
				case err != nil:
					errs = append(errs, err)
				case h.State == StateOpen:
					entries[n] = newCacheEntry(h)
					entries[n].dirty = true // the previous leader may have crashed before it recorded the end
				}
				mu.Unlock()
			}
		})
	}

	for _, n := range nonces {
		next <- n
	}
	close(next)
	reading.Wait()
	if len(errs) > 0 {
		return unavailable("the open requests can't be read yet: %v; nothing was done", errs[0])
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.epoch, d.cache = epoch, entries
	return nil
}
