package esdbserver

import (
	"context"
	"iter"
	"strconv"
	"strings"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/shared"
	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A streamsService implements the service Streams, except BatchAppend.
type streamsService struct {
	streams.UnimplementedStreamsServer

	ledger   *ledger // reads the view
	view     *linkView
	reads    *readLimit
	writer   *writer         // nil: read-only
	stopping context.Context //nolint:containedctx // ends subscriptions when the server stops
	encoded  *encodedEvents  // nil if subscribers share no messages
}

// Read reads and subscribes.
func (s *streamsService) Read(req *streams.ReadReq, out streams.Streams_ReadServer) error {
	r, err := parseRead(req)
	if err != nil {
		return err
	}

	release, err := s.reads.acquire(out.Context())
	if err != nil {
		return err
	}
	defer release()

	ctx := out.Context()
	if err := s.refuseProjected(ctx, r); err != nil {
		return readFailure(err)
	}
	switch {
	case r.subscribe:
		err = s.subscribe(ctx, r, out)
	case r.all:
		err = s.readAll(ctx, r, out)
	default:
		err = s.readStream(ctx, r, out)
	}
	return readFailure(err)
}

// readStream sends events or, if the stream doesn't exist, a single not-found message. The status is
// OK either way.
func (s *streamsService) readStream(ctx context.Context, r readRequest, out streams.Streams_ReadServer) error {
	state, err := s.ledger.state(ctx, r.stream)
	switch {
	case err != nil:
		return err
	case state.tombstoned:
		return streamDeleted(r.stream)
	case !state.exists():
		return out.Send(notFound(r.stream))
	}

	first, last := state.first(), uint64(state.last)
	since := state.since(s.ledger.now())
	var events iter.Seq2[eventstore.Recorded, error]
	switch {
	case r.backwards && r.from.at == atStart:
		events = s.ledger.backwards(ctx, state.newest, first, 0, since)
	case r.backwards && r.from.at == atNumber:
		events = s.ledger.backwards(ctx, state.newest, first, min(r.from.number, last), since)
	case r.backwards:
		events = s.ledger.backwards(ctx, state.newest, first, last, since)
	case r.from.at == atEnd:
		events = nothing
	default: // r.from.number is 0 for atStart
		events = s.ledger.forwards(ctx, r.stream, max(r.from.number, first), last, since)
	}

	if r.ends && !r.backwards {
		events = withFirst(r, last, events, out)
	}
	if err := s.send(ctx, r, events, out); err != nil || !r.ends {
		return err
	}
	return out.Send(&streams.ReadResp{Content: &streams.ReadResp_LastStreamPosition{LastStreamPosition: last}})
}

// withFirst sends the revision of the first event before that event if the first r.count revisions, or
// the first 32 if that is fewer, are missing. EventStoreDB does the same.
func withFirst(
	r readRequest, last uint64, events iter.Seq2[eventstore.Recorded, error], out streams.Streams_ReadServer,
) iter.Seq2[eventstore.Recorded, error] {
	send := func(next uint64) error {
		return out.Send(&streams.ReadResp{Content: &streams.ReadResp_FirstStreamPosition{FirstStreamPosition: next}})
	}
	return func(yield func(eventstore.Recorded, error) bool) {
		begun := false
		for e, err := range events {
			if next := uint64(e.Revision); err == nil && !begun && next-r.from.number >= min(r.count, 32) {
				err = send(next)
			}
			begun = true
			if !yield(e, err) || err != nil {
				return
			}
		}
		if !begun && r.from.number != last+1 {
			if err := send(last + 1); err != nil {
				yield(eventstore.Recorded{}, err)
			}
		}
	}
}

func nothing(func(eventstore.Recorded, error) bool) {}

func notFound(stream eventstore.StreamID) *streams.ReadResp {
	return &streams.ReadResp{Content: &streams.ReadResp_StreamNotFound_{StreamNotFound: &streams.ReadResp_StreamNotFound{
		StreamIdentifier: &shared.StreamIdentifier{StreamName: []byte(stream)},
	}}}
}

// readAll ignores stream metadata, so it includes hidden events.
func (s *streamsService) readAll(ctx context.Context, r readRequest, out streams.Streams_ReadServer) error {
	events := iter.Seq2[eventstore.Recorded, error](nothing)
	switch {
	case r.backwards && r.from.at != atStart:
		newest, err := s.ledger.store.Newest(ctx)
		if err != nil {
			return err
		}
		before := newest + 1
		if r.from.at == atNumber {
			before = min(before, eventstore.Position(r.from.number))
		}
		events = s.ledger.before(ctx, before, r.filter.store())
	case !r.backwards && r.from.at != atEnd:
		// Forward reads include the event at the position.
		events = s.ledger.store.ReadAll(ctx, cursor(eventstore.Position(max(r.from.number, 1)-1)), r.filter.store())
	}
	return s.send(ctx, r, events, out)
}

// send sends at most r.count events.
func (s *streamsService) send(
	ctx context.Context, r readRequest, events iter.Seq2[eventstore.Recorded, error], out streams.Streams_ReadServer,
) error {
	sent := uint64(0)
	for e, err := range events {
		if err != nil {
			return err
		}
		if !r.filter.passes(e) {
			continue
		}

		message, err := s.message(ctx, r, e)
		if err == nil {
			err = out.Send(message)
		}
		if err != nil {
			return err
		}

		sent++
		if sent == r.count {
			break
		}
	}
	return nil
}

// message encodes an event, and resolves a link if the client requested that.
func (s *streamsService) message(ctx context.Context, r readRequest, e eventstore.Recorded) (*streams.ReadResp, error) {
	stream, revision, is := linked(e)
	if !r.links || !is {
		return plainEvent(e, r.uuids), nil
	}
	target, ok, err := s.target(ctx, stream, revision)
	if err != nil || !ok {
		return linkedEvent(e, nil, r.uuids), err
	}
	return linkedEvent(e, &target, r.uuids), nil
}

// linked parses the target of a link, revision@stream. valid is false for all other events.
func linked(e eventstore.Recorded) (stream eventstore.StreamID, revision uint64, valid bool) {
	number, name, ok := strings.Cut(string(e.Data), "@")
	revision, err := strconv.ParseUint(number, 10, 63)
	hasTarget := ok && err == nil && name != ""
	return eventstore.StreamID(name), revision, isLink(e) && hasTarget
}

// target reads the target of a link. It returns false if the event is missing or hidden.
func (s *streamsService) target(ctx context.Context, stream eventstore.StreamID, revision uint64) (eventstore.Recorded, bool, error) {
	state, err := s.ledger.state(ctx, stream)
	if err != nil {
		return eventstore.Recorded{}, false, err
	}
	if state.tombstoned || state.deleted() || revision < state.first() {
		return eventstore.Recorded{}, false, nil
	}
	e, ok, err := s.ledger.event(ctx, stream, eventstore.Revision(revision))
	if err != nil || !ok || e.RecordedAt.Before(state.since(s.ledger.now())) {
		return e, false, err
	}
	return e, true, nil
}
