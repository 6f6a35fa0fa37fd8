package guests

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

// A Bin holds the guests in the recycle bin in memory, for callers that need them with every request. It begins with the view.
// Each call adds the events that are new in the ledger, so it never lags. Its methods may be called concurrently.
type Bin struct {
	view   *projections.Runner
	ledger journal.Ledger
	now    func() time.Time

	begun  atomic.Uint64             // counts the updates
	outage atomic.Pointer[lastKnown] // nil unless the last update couldn't read the ledger

	mu     sync.Mutex
	guests map[int]*bin.Guest // replaced, never changed; nil until the view was read
	from   eventstore.Cursor
	tryAt  time.Time
	failed error // of the last update
	// failedFast means that the last update didn't wait for the ledger (eventstore.FailFast), so the next one may well succeed.
	failedFast bool
}

// lastKnown is the answer during an outage.
type lastKnown struct {
	guests map[int]*bin.Guest
	err    error
}

// An update holds up all callers. So it has a timeout, and there is a pause after a failure.
const (
	updateTime  = 2 * time.Second
	updatePause = 5 * time.Second
)

// NewBin returns the recycle bin of a view whose projection is View.
func NewBin(view *projections.Runner, ledger journal.Ledger, now func() time.Time) *Bin {
	return &Bin{view: view, ledger: ledger, now: now}
}

// Guests returns the guests in the recycle bin by VMID, with those on their way in or out. Callers must not change them. If the
// ledger can't be read, it returns the guests that it knew last, and reports the error once for each pause. Until it has read the view,
// it returns nil and an error.
func (b *Bin) Guests(ctx context.Context) (map[int]*bin.Guest, error) {
	guests, isNews, err := b.read(ctx)
	if !isNews && guests != nil {
		return guests, nil
	}
	return guests, err
}

// Current is Guests for callers that allow or refuse a write. It returns an error whenever the guests may be outdated.
func (b *Bin) Current(ctx context.Context) (map[int]*bin.Guest, error) {
	guests, _, err := b.read(ctx)
	return guests, err
}

// read returns the guests, and the error of the last update. That error is news once for each pause.
func (b *Bin) read(ctx context.Context) (_ map[int]*bin.Guest, isNews bool, _ error) {
	begun := b.begun.Load()
	if last := b.outage.Load(); last == nil || !eventstore.FailsFast(ctx) {
		b.mu.Lock()
	} else if !b.mu.TryLock() { // another caller is waiting for the ledger
		return last.guests, false, last.err
	}
	defer b.mu.Unlock()

	// An update that began while this call waited has read all that was recorded before the call.
	isShared, inPause := b.begun.Load() != begun, b.now().Before(b.tryAt)
	if (isShared || inPause) && !b.failedFast {
		return b.guests, false, b.failed
	}

	b.begun.Add(1)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), updateTime) // others share the result
	defer cancel()
	b.failed = b.update(ctx)

	// A build needs no pause, because the view itself limits how long callers wait.
	_, isBuilding := errors.AsType[*projections.BehindError](b.failed)
	isOutage := b.failed != nil && !isBuilding
	b.failedFast = isOutage && eventstore.FailsFast(ctx) && ctx.Err() == nil
	if !isOutage {
		b.outage.Store(nil)
		b.tryAt = time.Time{}
		return b.guests, true, b.failed
	}

	b.outage.Store(&lastKnown{b.guests, b.failed})
	if !inPause || !b.failedFast {
		b.tryAt = b.now().Add(updatePause)
	}
	return b.guests, !inPause, b.failed
}

func (b *Bin) update(ctx context.Context) error {
	if b.guests == nil {
		// An outage stalls a build without an error. Callers treat the two differently, so check the ledger first.
		if _, err := b.ledger.Newest(ctx); err != nil {
			return err
		}

		guests := make(map[int]*bin.Guest)
		err := b.view.ReadCaughtUp(ctx, func(view projections.ViewReader, applied eventstore.Cursor) error {
			b.from = applied
			return projections.EachRow(ctx, view, present, func(_ string, r row) {
				if !r.Corrupt && r.Guest.InBin() {
					guests[r.Guest.Order.Target.Owner()] = &r.Guest
				}
			})
		})
		if err != nil {
			return err
		}
		b.guests = guests
	}

	// The view also moves past the events of other streams, which the next update then needn't search.
	reached, _ := b.from.Position()
	applied, _ := b.view.Lag().Applied.Position()
	reached = max(reached, applied)

	changed := make(map[string]bool)
	for e, err := range b.ledger.ReadAll(ctx, b.from, View{}.Filter()) {
		if err != nil {
			return err
		}
		reached = max(reached, e.Position)
		if bin.IsStream(string(e.Stream)) {
			changed[string(e.Stream)] = true
		}
	}

	if len(changed) > 0 {
		guests := maps.Clone(b.guests)
		maps.DeleteFunc(guests, func(_ int, g *bin.Guest) bool { return changed[g.Stream] })
		for stream := range changed {
			g, err := bin.Load(ctx, b.ledger, stream)
			if _, corrupt := errors.AsType[*op.CorruptStreamError](err); err != nil && !corrupt {
				return err
			}
			if err == nil && g.InBin() {
				guests[g.Order.Target.Owner()] = &g
			}
		}
		b.guests = guests
	}

	if reached > 0 {
		b.from = eventstore.After(reached)
	}
	return nil
}
