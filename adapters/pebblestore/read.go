package pebblestore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/writ-pve/writ/domain/eventstore"
)

// Reads work in pages. No iterator stays open between two pages, so slow readers
// don't pin files.
const (
	pageEvents       = 256
	pageBytes        = 1 << 20
	pageIndexEntries = 4096 // examined for events that pass a filter
)

var errNoEvent = errors.New("no such event")

// reading keeps Close waiting until done is called.
func (s *store) reading(ctx context.Context) (done func(), err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	s.life.RLock()
	if s.closed {
		s.life.RUnlock()
		return nil, eventstore.ErrClosed
	}
	return s.life.RUnlock, nil
}

// lookUp returns an iterator for seekEvent.
func (s *store) lookUp() (*pebble.Iterator, error) {
	// Most look-ups are for new ops. pebble.DB.Get skips the filters of the lowest
	// level, which holds most events, and would read a block for each of them.
	it, err := s.db.NewIter(&pebble.IterOptions{UseL6Filters: true})
	return it, translate(err, "")
}

// seekEvent returns one event, durable or not, or errNoEvent.
func seekEvent(it *pebble.Iterator, stream eventstore.StreamID, r eventstore.Revision) (eventstore.Recorded, error) {
	if it.SeekPrefixGE(eventKey(stream, r)) { // the prefix is the whole key
		return decodeValue(it)
	}
	if err := it.Error(); err != nil {
		return eventstore.Recorded{}, translate(err, stream)
	}
	return eventstore.Recorded{}, errNoEvent
}

// get returns one event, durable or not, or errNoEvent.
func (s *store) get(stream eventstore.StreamID, r eventstore.Revision) (eventstore.Recorded, error) {
	it, err := s.lookUp()
	if err != nil {
		return eventstore.Recorded{}, err
	}
	defer it.Close()
	return seekEvent(it, stream, r)
}

// has reports whether an event is in the store, durable or not. It doesn't read the event.
func has(it *pebble.Iterator, stream eventstore.StreamID, r eventstore.Revision) (bool, error) {
	return it.SeekPrefixGE(eventKey(stream, r)), translate(it.Error(), stream)
}

// exists returns eventstore.ErrStreamNotFound unless the stream has an event up to end.
func (s *store) exists(stream eventstore.StreamID, end eventstore.Position) error {
	first, err := s.get(stream, 0)
	isNotYetDurable := err == nil && first.Position > end
	if isNotYetDurable || errors.Is(err, errNoEvent) {
		return eventstore.ErrStreamNotFound
	}
	return err
}

// events returns an iterator over the events of a stream.
func (s *store) events(stream eventstore.StreamID) (*pebble.Iterator, error) {
	lower, upper := boundsOf(stream)
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	return it, translate(err, stream)
}

// boundsOf returns the range of the keys of a stream's events.
func boundsOf(stream eventstore.StreamID) (lower, upper []byte) {
	lower = streamKey(stream)
	upper = bytes.Clone(lower)
	upper[len(upper)-1]++
	return lower, upper
}

func (s *store) Head(ctx context.Context, stream eventstore.StreamID) (eventstore.Recorded, error) {
	done, err := s.reading(ctx)
	if err != nil {
		return eventstore.Recorded{}, fmt.Errorf("read the head of %s: %w", stream, err)
	}
	defer done()
	known, end := s.knownHead(stream)
	if known.Load() == nil {
		e, err := s.head(stream, end)
		if err != nil {
			return eventstore.Recorded{}, fmt.Errorf("read the head of %s: %w", stream, err)
		}
		known.Store(&e)
	}
	e := *known.Load()
	e.Data, e.Metadata = bytes.Clone(e.Data), bytes.Clone(e.Metadata)
	return e, nil
}

// maxHeads limits the remembered heads. Each op asks for those of the policies and the leaders.
const maxHeads = 32

// knownHead returns the cache entry for a stream's head as of the returned end. An append to the stream removes the
// entry before its caller is answered, so later readers never get a stale head.
func (s *store) knownHead(stream eventstore.StreamID) (*atomic.Pointer[eventstore.Recorded], eventstore.Position) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.heads[stream] == nil {
		if len(s.heads) == maxHeads {
			clear(s.heads)
		}
		s.heads[stream] = new(atomic.Pointer[eventstore.Recorded])
	}
	return s.heads[stream], s.end
}

