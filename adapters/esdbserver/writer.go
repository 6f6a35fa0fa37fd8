package esdbserver

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"
	"google.golang.org/grpc/codes"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A writer implements EventStoreDB's rules for appends on a store that needs an exact expected revision
// for each. It holds the stream's lock from reading the stream's state until the append has ended.
type writer struct {
	ledger *ledger
	store  Writer
	locks  locks
	recent recentIDs

	underWay atomic.Int64 // number of running writes
}

// at returns the expectation that a stream ends at a revision, -1 for no stream.
func at(last int64) eventstore.Expected {
	if last < 0 {
		return eventstore.NoStream()
	}
	return eventstore.At(eventstore.Revision(last))
}

// write appends events to a stream whose state is s. That restores a soft-deleted stream.
func (w *writer) write(
	ctx context.Context, stream eventstore.StreamID, s streamState, events []eventstore.Proposed,
) (eventstore.Appended, error) {
	if parent, ok := owner(stream); ok {
		return w.writeMetadata(ctx, stream, parent, s, events)
	}
	done, err := w.put(ctx, stream, s.last, events)
	if err != nil || !s.deleted() {
		return done, err
	}
	// If this fails, the events are on record but hidden, and the client gets an error. The next write
	// to the stream makes them visible (see state).
	if err := w.undelete(ctx, stream, s, uint64(s.last+1)); err != nil {
		return done, fail(codes.Aborted, "stream %q is still deleted: %v; repeat the append", stream, err)
	}
	return done, nil
}

// writeMetadata appends to a stream's metadata. That restores a soft-deleted stream, whose old events
// must stay hidden: one append does both, so that readers never see the deleted events.
func (w *writer) writeMetadata(
	ctx context.Context, stream, of eventstore.StreamID, s streamState, events []eventstore.Proposed,
) (eventstore.Appended, error) {
	state, err := w.ledger.state(ctx, of)
	if err != nil {
		return eventstore.Appended{}, err
	}
	if !state.deleted() {
		return w.put(ctx, stream, s.last, events)
	}

	newest := events[len(events)-1].Data
	if m := parseMetadata(newest); m.deleted() {
		return w.put(ctx, stream, s.last, events) // still deleted
	}

	from := uint64(state.last + 1)
	data := withTruncateBefore(newest, from)
	if parseMetadata(data).truncateBefore != from {
		data = withTruncateBefore(nil, from) // the client's metadata is invalid, which would void $tb
	}
	hiding, err := metadataEvent(data)
	if err != nil {
		return eventstore.Appended{}, err
	}

	if _, err := w.put(ctx, stream, s.last, append(events[:len(events):len(events)], hiding)); err != nil {
		return eventstore.Appended{}, err
	}

	last := eventstore.Revision(s.last + int64(len(events)))
	e, ok, err := w.ledger.event(ctx, stream, last)
	if err == nil && !ok {
		err = &eventstore.CorruptError{Stream: stream, Why: "an event that was just appended is missing"}
	}
	return eventstore.Appended{Revision: last, Position: e.Position}, err
}

// put appends events to the store. A *eventstore.WrongRevisionError proves that nothing was written, and
// that the stream has changed since its state was read.
//
// The store limits the events of an append, so put writes longer ones in parts. If a later part fails,
// or the process crashes between two, the first ones are on record. When the client repeats the append,
// byRevision finds them at the end of the stream, and only the rest is written.
func (w *writer) put(
	ctx context.Context, stream eventstore.StreamID, last int64, events []eventstore.Proposed,
) (eventstore.Appended, error) {
	first := events[:min(len(events), eventstore.MaxAppendEvents)]
	done, err := w.store.Append(ctx, stream, at(last), first...)
	if err != nil {
		return done, err
	}
	w.recent.add(stream, eventstore.Revision(last+1), first)
	for part := range slices.Chunk(events[len(first):], eventstore.MaxAppendEvents) {
		// Finish the append even if the client disconnects.
		next, err := w.store.Append(context.WithoutCancel(ctx), stream, eventstore.At(done.Revision), part...)
		if err != nil {
			return done, fail(
				codes.Aborted, "append %s: the outcome is unknown from revision %d on: %v; repeat the append",
				stream, done.Revision+1, err,
			)
		}
		w.recent.add(stream, done.Revision+1, part)
		done = next
	}
	return done, nil
}

