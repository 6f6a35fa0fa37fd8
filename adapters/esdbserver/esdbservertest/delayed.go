package esdbservertest

import (
	"context"
	"iter"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A delayedStore hides new events from reads, but not from the server's decisions about appends.
type delayedStore struct {
	eventstore.Store
	delay time.Duration

	mu    sync.Mutex                    // guards last
	shown *sync.Cond                    // signals that events have become visible
	last  map[eventstore.StreamID]int64 // last visible revision of streams with hidden events
}

func newDelayedStore(store eventstore.Store, delay time.Duration) *delayedStore {
	s := &delayedStore{Store: store, delay: delay, last: make(map[eventstore.StreamID]int64)}
	s.shown = sync.NewCond(&s.mu)
	return s
}

func (s *delayedStore) show(streams []eventstore.StreamID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, stream := range streams {
		delete(s.last, stream)
	}
	s.shown.Broadcast()
}

func (s *delayedStore) visible(stream eventstore.StreamID, r eventstore.Revision) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isVisible(stream, r)
}

// isVisible needs s.mu.
func (s *delayedStore) isVisible(stream eventstore.StreamID, r eventstore.Revision) bool {
	last, hides := s.last[stream]
	return !hides || int64(r) <= last
}

// await waits until readers may see an event.
func (s *delayedStore) await(e eventstore.Recorded) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.isVisible(e.Stream, e.Revision) {
		s.shown.Wait()
	}
}

func (s *delayedStore) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	if c, _ := ctx.Value(callKey{}).(*call); c != nil && s.delay > 0 {
		s.mu.Lock()
		if s.isVisible(stream, expected.Next()) {
			s.last[stream] = int64(expected.Next()) - 1
		}
		s.mu.Unlock()
		c.hidden = append(c.hidden, stream)
	}
	return s.Store.Append(ctx, stream, expected, events...)
}

func reads(ctx context.Context) bool {
	c, _ := ctx.Value(callKey{}).(*call)
	return c != nil && c.reads
}

func (s *delayedStore) Head(ctx context.Context, stream eventstore.StreamID) (eventstore.Recorded, error) {
	head, err := s.Store.Head(ctx, stream)
	if err != nil || !reads(ctx) || s.visible(stream, head.Revision) {
		return head, err
	}
	head, err = eventstore.Recorded{}, eventstore.ErrStreamNotFound
	for e, failed := range s.ReadStream(ctx, stream, 0) {
		head, err = e, failed
	}
	return head, err
}

func (s *delayedStore) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		for e, err := range s.Store.ReadStream(ctx, stream, from) {
			isHidden := err == nil && reads(ctx) && !s.visible(stream, e.Revision)
			if isHidden || !yield(e, err) {
				return
			}
		}
	}
}

func (s *delayedStore) ReadAll(
	ctx context.Context, after eventstore.Cursor, filter eventstore.Filter,
) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		for e, err := range s.Store.ReadAll(ctx, after, filter) {
			s.await(e)
			if !yield(e, err) {
				return
			}
		}
	}
}

func (s *delayedStore) Subscribe(
	ctx context.Context, after eventstore.Cursor, filter eventstore.Filter,
) iter.Seq2[eventstore.Notice, error] {
	return func(yield func(eventstore.Notice, error) bool) {
		for n, err := range s.Store.Subscribe(ctx, after, filter) {
			s.await(n.Event)
			if !yield(n, err) {
				return
			}
		}
	}
}
