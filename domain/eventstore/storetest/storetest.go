// Package storetest tests whether a store keeps the contract of package eventstore, see [Run]. For the
// tests of other packages it has [Memory], a ledger in memory, and [Faulty], which makes any store
// fail in every way that the contract allows.
//
// Each test uses its own stream names, so the ledger may hold other events.
package storetest

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/slowtest"
)

// A Suite describes the store to test.
type Suite struct {
	// Open returns a store for one test, and closes it by t.Cleanup. It may return the same ledger
	// each time.
	Open func(t *testing.T) eventstore.Store

	// Reopen closes a store and opens its ledger again. Nil: the store isn't durable.
	Reopen func(t *testing.T, s eventstore.Store) eventstore.Store

	// IDsOnly says that the store compares only the event ids of repeated appends, as
	// EventStoreDB does. It may then confirm an append that reuses an id with other bytes, but
	// must not write it.
	IDsOnly bool

	// Rounds is the number of rounds of concurrent tests. 0: 200.
	Rounds int
}

// Run tests a store in memory.
func Run(t *testing.T, open func(t *testing.T) eventstore.Store) {
	t.Helper()
	Suite{Open: open}.Run(t)
}

// Run tests the store.
func (s Suite) Run(t *testing.T) {
	t.Helper()
	if s.Rounds == 0 {
		s.Rounds = 200
	}
	if !slowtest.Wanted() {
		s.Rounds = min(s.Rounds, 20)
	}
	t.Run("ledger id", s.ledgerID)
	t.Run("append", s.appending)
	t.Run("repeat", s.repeating)
	t.Run("race", s.racing)
	t.Run("read a stream", s.readingStreams)
	t.Run("read all", s.readingAll)
	t.Run("subscribe", s.subscribing)
	t.Run("reopen", s.reopening)
}

func (s Suite) ledgerID(t *testing.T) {
	store := s.Open(t)
	id := store.LedgerID()
	if !regexp.MustCompile(`^[0-9a-f]{16}$`).MatchString(string(id)) {
		t.Errorf("got ledger id %q, want 16 lower-case hex digits", id)
	}
	if again := store.LedgerID(); again != id {
		t.Errorf("got ledger id %q, then %q", id, again)
	}
}

// testTimeout is the timeout of each test.
const testTimeout = 2 * time.Minute

// A fixture is a store for one test, with its own stream names.
type fixture struct {
	eventstore.Store
	ctx    context.Context //nolint:containedctx // lives as long as one test
	prefix string
}

func (s Suite) open(t *testing.T) *fixture {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	return &fixture{Store: s.Open(t), ctx: ctx, prefix: "t" + hex.EncodeToString(random(8)) + "-"}
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

// stream returns a name that only this test uses.
func (f *fixture) stream(name string) eventstore.StreamID {
	return eventstore.StreamID(f.prefix + name)
}

// mine selects this test's streams by name prefix.
func (f *fixture) mine(names ...string) eventstore.Filter {
	if len(names) == 0 {
		names = []string{""}
	}
	var filter eventstore.Filter
	for _, n := range names {
		filter.StreamPrefixes = append(filter.StreamPrefixes, f.prefix+n)
	}
	return filter
}

// event returns a unique event.
func event() eventstore.Proposed {
	id := eventstore.EventID(random(16))
	return eventstore.Proposed{ID: id, Type: "Happened", Data: fmt.Appendf(nil, `{"it":"%x"}`, id), Metadata: []byte(`{"chain":"00"}`)}
}

func several(n int) []eventstore.Proposed {
	events := make([]eventstore.Proposed, n)
	for i := range events {
		events[i] = event()
	}
	return events
}

// settle repeats an append until the answer is definite.
func (f *fixture) settle(
	stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	for {
		done, err := f.Append(f.ctx, stream, expected, events...)
		if err == nil || eventstore.Definite(err) || f.ctx.Err() != nil {
			return done, err
		}
	}
}

// add makes an append that must succeed.
func (f *fixture) add(
	t *testing.T, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) eventstore.Appended {
	t.Helper()
	done, err := f.settle(stream, expected, events...)
	if err != nil {
		t.Fatalf("append %d events to %s at %s: got error %v, want none", len(events), stream, expected, err)
	}
	if want := expected.Next() + eventstore.Revision(len(events)) - 1; done.Revision != want {
		t.Fatalf("append %d events to %s at %s: got revision %d, want %d", len(events), stream, expected, done.Revision, want)
	}
	return done
}

// grow appends n single events to the streams in turn.
func (f *fixture) grow(t *testing.T, n int, streams ...eventstore.StreamID) []eventstore.Recorded {
	t.Helper()
	expected := make(map[eventstore.StreamID]eventstore.Expected)
	for _, s := range streams {
		expected[s] = f.end(t, s)
	}
	var all []eventstore.Recorded
	for i := range n {
		s := streams[i%len(streams)]
		e := event()
		done := f.add(t, s, expected[s], e)
		expected[s] = eventstore.At(done.Revision)
		all = append(all, recorded(s, done, e))
	}
	return all
}

// recorded returns the expected result of appending one event.
func recorded(stream eventstore.StreamID, done eventstore.Appended, e eventstore.Proposed) eventstore.Recorded {
	return eventstore.Recorded{
		Stream: stream, Revision: done.Revision, Position: done.Position,
		ID: e.ID, Type: e.Type, Data: e.Data, Metadata: e.Metadata,
	}
}

// end returns the expectation that matches a stream now.
func (f *fixture) end(t *testing.T, stream eventstore.StreamID) eventstore.Expected {
	t.Helper()
	head, err := f.Head(f.ctx, stream)
	if errors.Is(err, eventstore.ErrStreamNotFound) {
		return eventstore.NoStream()
	}
	if err != nil {
		t.Fatalf("head of %s: got error %v, want none", stream, err)
	}
	return eventstore.At(head.Revision)
}

// read returns the events of a stream; none if it is missing.
func (f *fixture) read(t *testing.T, stream eventstore.StreamID, from eventstore.Revision) []eventstore.Recorded {
	t.Helper()
	var all []eventstore.Recorded
	for e, err := range f.ReadStream(f.ctx, stream, from) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			return nil
		}
		if err != nil {
			t.Fatalf("read %s from %d: got error %v after %d events, want none", stream, from, err, len(all))
		}
		all = append(all, e)
	}
	return all
}

