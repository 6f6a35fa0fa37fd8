package esdbserver

import (
	"context"
	"math"
	"sync"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/shared"
	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"
	"google.golang.org/grpc/codes"

	"github.com/writ-pve/writ/domain/eventstore"
)

type verdictKind uint8

const (
	verdictWrite    verdictKind = iota + 1 // the stream is as expected
	verdictRepeated                        // exactly these events are already on record
	verdictWrong                           // the stream is not as expected
	verdictDeleted                         // the stream is deleted
)

// A verdict decides what happens to an append.
type verdict struct {
	kind     verdictKind
	state    streamState
	revision eventstore.Revision // verdictRepeated: of the last event
	position eventstore.Position // verdictRepeated: of the last event
	written  int                 // verdictWrite: events that an interrupted append already wrote
}

// decide checks an append in the same order as EventStoreDB. Like EventStoreDB, it compares
// events only by id. The caller holds the stream's lock.
func (w *writer) decide(
	ctx context.Context, stream eventstore.StreamID, expected expectation, events []eventstore.Proposed,
) (verdict, error) {
	s, err := w.state(ctx, stream)
	v := verdict{state: s}
	if err != nil {
		return v, err
	}

	switch {
	case s.tombstoned:
		v.kind = verdictDeleted
	case expected == expectExists && s.deleted():
		v.kind = verdictDeleted
	case expected == expectExists && s.last < 0 && s.metaLast < 0:
		v.kind = verdictWrong
	case expected == expectAny || expected == expectExists:
		return w.byRecentIDs(ctx, stream, v, events)
	case int64(expected) > s.last:
		v.kind = verdictWrong
	case int64(expected) == s.last:
		v.kind = verdictWrite
	default:
		return w.byRevision(ctx, stream, v, expected, events)
	}
	return v, nil
}

// byRecentIDs decides an append without an expected revision: it is a repetition if all of its
// events were recently appended to this stream.
func (w *writer) byRecentIDs(ctx context.Context, stream eventstore.StreamID, v verdict, events []eventstore.Proposed) (verdict, error) {
	v.kind = verdictWrite
	var last recentEvent
	for i, e := range events {
		place, known := w.recent.find(e.ID)
		if !known || place.stream != stream {
			if i > 0 {
				v.kind = verdictWrong
			}
			return v, nil
		}
		last = place
	}

	if len(events) == 0 {
		return v, nil
	}
	e, ok, err := w.ledger.event(ctx, stream, last.revision)
	if err != nil || !ok {
		return v, err
	}

	v.kind = verdictRepeated
	v.revision = e.Revision
	v.position = e.Position
	return v, nil
}

// byRevision decides an append that expects an older revision: it is a repetition if its events
// follow that revision. If it expects no stream, they may also be the first events after the
// stream was deleted and recreated.
func (w *writer) byRevision(
	ctx context.Context, stream eventstore.StreamID, v verdict, expected expectation, events []eventstore.Proposed,
) (verdict, error) {
	v.kind = verdictWrong
	recreates := expected == expectNoStream && v.state.deleted()
	starts := []uint64{uint64(expected + 1)}
	if tb := v.state.meta.truncateBefore; expected == expectNoStream && tb > 0 && !v.state.deleted() {
		starts = append(starts, tb)
	}

	for _, from := range starts {
		n, last, err := w.matching(ctx, stream, from, events)
		switch {
		case err != nil:
			return v, err
		case n > 0 && n == len(events):
			v.kind = verdictRepeated
			v.revision = last.Revision
			v.position = last.Position
			return v, nil
		case n > 0 && n%eventstore.MaxAppendEvents == 0 && int64(last.Revision) == v.state.last:
			v.kind, v.written = verdictWrite, n // put was interrupted
			return v, nil
		case n == 0 && len(events) > 0 && recreates:
			v.kind = verdictWrite
		}
	}
	return v, nil
}

// matching counts the events that a stream already holds from a revision on, and returns the last
// of them.
func (w *writer) matching(
	ctx context.Context, stream eventstore.StreamID, from uint64, events []eventstore.Proposed,
) (n int, last eventstore.Recorded, err error) {
	for e, err := range w.ledger.store.ReadStream(ctx, stream, eventstore.Revision(from)) {
		if err != nil {
			return n, last, err
		}
		if n == len(events) || e.ID != events[n].ID {
			break
		}
		n, last = n+1, e
	}
	return n, last, nil
}