// head returns the newest event of a stream up to end.
func (s *store) head(stream eventstore.StreamID, end eventstore.Position) (eventstore.Recorded, error) {
	filtered, err := s.lookUp()
	if err != nil {
		return eventstore.Recorded{}, err
	}
	defer filtered.Close()
	if found, err := has(filtered, stream, 0); err != nil || !found {
		return eventstore.Recorded{}, cmp.Or(err, eventstore.ErrStreamNotFound)
	}

	it, err := s.events(stream)
	if err != nil {
		return eventstore.Recorded{}, err
	}
	defer it.Close()

	for ok := it.Last(); ok; ok = it.Prev() {
		e, err := decodeValue(it)
		if err != nil || e.Position <= end {
			return e, err
		}
	}
	if err := it.Error(); err != nil {
		return eventstore.Recorded{}, translate(err, stream)
	}
	return eventstore.Recorded{}, eventstore.ErrStreamNotFound
}

func decodeValue(it *pebble.Iterator) (eventstore.Recorded, error) {
	value, err := it.ValueAndErr()
	if err != nil {
		return eventstore.Recorded{}, translate(err, "")
	}
	return decodeEvent(it.Key(), value)
}

func (s *store) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		next, last := from, eventstore.Position(0)
		for more := true; more; {
			var page []eventstore.Recorded
			var err error
			page, more, err = s.streamPage(ctx, stream, next, last)
			for _, e := range page {
				if ctx.Err() != nil {
					err = ctx.Err()
					break
				}
				if !yield(e, nil) {
					return
				}
				next, last = e.Revision+1, e.Position
			}

			if err != nil {
				yield(eventstore.Recorded{}, fmt.Errorf("read %s: %w", stream, err))
				return
			}
		}
	}
}

// streamPage returns the events of a stream from next on, and whether there may be more.
// last is the position of the event before; 0 for the first page.
func (s *store) streamPage(
	ctx context.Context, stream eventstore.StreamID, next eventstore.Revision, last eventstore.Position,
) (page []eventstore.Recorded, more bool, err error) {
	done, err := s.reading(ctx)
	if err != nil {
		return nil, false, err
	}
	defer done()

	end := s.shown().end
	if last == 0 {
		if err := s.exists(stream, end); err != nil {
			return nil, false, err
		}
	}

	it, err := s.events(stream)
	if err != nil {
		return nil, false, err
	}
	defer it.Close()

	size := 0
	for ok := it.SeekGE(eventKey(stream, next)); ok; ok = it.Next() {
		e, err := decodeValue(it)
		if err != nil {
			return page, false, err
		}
		if e.Position > end {
			break
		}
		if e.Revision != next || e.Position <= last {
			return page, false, &eventstore.CorruptError{Stream: stream, Why: fmt.Sprintf(
				"revision %d at position %d follows position %d, want revision %d", e.Revision, e.Position, last, next)}
		}

		page = append(page, e)
		next, last = e.Revision+1, e.Position
		size += len(e.Data) + len(e.Metadata)
		if size >= pageBytes || len(page) == pageEvents {
			return page, true, nil
		}
	}
	return page, false, translate(it.Error(), stream)
}

func (s *store) EventFrom(ctx context.Context, p eventstore.Position) (eventstore.Recorded, error) {
	before := eventstore.Cursor{}
	if p > 1 {
		before = eventstore.After(p - 1) // valid even if no event is there
	}
	for e, err := range s.ReadAll(ctx, before, eventstore.Filter{}) {
		return e, err
	}
	return eventstore.Recorded{}, fmt.Errorf("read the event at %d: %w", p, eventstore.ErrNoEvent)
}

func (s *store) Newest(context.Context) (eventstore.Position, error) { return s.shown().end, nil }

func (s *store) Step(after eventstore.Cursor) (eventstore.Cursor, bool) {
	at, _ := after.Position()
	if at >= s.shown().end {
		return after, false
	}
	return eventstore.After(at + 1), true
}