// readAll returns the events that pass a filter.
func (f *fixture) readAll(t *testing.T, after eventstore.Cursor, filter eventstore.Filter) []eventstore.Recorded {
	t.Helper()
	var all []eventstore.Recorded
	for e, err := range f.ReadAll(f.ctx, after, filter) {
		if err != nil {
			t.Fatalf("read all: got error %v after %d events, want none", err, len(all))
		}
		all = append(all, e)
	}
	return all
}

// same compares events, except for RecordedAt.
func same(t *testing.T, what string, got, want []eventstore.Recorded) {
	t.Helper()
	for i := range min(len(got), len(want)) {
		g, w := got[i], want[i]
		samePlace := g.Stream == w.Stream && g.Revision == w.Revision && g.Position == w.Position
		sameHeader := g.ID == w.ID && g.Type == w.Type
		sameContent := bytes.Equal(g.Data, w.Data) && bytes.Equal(g.Metadata, w.Metadata)
		if !samePlace || !sameHeader || !sameContent {
			t.Fatalf("%s: event %d: got %s, want %s", what, i, show(g), show(w))
		}
	}
	if len(got) != len(want) {
		t.Fatalf("%s: got %d events, want %d", what, len(got), len(want))
	}
}

func show(e eventstore.Recorded) string {
	return fmt.Sprintf("%s@%d (position %d, id %x, type %q, data %.80q, metadata %.80q)",
		e.Stream, e.Revision, e.Position, e.ID, e.Type, e.Data, e.Metadata)
}

// holds checks that a stream has exactly these events.
func (f *fixture) holds(t *testing.T, stream eventstore.StreamID, want ...eventstore.Proposed) {
	t.Helper()
	got := f.read(t, stream, 0)
	all := make([]eventstore.Recorded, len(want))
	for i, e := range want {
		all[i] = recorded(stream, eventstore.Appended{Revision: eventstore.Revision(i)}, e)
		if i < len(got) {
			all[i].Position = got[i].Position // not known beforehand
		}
	}
	same(t, "stream "+string(stream), got, all)
}

// refused checks for a *WrongRevisionError.
func refused(t *testing.T, err error, stream eventstore.StreamID, expected, actual eventstore.Expected) {
	t.Helper()
	var wrong *eventstore.WrongRevisionError
	if !errors.As(err, &wrong) {
		t.Fatalf("append to %s at %s: got error %v, want a *WrongRevisionError", stream, expected, err)
	}
	if wrong.Stream != stream || wrong.Expected != expected {
		t.Errorf("append to %s at %s: the error names %s at %s", stream, expected, wrong.Stream, wrong.Expected)
	}
	if wrong.Actual.Valid() && wrong.Actual != actual {
		t.Errorf("append to %s at %s: the error says the stream is at %s, want %s", stream, expected, wrong.Actual, actual)
	}
}