// maxRecent is the number of ids to remember; they take about 6 MiB.
const maxRecent = 64 << 10

// recentIDs locates recently written events, so that the server recognises repeated appends that have
// no exact expected revision. As in EventStoreDB this is best effort: the ids are lost at a restart.
// If two streams use the same id, only the newer event is remembered.
type recentIDs struct {
	mu     sync.Mutex // guards the rest
	events map[eventstore.EventID]recentEvent
	order  []eventstore.EventID // a ring once it is full
	oldest int
}

type recentEvent struct {
	stream   eventstore.StreamID
	revision eventstore.Revision
	slot     int // index in order; a reused id also occupies an older slot
}

func (r *recentIDs) find(id eventstore.EventID) (recentEvent, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p, ok := r.events[id]
	return p, ok
}

func (r *recentIDs) add(stream eventstore.StreamID, first eventstore.Revision, events []eventstore.Proposed) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.events == nil {
		r.events = make(map[eventstore.EventID]recentEvent)
	}
	for i, e := range events {
		slot := len(r.order)
		if slot < maxRecent {
			r.order = append(r.order, e.ID)
		} else {
			slot = r.oldest
			if old := r.order[slot]; r.events[old].slot == slot {
				delete(r.events, old)
			}
			r.order[slot] = e.ID
			r.oldest = (slot + 1) % maxRecent
		}
		r.events[e.ID] = recentEvent{stream: stream, revision: first + eventstore.Revision(i), slot: slot}
	}
}

// An expectation is the revision that a client expects of a stream, or one of the protocol's
// special values below 0.
type expectation int64

const (
	expectNoStream expectation = -1
	expectAny      expectation = -2
	expectExists   expectation = -4
)

// writeOptions are the options that Append, Delete and Tombstone share.
type writeOptions interface {
	GetStreamIdentifier() *shared.StreamIdentifier
	GetRevision() uint64
	GetNoStream() *shared.Empty
	GetAny() *shared.Empty
	GetStreamExists() *shared.Empty
}

// parseExpectation reads the expected revision. given reports whether there is one: without one,
// GetRevision returns 0, which is a valid revision.
func parseExpectation(o writeOptions, given bool) (expectation, error) {
	n := o.GetRevision()
	switch {
	case !given:
		return 0, fail(codes.InvalidArgument, "expected revision is missing")
	case o.GetNoStream() != nil, n == math.MaxUint64:
		return expectNoStream, nil
	case o.GetAny() != nil:
		return expectAny, nil
	case o.GetStreamExists() != nil:
		return expectExists, nil
	case n > maxNumber:
		return 0, fail(codes.InvalidArgument, "expected revision %d is above the maximum of %d", n, uint64(maxNumber))
	}
	return expectation(n), nil
}

// wrongExpectedVersion is Append's answer if the stream is not as expected; its status is OK.
// Delete and Tombstone fail with [wrongVersion].
func wrongExpectedVersion(e expectation, actual int64) *streams.AppendResp {
	w := &streams.AppendResp_WrongExpectedVersion{}
	if actual < 0 {
		w.CurrentRevisionOption = &streams.AppendResp_WrongExpectedVersion_CurrentNoStream{CurrentNoStream: &shared.Empty{}}
	} else {
		w.CurrentRevisionOption = &streams.AppendResp_WrongExpectedVersion_CurrentRevision{CurrentRevision: uint64(actual)}
	}
	switch e {
	case expectAny:
		w.ExpectedRevisionOption = &streams.AppendResp_WrongExpectedVersion_ExpectedAny{ExpectedAny: &shared.Empty{}}
	case expectExists:
		w.ExpectedRevisionOption = &streams.AppendResp_WrongExpectedVersion_ExpectedStreamExists{ExpectedStreamExists: &shared.Empty{}}
	case expectNoStream:
		w.ExpectedRevisionOption = &streams.AppendResp_WrongExpectedVersion_ExpectedNoStream{ExpectedNoStream: &shared.Empty{}}
	default:
		w.ExpectedRevisionOption = &streams.AppendResp_WrongExpectedVersion_ExpectedRevision{ExpectedRevision: uint64(e)}
	}
	return &streams.AppendResp{Result: &streams.AppendResp_WrongExpectedVersion_{WrongExpectedVersion: w}}
}
