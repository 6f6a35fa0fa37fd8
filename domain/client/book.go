package client

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A Book reads and records what clients have seen, made and ordered. Any instance may record what its clients saw and
// made; only the leader records orders. Its methods may be called concurrently.
type Book struct {
	// Patience replaces the second that an answer waits for the ledger, unless it is zero. Set it before the first use.
	Patience time.Duration

	who   journal.Identity
	store eventstore.Store
	clock journal.Clock
	epoch func() uint64 // of the term in which this instance leads; 0 if it does not

	mu     sync.Mutex
	caches map[string]*clientCache
}

// A clientCache is what this process knows of one client.
type clientCache struct {
	journal journal.Updater[*History]

	mu sync.RWMutex // guards what follows. Only the journal changes h: the functions that it calls need no lock
	h  *History
	// unrecorded guests were shown to the client while the ledger was unreachable.
	unrecorded []Guest
	// conflicts are not recorded yet.
	conflicts []conflict
	retryAt   time.Time // when to try the ledger again
}

// A conflict says why the guest under a number may not be the client's own.
type conflict struct {
	vmid int
	// disguised means that another guest may have taken on the identity of the client's own guest. If it is false, the host had
	// answered that the number is taken.
	disguised bool
}

func (d conflict) event() Event {
	if d.disguised {
		return &Disguised{VMID: d.vmid}
	}
	return &FoundTaken{VMID: d.vmid}
}

func (h *History) hasConflict(d conflict) bool {
	if d.disguised {
		return h.isDisguised(d.vmid)
	}
	return h.Taken(d.vmid)
}

// Answers to clients wait until the ledger has what they show, but not for long: reads must not fail with the ledger.
// What is late gets recorded as soon as possible, and before any order.
const (
	recordTimeout     = time.Second // for the client's record, and as much for everybody's: some tools wait 5 s
	retryInterval     = 5 * time.Second
	maxUnrecorded     = 100_000
	maxGuestsPerEvent = 4000 // guests of one event; a long list takes several
)

// NewBook returns the book of a ledger.
func NewBook(who journal.Identity, store eventstore.Store, clock journal.Clock, epoch func() uint64) *Book {
	return &Book{who: who, store: store, clock: clock, epoch: epoch, caches: make(map[string]*clientCache)}
}

func (b *Book) cacheOf(client string) *clientCache {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.caches[client]
	if p == nil {
		p = &clientCache{h: NewHistory(client)}
		p.journal = journal.New(b.store, b.clock, journal.Stream[*History]{
			Name: Stream(client), Correlation: client, Empty: p.h,
			Check: func(h *History, rec op.Record) error {
				_, err := h.decodeNext(rec)
				return err
			},
			Fold: func(h *History, rec op.Record) (*History, error) {
				p.mu.Lock()
				defer p.mu.Unlock()
				return h, h.Follow(rec)
			},
		})
		b.caches[client] = p
	}
	return p
}

// Everybody stands for all clients together. Its record has every number under which any client was shown a guest, and
// each time that one began to make a guest. No client has such a name.
const Everybody = "(everybody)"

