package storetest

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
)

// Memory is a ledger in memory. It starts no goroutines, so it can be used inside and outside of a
// testing/synctest bubble, and it is deterministic. Like in EventStoreDB, positions have gaps, and
// reading can't start in a gap.
type Memory struct {
	ledger eventstore.LedgerID

	mu      sync.Mutex // guards everything below
	clock   func() time.Time
	log     []eventstore.Recorded         // in order of position
	streams map[eventstore.StreamID][]int // indexes into log, by revision
	end     uint64                        // the last position
	served  bool                          // see Served
	changed chan struct{}                 // closed by the next append; nil if nothing waits
}

// NewMemory returns an empty ledger. Its clock is time.Now plus a nanosecond per read, so that it advances in a synctest
// bubble too.
func NewMemory(ledger eventstore.LedgerID) *Memory {
	var reads atomic.Int64
	return &Memory{
		ledger:  ledger,
		clock:   func() time.Time { return time.Now().Add(time.Duration(reads.Add(1))) },
		streams: make(map[eventstore.StreamID][]int),
	}
}

// SetClock sets the clock for later events.
func (m *Memory) SetClock(now func() time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.clock = now
}

// Served prepares the ledger for a server of EventStoreDB's protocol, as the embedded store can be:
// reading can start at every position, and names of streams can start with $.
func (m *Memory) Served() *Memory {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.served = true
	return m
}

// LedgerID implements [eventstore.Store].
func (m *Memory) LedgerID() eventstore.LedgerID { return m.ledger }

// Append implements [eventstore.Appender]. Its answers are definite unless the context has ended, and
// then it appends nothing.
func (m *Memory) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	checked := stream
	m.mu.Lock()
	if m.served && strings.HasPrefix(string(stream), "$") {
		checked = "s" + stream[1:]
	}
	m.mu.Unlock()

	if err := eventstore.CheckAppend(checked, expected, events); err != nil {
		return eventstore.Appended{}, err
	}
	if err := ctx.Err(); err != nil {
		return eventstore.Appended{}, fmt.Errorf("append %s at %s: %w", stream, expected, err)
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	have := m.streams[stream]
	if next := uint64(expected.Next()); next != uint64(len(have)) {
		return m.repeated(stream, expected, events)
	}

	now := m.clock().UTC().Round(0)
	for _, e := range events {
		m.end += 1 + uint64(len(e.Data))
		m.streams[stream] = append(m.streams[stream], len(m.log))
		m.log = append(m.log, eventstore.Recorded{
			Stream:     stream,
			Revision:   eventstore.Revision(len(m.streams[stream]) - 1),
			Position:   eventstore.Position(m.end),
			ID:         e.ID,
			Type:       e.Type,
			Data:       bytes.Clone(e.Data),
			Metadata:   bytes.Clone(e.Metadata),
			RecordedAt: now,
		})
	}

	if m.changed != nil {
		close(m.changed)
		m.changed = nil
	}
	return answer(m.log[len(m.log)-1]), nil
}

// repeated answers an append at a wrong revision. If exactly its events are on record there, the
// answer is the first one. m.mu is held.
func (m *Memory) repeated(
	stream eventstore.StreamID, expected eventstore.Expected, events []eventstore.Proposed,
) (eventstore.Appended, error) {
	have := m.streams[stream]
	wrong := &eventstore.WrongRevisionError{Stream: stream, Expected: expected, Actual: eventstore.NoStream()}
	if len(have) > 0 {
		wrong.Actual = eventstore.At(eventstore.Revision(len(have) - 1))
	}
	next, n := uint64(expected.Next()), uint64(len(events))
	if next > uint64(len(have)) || n > uint64(len(have))-next {
		return eventstore.Appended{}, wrong
	}
	have = have[next : next+n]
	for i, e := range events {
		r := m.log[have[i]]
		sameContent := bytes.Equal(r.Data, e.Data) && bytes.Equal(r.Metadata, e.Metadata)
		if r.ID != e.ID || r.Type != e.Type || !sameContent {
			return eventstore.Appended{}, wrong
		}
	}
	return answer(m.log[have[n-1]]), nil
}

func answer(last eventstore.Recorded) eventstore.Appended {
	return eventstore.Appended{Revision: last.Revision, Position: last.Position}
}

// checkpointEvery is the number of filtered events before a Checkpoint notice.
const checkpointEvery = 128

// ReadStream implements [eventstore.Reader].
func (m *Memory) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		for r := from; ; r++ {
			if err := ctx.Err(); err != nil {
				yield(eventstore.Recorded{}, fmt.Errorf("read %s: %w", stream, err))
				return
			}
			e, length := m.at(stream, r)
			if length == 0 {
				yield(eventstore.Recorded{}, fmt.Errorf("read %s: %w", stream, eventstore.ErrStreamNotFound))
				return
			}
			if uint64(r) >= uint64(length) || !yield(e, nil) {
				return
			}
		}
	}
}

