package pastapi

import (
	"bufio"
	"context"
	"iter"
	"os"
	"sort"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// A store is a read-only ledger. Its index is in memory, and the bytes of its events are in a temporary file. Unlike the
// embedded store, it neither sorts, compresses nor syncs them. Once it is filled, it may be read concurrently.
type store struct {
	id      eventstore.LedgerID
	file    *os.File
	writer  *bufio.Writer
	size    int64
	events  []*entry // by position
	streams map[eventstore.StreamID]*stream
}

type stream struct {
	id     eventstore.StreamID
	events []*entry // by revision
	tail   op.Tail  // includes the events after the moment
}

// An entry locates an event in the file, which has its id, type, data and metadata in that order.
type entry struct {
	stream              *stream
	revision            eventstore.Revision
	position            eventstore.Position
	offset, unixTime    int64
	typ, data, metadata int32 // lengths
}

// add appends an event. The writer's Flush reports any error.
func (s *store) add(to *stream, e *eventstore.Recorded, at time.Time) {
	added := &entry{
		stream: to, revision: e.Revision, position: e.Position, offset: s.size, unixTime: at.Unix(),
		typ: int32(len(e.Type)), data: int32(len(e.Data)), metadata: int32(len(e.Metadata)),
	}
	s.events, to.events = append(s.events, added), append(to.events, added)
	for _, part := range [][]byte{e.ID[:], []byte(e.Type), e.Data, e.Metadata} {
		_, _ = s.writer.Write(part)
		s.size += int64(len(part))
	}
}

func (s *store) read(ctx context.Context, e *entry) (eventstore.Recorded, error) {
	const typ = int32(len(eventstore.EventID{}))
	data, metadata := typ+e.typ, typ+e.typ+e.data
	b := make([]byte, metadata+e.metadata)
	if _, err := s.file.ReadAt(b, e.offset); err != nil {
		return eventstore.Recorded{}, err
	}
	return eventstore.Recorded{
		Stream: e.stream.id, Revision: e.revision, Position: e.position, RecordedAt: time.Unix(e.unixTime, 0).UTC(),
		ID: eventstore.EventID(b), Type: string(b[typ:data]), Data: b[data:metadata:metadata], Metadata: b[metadata:],
	}, ctx.Err()
}

func (s *store) readEach(ctx context.Context, all []*entry, filter eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		for _, e := range all {
			if !filter.Passes(e.stream.id) {
				continue
			}
			if event, err := s.read(ctx, e); !yield(event, err) || err != nil {
				return
			}
		}
	}
}

// countUpTo returns the number of events before a cursor.
func (s *store) countUpTo(c eventstore.Cursor) int {
	p, isSet := c.Position()
	return sort.Search(len(s.events), func(i int) bool { return !isSet || s.events[i].position > p })
}

func (s *store) eventsOf(id eventstore.StreamID) []*entry {
	if found := s.streams[id]; found != nil {
		return found.events
	}
	return nil
}

func (s *store) LedgerID() eventstore.LedgerID { return s.id }

func (s *store) ReadStream(ctx context.Context, id eventstore.StreamID, from eventstore.Revision) iter.Seq2[eventstore.Recorded, error] {
	if all := s.eventsOf(id); len(all) > 0 {
		return s.readEach(ctx, all[min(uint64(from), uint64(len(all))):], eventstore.Filter{})
	}
	return func(yield func(eventstore.Recorded, error) bool) {
		yield(eventstore.Recorded{}, eventstore.ErrStreamNotFound)
	}
}

func (s *store) Head(ctx context.Context, id eventstore.StreamID) (eventstore.Recorded, error) {
	if all := s.eventsOf(id); len(all) > 0 {
		return s.read(ctx, all[len(all)-1])
	}
	return eventstore.Recorded{}, eventstore.ErrStreamNotFound
}

func (s *store) ReadAll(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	return s.readEach(ctx, s.events[s.countUpTo(after):], filter)
}

func (s *store) EventFrom(ctx context.Context, p eventstore.Position) (eventstore.Recorded, error) {
	if i := sort.Search(len(s.events), func(i int) bool { return s.events[i].position >= p }); i < len(s.events) {
		return s.read(ctx, s.events[i])
	}
	return eventstore.Recorded{}, eventstore.ErrNoEvent
}

// Newest relies on Load, which rejects a moment without events.
func (s *store) Newest(context.Context) (eventstore.Position, error) {
	return s.events[len(s.events)-1].position, nil
}

func (s *store) Subscribe(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Notice, error] {
	return func(yield func(eventstore.Notice, error) bool) {
		for e, err := range s.ReadAll(ctx, after, filter) {
			if !yield(eventstore.Notice{Kind: eventstore.NewEvent, Event: e, At: eventstore.After(e.Position)}, err) || err != nil {
				return
			}
		}
		if end, _ := s.Newest(ctx); yield(eventstore.Notice{Kind: eventstore.CaughtUp, At: eventstore.After(end)}, nil) {
			<-ctx.Done()
			yield(eventstore.Notice{}, ctx.Err())
		}
	}
}

func (*store) Append(
	_ context.Context, id eventstore.StreamID, _ eventstore.Expected, _ ...eventstore.Proposed,
) (eventstore.Appended, error) {
	return eventstore.Appended{}, &eventstore.InvalidError{Stream: id, Why: errReadOnly.Error()}
}
