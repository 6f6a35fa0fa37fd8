package esdbserver

import (
	"context"
	"errors"
	"iter"
	"math"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A ledger adds to a store the backward reads that the protocol needs. They are built from forward reads.
type ledger struct {
	store eventstore.Store
	now   func() time.Time

	restoredAt time.Time // see Config
}

// cursor returns the cursor after a position; 0 is the start.
func cursor(p eventstore.Position) eventstore.Cursor {
	if p == 0 {
		return eventstore.Cursor{}
	}
	return eventstore.After(p)
}

// backwardPage is the number of events that a backward read buffers.
const backwardPage = 512

// before returns the events before a position that pass the filter, newest first. It reads windows of
// positions forwards, and widens them while they hold few events.
func (l *ledger) before(ctx context.Context, before eventstore.Position, filter eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		width := eventstore.Position(64)
		for before > 1 {
			low := eventstore.Position(0) // the window is (low, before)
			if before > width {
				low = before - width
			}

			page, full, err := l.window(ctx, low, before, filter)
			if err != nil {
				yield(eventstore.Recorded{}, err)
				return
			}
			for i := len(page) - 1; i >= 0; i-- {
				if !yield(page[i], nil) {
					return
				}
			}

			switch {
			case full: // the window holds older events
				width = max(64, before-page[0].Position)
				before = page[0].Position
				continue
			case len(page) < backwardPage/4 && width < maxNumber/2:
				width *= 2
			}
			before = low + 1
		}
	}
}

// window returns the newest page of a window, in order. full reports whether the window holds more.
func (l *ledger) window(
	ctx context.Context, low, before eventstore.Position, filter eventstore.Filter,
) (page []eventstore.Recorded, full bool, err error) {
	for e, err := range l.store.ReadAll(ctx, cursor(low), filter) {
		if err != nil {
			return nil, false, err
		}
		if e.Position >= before {
			break
		}
		if len(page) == 2*backwardPage {
			page, full = append(page[:0], page[backwardPage:]...), true
		}
		page = append(page, e)
	}
	if extra := len(page) - backwardPage; extra > 0 {
		page, full = page[extra:], true
	}
	return page, full, nil
}

// A streamState determines what reads of a stream return and which appends it accepts.
type streamState struct {
	last       int64               // revision of the newest event, hidden or not; -1 if there is none
	newest     eventstore.Recorded // the event at last
	tombstoned bool
	meta       streamMeta
	metaLast   int64 // revision of the newest metadata; -1 if there is none
	metaAt     eventstore.Position
}

// deleted reports whether the stream is soft-deleted.
func (s streamState) deleted() bool { return s.meta.deleted() }

// exists reports whether the stream exists for readers. Soft-deleted streams and those that only have
// metadata don't.
func (s streamState) exists() bool { return s.last >= 0 && !s.deleted() }

// first returns the first visible revision, which may be above the last one.
func (s streamState) first() uint64 {
	first := s.meta.truncateBefore
	if n := s.meta.maxCount; n > 0 && s.last >= 0 && uint64(s.last)+1 > n {
		first = max(first, uint64(s.last)+1-n)
	}
	return first
}

// since returns the time before which events are hidden.
func (s streamState) since(now time.Time) time.Time {
	if s.meta.maxAge <= 0 {
		return time.Time{}
	}
	return now.Add(-s.meta.maxAge)
}

// metaOf returns the stream that holds a stream's metadata.
func metaOf(stream eventstore.StreamID) eventstore.StreamID { return "$$" + stream }

// owner returns the stream to which a metadata stream belongs.
func owner(stream eventstore.StreamID) (eventstore.StreamID, bool) {
	name, ok := strings.CutPrefix(string(stream), "$$")
	return eventstore.StreamID(name), ok
}

// state reads the current state of a stream.
func (l *ledger) state(ctx context.Context, stream eventstore.StreamID) (streamState, error) {
	s := streamState{last: -1, metaLast: -1}
	head, ok, err := l.head(ctx, stream)
	if err != nil {
		return s, err
	}
	if ok {
		s.last = int64(head.Revision)
		s.newest = head
		s.tombstoned = isTombstone(head)
	}

	if parent, ok := owner(stream); ok {
		// In a metadata stream, only the newest event is visible.
		s.meta.maxCount = 1
		head, ok, err := l.head(ctx, parent)
		s.tombstoned = ok && isTombstone(head)
		return s, err
	}
	if s.tombstoned {
		return s, nil
	}

	head, ok, err = l.head(ctx, metaOf(stream))
	if err != nil || !ok {
		return s, err
	}
	s.metaLast, s.metaAt = int64(head.Revision), head.Position
	s.meta = parseMetadata(head.Data)
	return s, nil
}

func (l *ledger) head(ctx context.Context, stream eventstore.StreamID) (eventstore.Recorded, bool, error) {
	e, err := l.store.Head(ctx, stream)
	if errors.Is(err, eventstore.ErrStreamNotFound) {
		return e, false, nil
	}
	return e, err == nil, err
}

// event reads one event of a stream. It returns false if there is none at that revision.
func (l *ledger) event(ctx context.Context, stream eventstore.StreamID, r eventstore.Revision) (eventstore.Recorded, bool, error) {
	for e, err := range l.store.ReadStream(ctx, stream, r) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			return e, false, nil
		}
		return e, err == nil && e.Revision == r, err
	}
	return eventstore.Recorded{}, false, nil
}

// forwards returns the events from one revision to another, inclusive, that are not older than since.
func (l *ledger) forwards(
	ctx context.Context, stream eventstore.StreamID, from, to uint64, since time.Time,
) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		if from > to {
			return
		}
		for e, err := range l.store.ReadStream(ctx, stream, eventstore.Revision(from)) {
			isPastEnd := err == nil && uint64(e.Revision) > to
			if isPastEnd || errors.Is(err, eventstore.ErrStreamNotFound) {
				return
			}
			if err == nil && e.RecordedAt.Before(since) {
				continue
			}
			if !yield(e, err) || err != nil {
				return
			}
		}
	}
}

// backwards returns the same events in reverse. It takes the stream's newest event from the caller,
// because most backward reads want only that one.
func (l *ledger) backwards(
	ctx context.Context, newest eventstore.Recorded, from, to uint64, since time.Time,
) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		stream := newest.Stream
		if from <= to && to == uint64(newest.Revision) {
			if !newest.RecordedAt.Before(since) && !yield(newest, nil) {
				return
			}
			to-- // below 0 it wraps around, which ends the loop
		}

		for size := uint64(16); from <= to && to != math.MaxUint64; size = min(2*size, backwardPage) {
			low := from
			if to-from >= size {
				low = to - size + 1
			}

			var page []eventstore.Recorded
			for e, err := range l.forwards(ctx, stream, low, to, since) {
				if err != nil {
					yield(e, err)
					return
				}
				page = append(page, e)
			}

			for i := len(page) - 1; i >= 0; i-- {
				if !yield(page[i], nil) {
					return
				}
			}
			to = low - 1
		}
	}
}
