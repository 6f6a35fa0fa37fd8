//go:build slow || long

package fanout_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/fanout"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
)

// A watchedStore counts the events that its subscriptions deliver, and can fail them.
type watchedStore struct {
	eventstore.Store

	delivered atomic.Int64
	failing   atomic.Bool
}

func (s *watchedStore) Subscribe(ctx context.Context, after eventstore.Cursor, f eventstore.Filter) iter.Seq2[eventstore.Notice, error] {
	return func(yield func(eventstore.Notice, error) bool) {
		for n, err := range s.Store.Subscribe(ctx, after, f) {
			if s.failing.Load() {
				n, err = eventstore.Notice{}, storetest.ErrInjected
			} else if n.Kind == eventstore.NewEvent {
				s.delivered.Add(1)
			}
			if !yield(n, err) || err != nil {
				return
			}
		}
	}
}

func newStore() (*fanout.Store, *watchedStore) {
	under := &watchedStore{Store: storetest.NewMemory("3f9c2ab41d6e4a70")}
	return &fanout.Store{Store: under}, under
}

// appendEvents appends one event to each of some new streams, and returns their names once subscribers have had time to read.
func appendEvents(t *testing.T, store eventstore.Store, prefix string, count, size int) (streams []string) {
	t.Helper()
	for i := range count {
		e := eventstore.Proposed{ID: eventstore.EventID{prefix[0], byte(i)}, Type: "Noted", Data: make([]byte, size)}
		streams = append(streams, fmt.Sprint(prefix, i))
		if _, err := store.Append(t.Context(), eventstore.StreamID(streams[i]), eventstore.NoStream(), e); err != nil {
			t.Fatal(err)
		}
	}
	clocktest.Pass(250 * time.Millisecond)
	return streams
}

type subscriber struct {
	streams []string
	err     error
	resume  chan struct{} // if set, it reads no second event before that is closed
}

func (s *subscriber) follow(t *testing.T, store eventstore.Store, prefixes ...string) *subscriber {
	go func() {
		for n, err := range store.Subscribe(t.Context(), eventstore.Cursor{}, eventstore.Filter{StreamPrefixes: prefixes}) {
			if s.err = err; n.Kind != eventstore.NewEvent {
				continue
			}
			if s.streams = append(s.streams, string(n.Event.Stream)); s.resume != nil {
				<-s.resume
			}
		}
	}()
	synctest.Wait()
	return s
}

func (s *subscriber) want(t *testing.T, streams []string) {
	t.Helper()
	if synctest.Wait(); !slices.Equal(s.streams, streams) || s.err != nil {
		t.Fatalf("got %v and %v, want %v", s.streams, s.err, streams)
	}
}

func TestSubscribersShareOneRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, under := newStore()
		old := appendEvents(t, store, "a", 3, 10)
		var all []*subscriber
		for range 200 {
			all = append(all, new(subscriber).follow(t, store, "a", "c"))
		}
		under.delivered.Store(0)
		appendEvents(t, store, "b", 2, 10)
		recent := appendEvents(t, store, "c", 3, 10)
		for _, s := range all {
			s.want(t, slices.Concat(old, recent))
		}
		if got := under.delivered.Load(); got != 5 {
			t.Errorf("5 events were read %d times", got)
		}
	})
}

func TestSlowSubscriberMissesNothingAndDelaysNoOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, _ := newStore()
		quick, slow := new(subscriber).follow(t, store), (&subscriber{resume: make(chan struct{})}).follow(t, store)
		streams := slices.Concat(appendEvents(t, store, "a", 1, 10), appendEvents(t, store, "b", 10, 500_000))
		quick.want(t, streams)
		close(slow.resume)
		slow.want(t, append(streams, appendEvents(t, store, "c", 2, 10)...))
	})
}

func TestSubscribersLearnOfFailureAndCanResume(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, under := newStore()
		first := new(subscriber).follow(t, store)
		under.failing.Store(true)
		streams := appendEvents(t, store, "a", 1, 10)
		if !errors.Is(first.err, storetest.ErrInjected) {
			t.Fatalf("got %v, want the ledger's error", first.err)
		}
		under.failing.Store(false)
		new(subscriber).follow(t, store).want(t, append(streams, appendEvents(t, store, "b", 2, 10)...))
	})
}