// See records the guests that a client is about to be shown. Known guests cost nothing, and all new ones of an answer
// cost one append.
func (b *Book) See(ctx context.Context, client string, guests []Guest) {
	if client != Everybody {
		b.See(ctx, Everybody, guests)
	}

	p := b.cacheOf(client)
	p.mu.RLock()
	news, reachable := p.h.newGuests(guests), !b.clock.Now().Before(p.retryAt)
	p.mu.RUnlock()
	if len(news) == 0 {
		return
	}

	if reachable {
		ctx, cancel := context.WithTimeout(ctx, cmp.Or(b.Patience, recordTimeout))
		defer cancel()
		if b.recordSeen(ctx, p, news) == nil {
			return
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.unrecorded = p.h.newGuests(slices.Concat(p.unrecorded, news))
	if len(p.unrecorded) > maxUnrecorded {
		p.unrecorded = p.unrecorded[:maxUnrecorded] // the first ones matter most
	}
	if reachable {
		p.retryAt = b.clock.Now().Add(retryInterval)
	}
}

// Begins records that a client is about to make a guest. From then on the number counts as used, even if that fails.
// After an error the guest must not be made.
func (b *Book) Begins(ctx context.Context, client string, guest op.Guest) error {
	next := Guest{Type: guest.Type, VMID: guest.VMID}
	used := false // by any client
	for _, whose := range []string{Everybody, client} {
		err := b.Record(ctx, whose, func(h *History) (Event, error) {
			known := h.Used(guest.VMID)
			begun := &SawGuests{Guests: []Guest{next}}
			if whose == Everybody {
				used = known
			} else if !known && used {
				// The program may have used it under another name, so this isn't its first use.
				begun.Guests = append(begun.Guests, next)
			}
			return begun, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// FoundTaken records that a client wanted to make a guest under a number that was taken: some tools then treat that
// guest as their own. If the ledger is unreachable, it is recorded before anything else of the client.
func (b *Book) FoundTaken(ctx context.Context, client string, vmid int) error {
	return b.addConflict(ctx, client, conflict{vmid: vmid})
}

// Disguised records, just as reliably, that another guest may now look like a client's own.
func (b *Book) Disguised(ctx context.Context, client string, vmid int) error {
	return b.addConflict(ctx, client, conflict{vmid: vmid, disguised: true})
}

func (b *Book) addConflict(ctx context.Context, client string, d conflict) error {
	p := b.cacheOf(client)
	p.mu.Lock()
	if !slices.Contains(p.conflicts, d) {
		p.conflicts = append(p.conflicts, d)
	}
	p.mu.Unlock()
	return b.recordSeen(ctx, p, nil)
}

func (b *Book) recordConflicts(ctx context.Context, p *clientCache) error {
	for {
		p.mu.RLock()
		conflicts := p.conflicts
		p.mu.RUnlock()
		if len(conflicts) == 0 {
			return nil
		}
		first := conflicts[0]
		err := b.record(ctx, p, func(h *History) (Event, error) {
			if h.hasConflict(first) {
				return nil, nil
			}
			return first.event(), nil
		})
		if err != nil {
			return err
		}
		p.mu.Lock()
		p.conflicts = slices.DeleteFunc(slices.Clone(p.conflicts), func(d conflict) bool { return d == first })
		p.mu.Unlock()
	}
}

// CatchUp records what is still unrecorded. The client's next request may go to another instance.
func (b *Book) CatchUp(ctx context.Context) {
	b.mu.Lock()
	caches := slices.Collect(maps.Values(b.caches))
	b.mu.Unlock()
	for _, p := range caches {
		brief, cancel := context.WithTimeout(ctx, cmp.Or(b.Patience, recordTimeout))
		_ = b.recordSeen(brief, p, nil) // after an error, the next call tries again
		cancel()
	}
}

// recordSeen records new guests, after those that are still unrecorded.
func (b *Book) recordSeen(ctx context.Context, p *clientCache, guests []Guest) error {
	if err := b.recordConflicts(ctx, p); err != nil {
		return err
	}

	for more := true; more; {
		p.mu.RLock()
		all := slices.Concat(p.unrecorded, guests)
		p.mu.RUnlock()
		if len(all) == 0 {
			return nil
		}

		err := b.record(ctx, p, func(h *History) (Event, error) {
			news := h.newGuests(all)
			more = len(news) > maxGuestsPerEvent
			if len(news) == 0 {
				return nil, nil
			}
			return &SawGuests{Guests: news[:min(len(news), maxGuestsPerEvent)]}, nil
		})
		if err != nil {
			return err
		}

		p.mu.Lock()
		p.unrecorded = p.h.newGuests(p.unrecorded)
		p.mu.Unlock()
	}
	return nil
}

// Record appends the event that decide returns for a client's history, or none. It calls decide again if another
// event was appended first. What the client was shown is recorded before.
func (b *Book) Record(ctx context.Context, client string, decide func(*History) (Event, error)) error {
	p := b.cacheOf(client)
	if err := b.recordSeen(ctx, p, nil); err != nil {
		return err
	}
	return b.record(ctx, p, decide)
}

// VMIDWasUsed reports whether any client was ever shown a guest with the VMID, or created one.
func (b *Book) VMIDWasUsed(ctx context.Context, vmid int) (bool, error) {
	p := b.cacheOf(Everybody)
	p.mu.RLock()
	had := p.h.Used(vmid) || slices.ContainsFunc(p.unrecorded, func(g Guest) bool { return g.VMID == vmid })
	p.mu.RUnlock()
	if had {
		return true, nil
	}
	err := b.Read(ctx, Everybody, func(h *History) { had = h.Used(vmid) })
	return had, err
}

// LastBegun returns when any client last began to make a guest under a number; zero: none did.
func (b *Book) LastBegun(ctx context.Context, vmid int) (at time.Time, _ error) {
	err := b.Read(ctx, Everybody, func(h *History) { at, _ = h.Begun(vmid) })
	return at, err
}

// Read calls look with the present history of a client.
func (b *Book) Read(ctx context.Context, client string, look func(*History)) error {
	return b.record(ctx, b.cacheOf(client), func(h *History) (Event, error) {
		look(h)
		return nil, nil
	})
}

func (b *Book) record(ctx context.Context, p *clientCache, decide func(*History) (Event, error)) error {
	_, err := p.journal.Update(ctx, func(h *History) (journal.Event, error) {
		e, err := decide(h)
		if e == nil || err != nil {
			return nil, err
		}
		at := b.clock.Now()
		if at.Before(h.at) {
			at = h.at // a clock that was set back
		}
		*e.header() = b.header(h.Client, at)
		return e, nil
	})
	return err
}
