// Package fanout lets all subscribers that have caught up share one read of the ledger's new events.
package fanout

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
)

const (
	// Waking a subscriber and writing to its connection cost more than an event does. So with many subscribers, new events are
	// collected for a moment, and delivered together. Up to freeSubscribers get each event at once.
	freeSubscribers = 4
	delayEach       = time.Millisecond
	maxDelay        = 250 * time.Millisecond

	// maxBytes limits the events in memory. A subscriber that falls further behind reads the ledger itself.
	maxBytes = 2 << 20
)

// A Store is a ledger whose subscribers share their events, so they must not modify them.
type Store struct {
	eventstore.Store

	mu   sync.Mutex // also guards the fields of tails
	tail *tail      // nil without subscribers
}

// A tail holds the newest events of the ledger.
type tail struct {
	subscribers int
	stop        context.CancelFunc

	after   eventstore.Position // events has everything from here on
	events  []eventstore.Recorded
	bytes   int
	err     error         // that has ended it
	changed chan struct{} // closed and replaced to wake the subscribers
	waking  bool          // a timer will do that
}

// Subscribe implements [eventstore.Subscriber].
func (s *Store) Subscribe(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Notice, error] {
	return func(yield func(eventstore.Notice, error) bool) {
		for n, err := range s.Store.Subscribe(ctx, after, filter) {
			if !yield(n, err) || err != nil {
				return
			}
			after = n.At
			if n.Kind == eventstore.CaughtUp {
				break
			}
		}
		at, _ := after.Position()
		if err := s.follow(ctx, at, filter, func(n eventstore.Notice) bool { return yield(n, nil) }); err != nil {
			yield(eventstore.Notice{}, err)
		}
	}
}

// follow sends the events after a position. It returns nil once send returns false.
func (s *Store) follow(ctx context.Context, at eventstore.Position, filter eventstore.Filter, send func(eventstore.Notice) bool) error {
	t, err := s.join(ctx)
	if err != nil {
		return err
	}
	defer s.leave(t)

	for {
		s.mu.Lock()
		now := *t
		s.mu.Unlock()

		for e, err := range s.eventsAfter(ctx, at, &now) {
			if err := cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			n := eventstore.Notice{Kind: eventstore.Checkpoint, At: eventstore.After(e.Position)}
			if filter.Passes(e.Stream) {
				n.Kind, n.Event = eventstore.NewEvent, e
			}
			at = e.Position
			if !send(n) {
				return nil
			}
		}

		if now.err != nil {
			return now.err
		}
		select {
		case <-now.changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// eventsAfter returns the events from a position to the end of a tail, or further.
func (s *Store) eventsAfter(ctx context.Context, at eventstore.Position, t *tail) iter.Seq2[eventstore.Recorded, error] {
	if at < t.after {
		return s.ReadAll(ctx, cursorAfter(at), eventstore.Filter{})
	}
	first, _ := slices.BinarySearchFunc(t.events, at+1, func(e eventstore.Recorded, p eventstore.Position) int {
		return cmp.Compare(e.Position, p)
	})
	return func(yield func(eventstore.Recorded, error) bool) {
		for _, e := range t.events[first:] {
			if !yield(e, nil) {
				return
			}
		}
	}
}

func cursorAfter(p eventstore.Position) eventstore.Cursor {
	if p == 0 {
		return eventstore.Cursor{}
	}
	return eventstore.After(p)
}

func (s *Store) join(ctx context.Context) (*tail, error) {
	end, err := s.Newest(ctx) // not the subscriber's own cursor, which may lie beyond the end
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tail == nil || s.tail.err != nil {
		shared, stop := context.WithCancel(context.WithoutCancel(ctx))
		s.tail = &tail{after: end, stop: stop, changed: make(chan struct{})}
		go s.fill(shared, s.tail, end)
	}
	s.tail.subscribers++
	return s.tail, nil
}

func (s *Store) leave(t *tail) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.subscribers--
	if t.subscribers == 0 {
		t.stop()
		if s.tail == t {
			s.tail = nil
		}
	}
}

// fill follows the ledger. A subscription always ends with an error, which ends those of the subscribers, too.
func (s *Store) fill(ctx context.Context, t *tail, after eventstore.Position) {
	for n, err := range s.Store.Subscribe(ctx, cursorAfter(after), eventstore.Filter{}) {
		s.mu.Lock()
		t.err = err
		if n.Kind == eventstore.NewEvent {
			t.add(n.Event)
		}
		if t.subscribers <= freeSubscribers {
			t.wake()
		} else if !t.waking {
			t.waking = true
			time.AfterFunc(min(time.Duration(t.subscribers)*delayEach, maxDelay), func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				t.wake()
			})
		}
		s.mu.Unlock()
	}
}

// add never changes the elements of events, which subscribers read without the lock.
func (t *tail) add(e eventstore.Recorded) {
	t.events, t.bytes = append(t.events, e), t.bytes+len(e.Data)+len(e.Metadata)
	for t.bytes > maxBytes {
		oldest := t.events[0]
		t.after, t.events, t.bytes = oldest.Position, t.events[1:], t.bytes-len(oldest.Data)-len(oldest.Metadata)
	}
}

func (t *tail) wake() {
	close(t.changed)
	t.changed, t.waking = make(chan struct{}), false
}