// Head implements [eventstore.Reader].
func (m *Memory) Head(ctx context.Context, stream eventstore.StreamID) (eventstore.Recorded, error) {
	if err := ctx.Err(); err != nil {
		return eventstore.Recorded{}, fmt.Errorf("read the head of %s: %w", stream, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	have := m.streams[stream]
	if len(have) == 0 {
		return eventstore.Recorded{}, fmt.Errorf("read the head of %s: %w", stream, eventstore.ErrStreamNotFound)
	}
	return own(m.log[have[len(have)-1]]), nil
}

// ReadAll implements [eventstore.Reader].
func (m *Memory) ReadAll(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	m.mu.Lock()
	next, refused := m.indexAfter(after)
	end := len(m.log)
	m.mu.Unlock()

	return func(yield func(eventstore.Recorded, error) bool) {
		if refused != nil {
			yield(eventstore.Recorded{}, fmt.Errorf("read the ledger: %w", refused))
			return
		}

		for i := next; i < end; i++ {
			if err := ctx.Err(); err != nil {
				yield(eventstore.Recorded{}, fmt.Errorf("read the ledger: %w", err))
				return
			}
			e, _ := m.nth(i)
			if filter.Passes(e.Stream) && !yield(own(e), nil) {
				return
			}
		}

		if err := ctx.Err(); err != nil && next >= end {
			yield(eventstore.Recorded{}, fmt.Errorf("read the ledger: %w", err))
		}
	}
}

// Subscribe implements [eventstore.Subscriber].
func (m *Memory) Subscribe(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Notice, error] {
	return func(yield func(eventstore.Notice, error) bool) {
		m.mu.Lock()
		next, refused := m.indexAfter(after)
		m.mu.Unlock()
		if refused != nil {
			yield(eventstore.Notice{}, fmt.Errorf("follow the ledger: %w", refused))
			return
		}

		seen := after
		caughtUp := false
		skipped := 0
		for {
			if err := ctx.Err(); err != nil {
				yield(eventstore.Notice{}, fmt.Errorf("follow the ledger: %w", err))
				return
			}

			e, changed := m.nth(next)
			var notice eventstore.Notice
			switch {
			case changed != nil && caughtUp:
				select {
				case <-changed:
				case <-ctx.Done():
				}
				continue
			case changed != nil:
				caughtUp, skipped = true, 0
				notice = eventstore.Notice{Kind: eventstore.CaughtUp, At: seen}
			default:
				next++
				seen = eventstore.After(e.Position)
				skipped++
				switch {
				case filter.Passes(e.Stream):
					skipped = 0
					notice = eventstore.Notice{Kind: eventstore.NewEvent, Event: own(e), At: seen}
				case skipped == checkpointEvery:
					skipped = 0
					notice = eventstore.Notice{Kind: eventstore.Checkpoint, At: seen}
				default:
					continue
				}
			}

			if !yield(notice, nil) {
				return
			}
		}
	}
}

// at returns the event at a revision, if any, and the stream's length.
func (m *Memory) at(stream eventstore.StreamID, r eventstore.Revision) (eventstore.Recorded, int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	have := m.streams[stream]
	if uint64(r) >= uint64(len(have)) {
		return eventstore.Recorded{}, len(have)
	}
	return own(m.log[have[r]]), len(have)
}

// nth returns the i-th event of the ledger without copying its slices. If there is none yet, it
// returns a channel that the next append closes.
func (m *Memory) nth(i int) (eventstore.Recorded, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if i < len(m.log) {
		return m.log[i], nil
	}
	// Created by the reader, because a channel can only be used in one synctest bubble.
	if m.changed == nil {
		m.changed = make(chan struct{})
	}
	return eventstore.Recorded{}, m.changed
}

// EventFrom implements [eventstore.Reader].
func (m *Memory) EventFrom(ctx context.Context, p eventstore.Position) (eventstore.Recorded, error) {
	if err := ctx.Err(); err != nil {
		return eventstore.Recorded{}, fmt.Errorf("read the event at %d: %w", p, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	i := m.from(p)
	exact := i < len(m.log) && m.log[i].Position == p
	servesNext := i < len(m.log) && m.served
	if !exact && !servesNext {
		return eventstore.Recorded{}, fmt.Errorf("read the event at %d: %w", p, eventstore.ErrNoEvent)
	}
	return own(m.log[i]), nil
}

// Newest implements [eventstore.Reader].
func (m *Memory) Newest(context.Context) (eventstore.Position, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.log) == 0 {
		return 0, nil
	}
	return m.log[len(m.log)-1].Position, nil
}

// from returns the index of the first event at or after a position. m.mu is held.
func (m *Memory) from(p eventstore.Position) int {
	return sort.Search(len(m.log), func(i int) bool { return m.log[i].Position >= p })
}

// indexAfter returns the index of the first event after a cursor. m.mu is held.
func (m *Memory) indexAfter(c eventstore.Cursor) (int, error) {
	p, _ := c.Position()
	if p == 0 {
		return 0, nil
	}
	i := m.from(p)
	switch {
	case i < len(m.log) && m.log[i].Position == p:
		return i + 1, nil
	case i < len(m.log) && !m.served:
		return 0, &eventstore.CorruptError{Why: fmt.Sprintf("no event is at position %d, so reading can't start there", p)}
	}
	return i, nil
}

// own copies the event's slices.
func own(e eventstore.Recorded) eventstore.Recorded {
	e.Data, e.Metadata = bytes.Clone(e.Data), bytes.Clone(e.Metadata)
	return e
}
