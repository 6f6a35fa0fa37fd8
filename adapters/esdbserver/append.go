package esdbserver

import (
	"context"
	"errors"
	"io"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/shared"
	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"
	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/writ-pve/writ/domain/eventstore"
)

const (
	// drainBytes is how much of a rejected append the server reads before it cuts the call off.
	// It reads on because the Go client reports the status only if it could send everything.
	drainBytes = 64 << 20
	// anonymousDrainBytes replaces drainBytes for unauthenticated clients.
	anonymousDrainBytes = 2 << 20
	// maxAppendBytes is the protocol's limit for an append, which counts types twice. The store's
	// own limit, for data and metadata, is lower.
	maxAppendBytes = 1 << 20
	// maxAppendEvents limits events that have no content.
	maxAppendEvents = 16 << 10
)

// An appendRequest is a validated call of Streams.Append.
type appendRequest struct {
	stream   eventstore.StreamID
	expected expectation
	events   []eventstore.Proposed
}

// Append appends all events of a call to one stream, or none.
func (s *streamsService) Append(in streams.Streams_AppendServer) error {
	if s.writer == nil {
		drain(in, new(streams.AppendReq), drainBytes)
		return errReadOnly
	}
	r, err := receiveAppend(in)
	if err != nil {
		return err
	}
	answer, err := s.writer.append(in.Context(), r)
	if err != nil {
		return appendFailure(err)
	}
	return in.SendAndClose(answer)
}

var errReadOnly = accessDenied("this server is read-only")

// receiveAppend reads the whole call, but keeps no more than an append may hold.
func receiveAppend(in streams.Streams_AppendServer) (r appendRequest, err error) {
	var content, types, received int // bytes
	tooLarge := func() bool { return content > eventstore.MaxEventBytes || content+types > maxAppendBytes }
	for n := 0; ; n++ {
		req, receiveErr := in.Recv()
		switch {
		case errors.Is(receiveErr, io.EOF) && n == 0:
			return r, fail(codes.InvalidArgument, "append: the call has no messages")
		case errors.Is(receiveErr, io.EOF):
			if err == nil && tooLarge() {
				err = appendTooLarge(content + types)
			}
			return r, err
		case receiveErr != nil:
			return r, receiveErr
		}

		message := req.GetProposedMessage()
		if received += sizeOf(message); received > drainBytes {
			return r, appendTooLarge(received)
		}

		switch {
		case err != nil: // drain the rest
		case n == 0:
			r.stream, r.expected, err = parseAppendOptions(req.GetOptions())
		case message == nil:
			err = fail(codes.InvalidArgument, "append: message %d holds no event", n)
		default:
			var e eventstore.Proposed
			if e, err = parseProposed(message, n-1); err != nil {
				continue
			}
			if len(r.events) == maxAppendEvents {
				err = fail(codes.InvalidArgument, "append: more than %d events", maxAppendEvents)
				continue
			}

			content += len(e.Data) + len(e.Metadata)
			types += 2 * len(e.Type)
			if !tooLarge() {
				r.events = append(r.events, e)
			}
		}
	}
}

func parseAppendOptions(o *streams.AppendReq_Options) (eventstore.StreamID, expectation, error) {
	if o == nil {
		return "", 0, fail(codes.InvalidArgument, "append: the first message must name the stream")
	}
	stream, err := parseStream(o.GetStreamIdentifier())
	if err != nil {
		return "", 0, err
	}
	if stream == "$all" {
		return "", 0, accessDenied("$all can't be appended to")
	}
	expected, err := parseExpectation(o, o.GetExpectedStreamRevision() != nil)
	return stream, expected, err
}

func parseProposed(m *streams.AppendReq_ProposedMessage, n int) (eventstore.Proposed, error) {
	id, err := decodeUUID(m.GetId())
	if err != nil {
		return eventstore.Proposed{}, fail(codes.InvalidArgument, "event %d: %v", n, err)
	}
	eventType, hasType := m.GetMetadata()["type"]
	contentType, hasContent := m.GetMetadata()["content-type"]
	switch {
	case !hasType || !hasContent:
		return eventstore.Proposed{}, missingMetadata(n)
	case eventType == "":
		return eventstore.Proposed{}, fail(codes.InvalidArgument, "event %d: the type is empty", n)
	case eventType == typeDeleted:
		return eventstore.Proposed{}, accessDenied("events of type " + typeDeleted + " can't be appended: call Tombstone")
	}
	return eventstore.Proposed{ID: id, Type: StoredType(eventType, contentType), Data: m.GetData(), Metadata: m.GetCustomMetadata()}, nil
}

// drain reads up to limit bytes of a call that is going to fail.
func drain(in grpc.ServerStream, message *streams.AppendReq, limit int) {
	for size := 0; size < limit && in.RecvMsg(message) == nil; {
		size += sizeOf(message.GetProposedMessage())
	}
}

func sizeOf(m *streams.AppendReq_ProposedMessage) int {
	return len(m.GetData()) + len(m.GetCustomMetadata()) + 64
}

