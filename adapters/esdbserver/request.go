package esdbserver

import (
	"math"
	"unicode/utf8"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/shared"
	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"
	"google.golang.org/grpc/codes"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A readRequest is a validated call of Streams.Read.
type readRequest struct {
	all       bool
	stream    eventstore.StreamID // unless all is set
	from      readStart
	backwards bool
	count     uint64 // at least 1; 0 for a subscription
	subscribe bool
	filter    *filter // nil: all events
	links     bool    // resolve links
	uuids     uuidForm
	// ends requests the stream's first and last revision. The server must not send them unasked: the
	// Go client panics on unexpected messages.
	ends bool
}

// A readStart is where a read begins.
type readStart struct {
	at     readStartKind
	number uint64 // atNumber: a revision or position, at most maxNumber
}

type readStartKind uint8

const (
	atStart readStartKind = iota + 1
	atEnd
	atNumber
)

// numbered parses a revision or position. The largest number means the end.
func numbered(n uint64, of string) (readStart, error) {
	switch {
	case n == math.MaxUint64:
		return readStart{at: atEnd}, nil
	case n > maxNumber:
		return readStart{}, fail(codes.InvalidArgument, "%s %d is above the maximum of %d", of, n, uint64(maxNumber))
	}
	return readStart{at: atNumber, number: n}, nil
}

func parseRead(req *streams.ReadReq) (r readRequest, err error) {
	o := req.GetOptions()
	if r.uuids, err = parseUUIDOption(o.GetUuidOption()); err != nil {
		return r, err
	}

	switch of := o.GetStreamOption().(type) {
	case *streams.ReadReq_Options_Stream:
		if r.stream, err = parseStream(of.Stream.GetStreamIdentifier()); err != nil {
			return r, err
		}
		r.from, err = parseRevision(of.Stream)
	case *streams.ReadReq_Options_All:
		r.all = true
		r.from, err = parsePosition(of.All)
	default:
		err = fail(codes.InvalidArgument, "read: name a stream or $all")
	}
	if err != nil {
		return r, err
	}

	switch o.GetReadDirection() {
	case streams.ReadReq_Options_Forwards:
	case streams.ReadReq_Options_Backwards:
		r.backwards = true
	default:
		return r, fail(codes.InvalidArgument, "read: unknown direction %d", o.GetReadDirection())
	}

	switch n := o.GetCountOption().(type) {
	case *streams.ReadReq_Options_Count:
		r.count = n.Count
		if r.count == 0 {
			return r, fail(codes.InvalidArgument, "read: count must be above 0")
		}
	case *streams.ReadReq_Options_Subscription:
		r.subscribe = true
	default:
		return r, fail(codes.InvalidArgument, "read: request a count or a subscription")
	}

	if f := o.GetFilter(); f != nil {
		if r.filter, err = parseFilter(f); err != nil {
			return r, err
		}
	}

	switch {
	case r.filter != nil && !r.all:
		return r, fail(codes.InvalidArgument, "read: a filter needs $all, not a single stream")
	case r.subscribe && r.backwards:
		return r, fail(codes.InvalidArgument, "read: a subscription can't run backwards")
	case r.subscribe && r.filter != nil && r.filter.every == 0:
		return r, fail(codes.InvalidArgument, "read: the checkpoint interval multiplier must be above 0")
	}

	r.links = o.GetResolveLinks()
	r.ends = o.GetControlOption().GetCompatibility() >= 1
	return r, nil
}

func parseUUIDOption(o *streams.ReadReq_Options_UUIDOption) (uuidForm, error) {
	switch o.GetContent().(type) {
	case *streams.ReadReq_Options_UUIDOption_Structured:
		return structured, nil
	case *streams.ReadReq_Options_UUIDOption_String_:
		return textual, nil
	}
	return 0, fail(codes.InvalidArgument, "read: uuid_option is missing")
}

func parseRevision(o *streams.ReadReq_Options_StreamOptions) (readStart, error) {
	switch at := o.GetRevisionOption().(type) {
	case *streams.ReadReq_Options_StreamOptions_Start:
		return readStart{at: atStart}, nil
	case *streams.ReadReq_Options_StreamOptions_End:
		return readStart{at: atEnd}, nil
	case *streams.ReadReq_Options_StreamOptions_Revision:
		return numbered(at.Revision, "revision")
	}
	return readStart{}, fail(codes.InvalidArgument, "read: the start revision is missing")
}

func parsePosition(o *streams.ReadReq_Options_AllOptions) (readStart, error) {
	switch at := o.GetAllOption().(type) {
	case *streams.ReadReq_Options_AllOptions_Start:
		return readStart{at: atStart}, nil
	case *streams.ReadReq_Options_AllOptions_End:
		return readStart{at: atEnd}, nil
	case *streams.ReadReq_Options_AllOptions_Position:
		commit, prepare := at.Position.GetCommitPosition(), at.Position.GetPreparePosition()
		if commit < prepare {
			return readStart{}, fail(codes.InvalidArgument, "position %d/%d: commit must not be below prepare", commit, prepare)
		}
		return numbered(commit, "position")
	}
	return readStart{}, fail(codes.InvalidArgument, "read: the start position is missing")
}

// parseStream validates a stream's name for reading. The store validates names for appends.
func parseStream(id *shared.StreamIdentifier) (eventstore.StreamID, error) {
	name := string(id.GetStreamName())
	switch {
	case name == "" || name == "$$":
		return "", fail(codes.InvalidArgument, "the name of the stream is missing")
	case !utf8.ValidString(name):
		return "", fail(codes.InvalidArgument, "stream name %q is not UTF-8", name)
	}
	return eventstore.StreamID(name), nil
}