// maxTries limits how often a write is retried because its stream has changed. Under the stream's lock
// that only happens after a delayed append of a client that left, or if another program writes.
const maxTries = 8

// withStreamLock runs write under the stream's lock, and repeats it while the stream's state was stale.
func (w *writer) withStreamLock(ctx context.Context, stream eventstore.StreamID, write func() error) error {
	w.underWay.Add(1)
	defer w.underWay.Add(-1)
	unlock, err := w.locks.lock(ctx, stream)
	if err != nil {
		return err
	}
	defer unlock()
	var wrong *eventstore.WrongRevisionError
	for range maxTries {
		if err = write(); !errors.As(err, &wrong) {
			return err
		}
	}
	return fail(codes.Aborted, "%v; another program writes to the stream, try again", err)
}

// undelete restores a soft-deleted stream, with the events from a revision on.
func (w *writer) undelete(ctx context.Context, stream eventstore.StreamID, s streamState, from uint64) error {
	newest, ok, err := w.ledger.head(ctx, metaOf(stream))
	if err != nil {
		return err
	}
	if !ok || int64(newest.Revision) != s.metaLast {
		return fail(codes.Aborted, "the metadata of stream %q has changed; try again", stream)
	}
	e, err := metadataEvent(withTruncateBefore(newest.Data, from))
	if err != nil {
		return err
	}
	_, err = w.put(ctx, metaOf(stream), s.metaLast, []eventstore.Proposed{e})
	return err
}

// state reads a stream's state. If an append to a soft-deleted stream was interrupted, its events are
// newer than the deletion but still hidden: state makes them visible first. The caller holds the lock.
func (w *writer) state(ctx context.Context, stream eventstore.StreamID) (streamState, error) {
	s, err := w.ledger.state(ctx, stream)
	if err != nil {
		return s, err
	}
	wasInterrupted := s.deleted() && s.last >= 0 && s.newest.Position >= s.metaAt
	if !wasInterrupted {
		return s, nil
	}
	first, err := w.firstSince(ctx, stream, uint64(s.last), s.metaAt)
	if err != nil {
		return s, err
	}
	if err := w.undelete(ctx, stream, s, first); err != nil {
		return s, err
	}
	return w.ledger.state(ctx, stream)
}

// firstSince returns the first revision of a stream after a position. The revision last must be after it.
func (w *writer) firstSince(ctx context.Context, stream eventstore.StreamID, last uint64, since eventstore.Position) (uint64, error) {
	low, high := uint64(0), last
	for low < high {
		middle := low + (high-low)/2
		e, ok, err := w.ledger.event(ctx, stream, eventstore.Revision(middle))
		switch {
		case err != nil:
			return 0, err
		case !ok:
			return 0, &eventstore.CorruptError{Stream: stream, Why: "a revision below the last one is missing"}
		case e.Position > since:
			high = middle
		default:
			low = middle + 1
		}
	}
	return low, nil
}

func metadataEvent(data []byte) (eventstore.Proposed, error) {
	id, err := uuid.NewRandom()
	return eventstore.Proposed{ID: eventstore.EventID(id), Type: typeMetadata, Data: data}, err
}

// locks serialises writes to the same stream. Writes to different streams run concurrently, so that
// they share an fsync of the store.
type locks struct {
	mu   sync.Mutex // guards held
	held map[eventstore.StreamID]*streamLock
}

type streamLock struct {
	free chan struct{} // holds one element while the lock is free
	want int           // holders and waiters; guarded by locks.mu
}

// lock waits for a stream's lock until ctx ends. A stream and its metadata share a lock.
func (l *locks) lock(ctx context.Context, stream eventstore.StreamID) (unlock func(), err error) {
	if parent, ok := owner(stream); ok {
		stream = parent
	}

	l.mu.Lock()
	if l.held == nil {
		l.held = make(map[eventstore.StreamID]*streamLock)
	}
	s := l.held[stream]
	if s == nil {
		s = &streamLock{free: make(chan struct{}, 1)}
		s.free <- struct{}{}
		l.held[stream] = s
	}
	s.want++
	l.mu.Unlock()

	forget := func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		s.want--
		if s.want == 0 {
			delete(l.held, stream)
		}
	}

	select {
	case <-s.free:
		return func() { s.free <- struct{}{}; forget() }, nil
	case <-ctx.Done():
		forget()
		return nil, ctx.Err()
	}
}