// appended answers a successful append. revision is -1 if the stream has no events, and position
// is 0 if the append had none.
func appended(revision int64, position eventstore.Position) *streams.AppendResp {
	s := &streams.AppendResp_Success{}
	if revision < 0 {
		s.CurrentRevisionOption = &streams.AppendResp_Success_NoStream{NoStream: &shared.Empty{}}
	} else {
		s.CurrentRevisionOption = &streams.AppendResp_Success_CurrentRevision{CurrentRevision: uint64(revision)}
	}
	if position == 0 {
		s.PositionOption = &streams.AppendResp_Success_NoPosition{NoPosition: &shared.Empty{}}
	} else {
		s.PositionOption = &streams.AppendResp_Success_Position{Position: &streams.AppendResp_Position{
			CommitPosition: uint64(position), PreparePosition: uint64(position),
		}}
	}
	return &streams.AppendResp{Result: &streams.AppendResp_Success_{Success: s}}
}

func (w *writer) append(ctx context.Context, r appendRequest) (answer *streams.AppendResp, err error) {
	err = w.withStreamLock(ctx, r.stream, func() (err error) {
		answer, err = w.tryAppend(ctx, r)
		return err
	})
	return answer, err
}

func (w *writer) tryAppend(ctx context.Context, r appendRequest) (*streams.AppendResp, error) {
	v, err := w.decide(ctx, r.stream, r.expected, r.events)
	switch {
	case err != nil:
		return nil, err
	case v.kind == verdictDeleted:
		return nil, streamDeleted(r.stream)
	case v.kind == verdictWrong:
		return wrongExpectedVersion(r.expected, v.state.last), nil
	case v.kind == verdictRepeated:
		return appended(int64(v.revision), v.position), nil
	case len(r.events) == 0:
		return appended(v.state.last, 0), nil
	}
	done, err := w.write(ctx, r.stream, v.state, r.events[v.written:])
	if err != nil {
		return nil, err
	}
	return appended(int64(done.Revision), done.Position), nil
}

// Delete hides a stream until the next append to it.
func (s *streamsService) Delete(ctx context.Context, req *streams.DeleteReq) (*streams.DeleteResp, error) {
	o := req.GetOptions()
	position, err := s.delete(ctx, o, o.GetExpectedStreamRevision() != nil, false)
	if err != nil {
		return nil, err
	}
	return &streams.DeleteResp{PositionOption: &streams.DeleteResp_Position_{Position: &streams.DeleteResp_Position{
		CommitPosition: uint64(position), PreparePosition: uint64(position),
	}}}, nil
}

// Tombstone deletes a stream permanently.
func (s *streamsService) Tombstone(ctx context.Context, req *streams.TombstoneReq) (*streams.TombstoneResp, error) {
	o := req.GetOptions()
	position, err := s.delete(ctx, o, o.GetExpectedStreamRevision() != nil, true)
	if err != nil {
		return nil, err
	}
	return &streams.TombstoneResp{PositionOption: &streams.TombstoneResp_Position_{Position: &streams.TombstoneResp_Position{
		CommitPosition: uint64(position), PreparePosition: uint64(position),
	}}}, nil
}

func (s *streamsService) delete(ctx context.Context, o writeOptions, hasExpectation, permanently bool) (eventstore.Position, error) {
	if s.writer == nil {
		return 0, errReadOnly
	}
	stream, err := parseStream(o.GetStreamIdentifier())
	if err != nil {
		return 0, err
	}
	if _, is := owner(stream); is || stream == "$all" {
		return 0, fail(codes.InvalidArgument, "stream %q can't be deleted", stream)
	}
	expected, err := parseExpectation(o, hasExpectation)
	if err != nil {
		return 0, err
	}
	position, err := s.writer.delete(ctx, stream, expected, permanently)
	return position, appendFailure(err)
}

// delete appends the event that deletes a stream, and returns its position.
func (w *writer) delete(
	ctx context.Context, stream eventstore.StreamID, expected expectation, permanently bool,
) (position eventstore.Position, err error) {
	id, err := uuid.NewRandom()
	if err != nil {
		return 0, err
	}
	e := eventstore.Proposed{ID: eventstore.EventID(id), Type: typeDeleted}
	err = w.withStreamLock(ctx, stream, func() (err error) {
		position, err = w.tryDelete(ctx, stream, expected, e, permanently)
		return err
	})
	return position, err
}

func (w *writer) tryDelete(
	ctx context.Context, stream eventstore.StreamID, expected expectation, e eventstore.Proposed, permanently bool,
) (eventstore.Position, error) {
	v, err := w.decide(ctx, stream, expected, []eventstore.Proposed{e})
	switch {
	case err != nil:
		return 0, err
	case v.kind == verdictDeleted:
		return 0, streamDeleted(stream)
	case v.kind != verdictWrite, !permanently && v.state.last < 0 && v.state.metaLast < 0:
		return 0, wrongVersion(stream, expected, v.state.last)
	}
	to, last := stream, v.state.last
	if !permanently {
		to, last = metaOf(stream), v.state.metaLast
		e.Type, e.Data = typeMetadata, withTruncateBefore(nil, deletedBefore)
	}
	done, err := w.put(ctx, to, last, []eventstore.Proposed{e})
	return done.Position, err
}
