package esdb_test

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/serverfeatures"
	"github.com/EventStore/EventStore-Client-Go/v4/protos/shared"
	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"
	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/domain/eventstore"
)

// A scripted server holds a ledger's record. The test provides all other answers, valid or not.
type scripted struct {
	streams.UnimplementedStreamsServer
	serverfeatures.UnimplementedServerFeaturesServer

	version string
	record  *streams.ReadResp // the ledger's
	append  func(in streams.Streams_AppendServer) error
	read    func(o *streams.ReadReq_Options, out streams.Streams_ReadServer) error
}

func newScripted(t *testing.T) (*scripted, string) {
	t.Helper()
	s := &scripted{version: "24.10.0", record: event("writ-ledger", 0, 1, func(e *wireEvent) {
		e.Metadata["type"] = "LedgerCreated"
		e.Data = []byte(`{"format":1,"oldest_writer":1,"ledger":"3f9c2ab41d6e4a70","store":"0123456789abcdef"}`)
	})}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	streams.RegisterStreamsServer(server, s)
	serverfeatures.RegisterServerFeaturesServer(server, s)
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(l) }()
	t.Cleanup(func() {
		server.Stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return s, l.Addr().String()
}

func (s *scripted) GetSupportedMethods(context.Context, *shared.Empty) (*serverfeatures.SupportedMethods, error) {
	if s.version == "" {
		return nil, status.Error(codes.Unimplemented, "what")
	}
	return &serverfeatures.SupportedMethods{EventStoreServerVersion: s.version}, nil
}

func (s *scripted) Append(in streams.Streams_AppendServer) error {
	for {
		if _, err := in.Recv(); err == io.EOF { //nolint:errorlint // gRPC returns it unwrapped
			break
		} else if err != nil {
			return err
		}
	}
	return s.append(in)
}

func (s *scripted) Read(r *streams.ReadReq, out streams.Streams_ReadServer) error {
	o := r.GetOptions()
	if string(o.GetStream().GetStreamIdentifier().GetStreamName()) == "writ-ledger" {
		return out.Send(s.record)
	}
	return s.read(o, out)
}

type wireEvent = streams.ReadResp_ReadEvent_RecordedEvent

// event returns a message with a valid event, to which it applies the changes.
func event(stream string, revision, position uint64, change ...func(*wireEvent)) *streams.ReadResp {
	e := &wireEvent{
		Id:               &shared.UUID{Value: &shared.UUID_String_{String_: "6f1c9a0e-5d7b-4c2f-8a3e-1d0c9b8a7f6e"}},
		StreamIdentifier: &shared.StreamIdentifier{StreamName: []byte(stream)},
		StreamRevision:   revision, CommitPosition: position, PreparePosition: position,
		Metadata: map[string]string{"type": "T", "content-type": "application/json", "created": "17637192000000000"},
		Data:     []byte(`{}`),
	}
	for _, c := range change {
		c(e)
	}
	return &streams.ReadResp{Content: &streams.ReadResp_Event{Event: &streams.ReadResp_ReadEvent{Event: e}}}
}

func appended(change func(*streams.AppendResp_Success)) *streams.AppendResp {
	s := &streams.AppendResp_Success{
		CurrentRevisionOption: &streams.AppendResp_Success_CurrentRevision{CurrentRevision: 0},
		PositionOption: &streams.AppendResp_Success_Position{
			Position: &streams.AppendResp_Position{CommitPosition: 7, PreparePosition: 7},
		},
	}
	change(s)
	return &streams.AppendResp{Result: &streams.AppendResp_Success_{Success: s}}
}

func notAppended(change func(*streams.AppendResp_WrongExpectedVersion)) *streams.AppendResp {
	w := &streams.AppendResp_WrongExpectedVersion{
		CurrentRevisionOption: &streams.AppendResp_WrongExpectedVersion_CurrentRevision{CurrentRevision: 3},
	}
	change(w)
	return &streams.AppendResp{Result: &streams.AppendResp_WrongExpectedVersion_{WrongExpectedVersion: w}}
}

// Only two answers are definite. With some of the others, the official client exits or reports success.
func TestAppendInterpretsAnswers(t *testing.T) {
	t.Parallel()
	fails := func(code codes.Code, trailer ...string) func(streams.Streams_AppendServer) error {
		return func(in streams.Streams_AppendServer) error {
			in.SetTrailer(metadata.Pairs(trailer...))
			return status.Error(code, "so it is")
		}
	}
	answers := func(r *streams.AppendResp) func(streams.Streams_AppendServer) error {
		return func(in streams.Streams_AppendServer) error { return in.SendAndClose(r) }
	}
	none := func(*streams.AppendResp_Success) {}
	const (
		done = iota + 1
		refused
		corrupt
		unknown
	)
	tests := map[string]struct {
		answer func(streams.Streams_AppendServer) error
		want   int
	}{
		"done":         {answers(appended(none)), done},
		"refused":      {answers(notAppended(func(*streams.AppendResp_WrongExpectedVersion) {})), refused},
		"empty answer": {answers(&streams.AppendResp{}), unknown},
		"empty success": {
			answers(&streams.AppendResp{Result: &streams.AppendResp_Success_{Success: &streams.AppendResp_Success{}}}), unknown,
		},
		"success without a position": {answers(appended(func(s *streams.AppendResp_Success) { s.PositionOption = nil })), unknown},
		"success with no_position": {
			answers(appended(func(s *streams.AppendResp_Success) { s.PositionOption = &streams.AppendResp_Success_NoPosition{} })), unknown,
		},
		"success with an empty position": {
			answers(appended(func(s *streams.AppendResp_Success) { s.PositionOption = &streams.AppendResp_Success_Position{} })), unknown,
		},
		"success without a revision": {
			answers(appended(func(s *streams.AppendResp_Success) { s.CurrentRevisionOption = nil })), unknown,
		},
		"success with no_stream": {
			answers(appended(func(s *streams.AppendResp_Success) {
				s.CurrentRevisionOption = &streams.AppendResp_Success_NoStream{}
			})), unknown,
		},
		"success with invalid position": {answers(appended(func(s *streams.AppendResp_Success) {
			s.PositionOption = &streams.AppendResp_Success_Position{Position: &streams.AppendResp_Position{CommitPosition: 1 << 63}}
		})), unknown},
		"success after deleted events": {answers(appended(func(s *streams.AppendResp_Success) {
			s.CurrentRevisionOption = &streams.AppendResp_Success_CurrentRevision{CurrentRevision: 5}
		})), corrupt},
		"wrong revision without the current one": {
			answers(notAppended(func(w *streams.AppendResp_WrongExpectedVersion) { w.CurrentRevisionOption = nil })), unknown,
		},
		"wrong revision, but as expected": {answers(notAppended(func(w *streams.AppendResp_WrongExpectedVersion) {
			w.CurrentRevisionOption = &streams.AppendResp_WrongExpectedVersion_CurrentNoStream{}
		})), unknown},
		"wrong revision, invalid": {answers(notAppended(func(w *streams.AppendResp_WrongExpectedVersion) {
			w.CurrentRevisionOption = &streams.AppendResp_WrongExpectedVersion_CurrentRevision{CurrentRevision: 1<<64 - 1}
		})), unknown},
		"tombstone":                     {fails(codes.FailedPrecondition, "exception", "stream-deleted", "stream-name", "s"), corrupt},
		"tombstone without stream name": {fails(codes.FailedPrecondition, "exception", "stream-deleted"), corrupt},
		"not the leader":                {fails(codes.NotFound, "exception", "not-leader"), unknown},
		"not the leader, invalid address": {
			fails(codes.NotFound, "exception", "not-leader", "leader-endpoint-host", "x", "leader-endpoint-port", "-1"), unknown,
		},
		"access denied":        {fails(codes.PermissionDenied, "exception", "access-denied"), unknown},
		"aborted":              {fails(codes.Aborted), unknown},
		"deadline exceeded":    {fails(codes.DeadlineExceeded), unknown},
		"too large":            {fails(codes.InvalidArgument, "exception", "maximum-append-size-exceeded"), unknown},
		"unavailable":          {fails(codes.Unavailable), unknown},
		"unknown":              {fails(codes.Unknown), unknown},
		"cancelled":            {fails(codes.Canceled), unknown},
		"OK without an answer": {func(streams.Streams_AppendServer) error { return nil }, unknown},
		"message too large": {func(in streams.Streams_AppendServer) error {
			return in.SendMsg(&shared.StreamIdentifier{StreamName: make([]byte, 18<<20)})
		}, unknown},
		"invalid message": {func(in streams.Streams_AppendServer) error {
			return in.SendMsg(&shared.StreamIdentifier{StreamName: []byte("\xff\xff\xff")})
		}, unknown},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, addr := newScripted(t)
			server.append = c.answer
			server.read = func(*streams.ReadReq_Options, streams.Streams_ReadServer) error {
				return status.Error(codes.Unavailable, "not now")
			}
			s := open(t, options(addr))
			got, err := s.Append(t.Context(), "s", eventstore.NoStream(), happened(1))
			var wrong *eventstore.WrongRevisionError
			var damaged *eventstore.CorruptError
			switch c.want {
			case done:
				if err != nil || got != (eventstore.Appended{Revision: 0, Position: 7}) {
					t.Errorf("got %+v, %v, want revision 0 at position 7", got, err)
				}
			case refused:
				if !errors.As(err, &wrong) || wrong.Actual != eventstore.At(3) {
					t.Errorf("got error %v, want that the stream is at 3", err)
				}
			case corrupt:
				if !errors.As(err, &damaged) || damaged.Stream != "s" {
					t.Errorf("got error %v, want that stream s is corrupt", err)
				}
			case unknown:
				if err == nil || eventstore.Definite(err) {
					t.Errorf("got %+v, %v, want an unknown outcome", got, err)
				}
			}
		})
	}
}

func TestReadInterpretsAnswers(t *testing.T) {
	t.Parallel()
	missing := &streams.ReadResp{Content: &streams.ReadResp_StreamNotFound_{StreamNotFound: &streams.ReadResp_StreamNotFound{}}}
	tests := map[string]struct {
		answers []*streams.ReadResp
		end     error
		trailer metadata.MD
		events  int
		says    string // part of the error; empty: none
	}{
		"two events": {answers: []*streams.ReadResp{event("s", 0, 5), event("s", 1, 9)}, events: 2},
		"hints": {
			answers: []*streams.ReadResp{
				event("s", 0, 5), {Content: &streams.ReadResp_LastStreamPosition{LastStreamPosition: 0}}, {},
			}, events: 1,
		},
		"no such stream":         {answers: []*streams.ReadResp{missing}, says: "not found"},
		"truncated":              {answers: []*streams.ReadResp{event("s", 3, 5)}, says: "stream s corrupt: revision 0 is missing"},
		"gap":                    {answers: []*streams.ReadResp{event("s", 0, 5), event("s", 2, 9)}, says: "revision 1 is missing"},
		"duplicate":              {answers: []*streams.ReadResp{event("s", 0, 5), event("s", 0, 5)}, says: "revision 1 is missing"},
		"no events":              {says: "stream s corrupt: all of its events"},
		"another stream's event": {answers: []*streams.ReadResp{event("other", 0, 5)}, says: "event of other"},
		"an event, then missing": {answers: []*streams.ReadResp{event("s", 0, 5), missing}, says: "invalid answer"},
		"missing, then an event": {answers: []*streams.ReadResp{missing, event("s", 0, 5)}, says: "invalid answer"},
		"empty event": {
			answers: []*streams.ReadResp{{Content: &streams.ReadResp_Event{Event: &streams.ReadResp_ReadEvent{}}}}, says: "invalid answer",
		},
		"no time": {
			answers: []*streams.ReadResp{event("s", 0, 5, func(e *wireEvent) { delete(e.Metadata, "created") })}, says: "created",
		},
		"invalid time": {
			answers: []*streams.ReadResp{event("s", 0, 5, func(e *wireEvent) { e.Metadata["created"] = "yesterday" })}, says: "created",
		},
		"no type": {
			answers: []*streams.ReadResp{event("s", 0, 5, func(e *wireEvent) { delete(e.Metadata, "type") })}, says: "type",
		},
		"no metadata": {
			answers: []*streams.ReadResp{event("s", 0, 5, func(e *wireEvent) { e.Metadata = nil })}, says: "invalid answer",
		},
		"no id": {answers: []*streams.ReadResp{event("s", 0, 5, func(e *wireEvent) { e.Id = nil })}, says: "id"},
		"invalid id": {
			answers: []*streams.ReadResp{
				event("s", 0, 5, func(e *wireEvent) { e.Id.Value = &shared.UUID_String_{String_: "x"} }),
			}, says: "id",
		},
		"no stream": {
			answers: []*streams.ReadResp{event("s", 0, 5, func(e *wireEvent) { e.StreamIdentifier = nil })}, says: "invalid answer",
		},
		"invalid position": {answers: []*streams.ReadResp{event("s", 0, 1<<64-1)}, says: "position"},
		"tombstone": {
			end:     status.Error(codes.FailedPrecondition, "gone"),
			trailer: metadata.Pairs("exception", "stream-deleted"), says: "corrupt: it was deleted permanently",
		},
		"access denied": {end: status.Error(codes.PermissionDenied, "no"), says: "$all"},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, addr := newScripted(t)
			server.read = func(_ *streams.ReadReq_Options, out streams.Streams_ReadServer) error {
				for _, a := range c.answers {
					if err := out.Send(a); err != nil {
						return err
					}
				}
				out.SetTrailer(c.trailer)
				return c.end
			}
			s := open(t, options(addr))
			events := 0
			var failed error
			for _, err := range s.ReadStream(t.Context(), "s", 0) {
				if err == nil {
					events++
				}
				failed = err
			}
			switch {
			case c.says == "" && (failed != nil || events != c.events):
				t.Errorf("got %d events and error %v, want %d", events, failed, c.events)
			case c.says != "" && (failed == nil || !strings.Contains(failed.Error(), c.says) || events > 0):
				t.Errorf("got %d events and error %v, want none and one about %q", events, failed, c.says)
			}
			if c.says == "not found" != errors.Is(failed, eventstore.ErrStreamNotFound) {
				t.Errorf("got error %v, is it ErrStreamNotFound?", failed)
			}
		})
	}
}

func TestAppendWithoutPositionReadsEvents(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		change func(*wireEvent)
		done   bool
	}{
		"same event": {func(*wireEvent) {}, true},
		"other id": {
			func(e *wireEvent) { e.Id.Value = &shared.UUID_String_{String_: "00000000-0000-0000-0000-000000000001"} }, false,
		},
		"other data":       {func(e *wireEvent) { e.Data = []byte(`{"x":1}`) }, false},
		"other metadata":   {func(e *wireEvent) { e.CustomMetadata = nil }, false},
		"other type":       {func(e *wireEvent) { e.Metadata["type"] = "Other" }, false},
		"truncated stream": {func(e *wireEvent) { e.StreamRevision = 4 }, false},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, addr := newScripted(t)
			server.append = func(in streams.Streams_AppendServer) error {
				return in.SendAndClose(appended(func(s *streams.AppendResp_Success) { s.PositionOption = nil }))
			}
			e := happened(1)
			server.read = func(_ *streams.ReadReq_Options, out streams.Streams_ReadServer) error {
				return out.Send(event("s", 0, 11, func(w *wireEvent) {
					w.Id.Value = &shared.UUID_String_{String_: uuid.UUID(e.ID).String()}
					w.Metadata["type"], w.Data, w.CustomMetadata = e.Type, e.Data, e.Metadata
					c.change(w)
				}))
			}
			got, err := open(t, options(addr)).Append(t.Context(), "s", eventstore.NoStream(), e)
			if c.done && (err != nil || got != (eventstore.Appended{Revision: 0, Position: 11})) {
				t.Errorf("got %+v, %v, want revision 0 at position 11", got, err)
			}
			if !c.done && (err == nil || eventstore.Definite(err)) {
				t.Errorf("got %+v, %v, want an unknown outcome", got, err)
			}
		})
	}
}

// If an append is repeated whose events are no longer readable, EventStoreDB answers without a position.
func TestRepeatedAppendDetectsTruncatedStream(t *testing.T) {
	t.Parallel()
	missing := &streams.ReadResp{Content: &streams.ReadResp_StreamNotFound_{StreamNotFound: &streams.ReadResp_StreamNotFound{}}}
	for name, shown := range map[string][]*streams.ReadResp{
		"deleted": {missing}, "all truncated": nil, "truncated": {event("s", 4, 11)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, addr := newScripted(t)
			server.append = func(in streams.Streams_AppendServer) error {
				return in.SendAndClose(appended(func(s *streams.AppendResp_Success) {
					s.PositionOption = &streams.AppendResp_Success_NoPosition{}
				}))
			}
			server.read = func(_ *streams.ReadReq_Options, out streams.Streams_ReadServer) error {
				for _, m := range shown {
					if err := out.Send(m); err != nil {
						return err
					}
				}
				return nil
			}
			var corrupt *eventstore.CorruptError
			if _, err := open(t, options(addr)).Append(t.Context(), "s", eventstore.NoStream(),
				happened(1)); !errors.As(err, &corrupt) || corrupt.Stream != "s" {
				t.Errorf("got error %v, want that stream s was deleted or truncated", err)
			}
		})
	}
}

func TestSubscriptionInterpretsAnswers(t *testing.T) {
	t.Parallel()
	checkpoint := func(p uint64) *streams.ReadResp {
		return &streams.ReadResp{
			Content: &streams.ReadResp_Checkpoint_{Checkpoint: &streams.ReadResp_Checkpoint{CommitPosition: p, PreparePosition: p}},
		}
	}
	caughtUp := &streams.ReadResp{Content: &streams.ReadResp_CaughtUp_{CaughtUp: &streams.ReadResp_CaughtUp{}}}
	fellBehind := &streams.ReadResp{Content: &streams.ReadResp_FellBehind_{FellBehind: &streams.ReadResp_FellBehind{}}}
	tests := map[string]struct {
		answers []*streams.ReadResp
		want    []string
		says    string
	}{
		"valid": {
			answers: []*streams.ReadResp{
				event("s", 0, 5), checkpoint(8), caughtUp, fellBehind, event("s", 1, 9), caughtUp, event("s", 2, 12),
			},
			want: []string{"event 5", "checkpoint 8", "caught up 8", "event 9", "event 12"},
		},
		"old checkpoint": {
			answers: []*streams.ReadResp{event("s", 0, 5), checkpoint(3), checkpoint(5), event("s", 1, 9)},
			want:    []string{"event 5", "event 9"},
		},
		"system events": {
			answers: []*streams.ReadResp{event("$x", 0, 5), event("writ-ledger", 0, 6), event("s", 1, 9)},
			want:    []string{"event 9"},
		},
		"checkpoint without position": {
			answers: []*streams.ReadResp{checkpoint(0), checkpoint(1<<64 - 1), event("s", 0, 5), checkpoint(1<<64 - 1), event("s", 1, 9)},
			want:    []string{"event 5", "event 9"},
		},
		"duplicate position": {
			answers: []*streams.ReadResp{event("s", 0, 5), event("s", 1, 5)}, want: []string{"event 5"}, says: "position 5 after 5",
		},
		"decreasing position": {
			answers: []*streams.ReadResp{event("s", 0, 5), event("s", 1, 4)}, want: []string{"event 5"}, says: "position 4 after 5",
		},
		"invalid checkpoint": {answers: []*streams.ReadResp{checkpoint(1 << 63)}, says: "invalid answer"},
		"empty event":        {answers: []*streams.ReadResp{{Content: &streams.ReadResp_Event{}}}, says: "invalid answer"},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, addr := newScripted(t)
			server.read = func(_ *streams.ReadReq_Options, out streams.Streams_ReadServer) error {
				for _, a := range c.answers {
					if err := out.Send(a); err != nil {
						return err
					}
				}
				<-out.Context().Done()
				return nil
			}
			s := open(t, options(addr))
			var got []string
			for n, err := range s.Subscribe(t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
				if err != nil {
					if c.says == "" || !strings.Contains(err.Error(), c.says) {
						t.Errorf("got error %v, want one about %q", err, c.says)
					}
					break
				}
				got = append(got, show(n))
				if c.says == "" && len(got) == len(c.want) {
					break
				}
			}
			if strings.Join(got, ", ") != strings.Join(c.want, ", ") {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func show(n eventstore.Notice) string {
	p, _ := n.At.Position()
	kind := map[eventstore.NoticeKind]string{
		eventstore.NewEvent: "event ", eventstore.CaughtUp: "caught up ", eventstore.Checkpoint: "checkpoint ",
	}[n.Kind]
	return kind + strconv.FormatUint(uint64(p), 10)
}

func TestStalledSubscriptionIsRetried(t *testing.T) {
	t.Parallel()
	server, addr := newScripted(t)
	var calls atomic.Int32
	server.read = func(_ *streams.ReadReq_Options, out streams.Streams_ReadServer) error {
		if calls.Add(1) == 1 {
			<-out.Context().Done()
			return nil
		}
		return out.Send(event("s", 0, 5))
	}
	o := options(addr)
	o.CallTimeout = 3 * time.Second // a busy machine needs that to open the store
	for n, err := range open(t, o).Subscribe(t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil || n.Event.Position != 5 {
			t.Errorf("got %v, %v, want the event", n, err)
		}
		break
	}
}

func TestOpenRejects(t *testing.T) {
	t.Parallel()
	data := func(d string) func(*scripted) {
		return func(s *scripted) { s.record.GetEvent().Event.Data = []byte(d) }
	}
	tests := map[string]struct {
		change func(*scripted)
		says   string
	}{
		"old server":            {func(s *scripted) { s.version = "22.10.3" }, "at least 23.10"},
		"very old server":       {func(s *scripted) { s.version = "" }, "older than"},
		"invalid version":       {func(s *scripted) { s.version = "new" }, "version"},
		"no ledger":             {func(s *scripted) { s.record.Content = &streams.ReadResp_StreamNotFound_{} }, "holds no ledger"},
		"truncated ledger":      {func(s *scripted) { s.record.GetEvent().Event.StreamRevision = 1 }, "corrupt"},
		"other first event":     {func(s *scripted) { s.record.GetEvent().Event.Metadata["type"] = "X" }, "LedgerCreated"},
		"record is not JSON":    {data(`{`), "corrupt"},
		"record without ledger": {data(`{"format":1,"oldest_writer":1,"store":"0123456789abcdef"}`), "corrupt"},
		"record without store":  {data(`{"format":1,"oldest_writer":1,"ledger":"3f9c2ab41d6e4a70"}`), "corrupt"},
		"newer format": {
			data(`{"format":99,"oldest_writer":99,"ledger":"3f9c2ab41d6e4a70","store":"0123456789abcdef"}`), "upgrade writ",
		},
		"invalid id":          {data(`{"format":1,"oldest_writer":1,"ledger":"3F9C2AB41D6E4A70","store":"0123456789abcdef"}`), "corrupt"},
		"record without time": {func(s *scripted) { s.record.GetEvent().Event.Metadata["created"] = "" }, "created"},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, addr := newScripted(t)
			c.change(server)
			s, err := esdb.Open(t.Context(), options(addr))
			if err == nil {
				s.Close()
			}
			if err == nil || !strings.Contains(err.Error(), c.says) {
				t.Errorf("got error %v, want one about %q", err, c.says)
			}
		})
	}
}

func registerFeatures(server *grpc.Server, s *scripted) {
	serverfeatures.RegisterServerFeaturesServer(server, s)
}

// If there is no event at a position, EventStoreDB confirms a subscription before it rejects it, and fails
// reads with UNKNOWN.
func TestReadFromInvalidPosition(t *testing.T) {
	t.Parallel()
	server, addr := newScripted(t)
	confirmed := &streams.ReadResp{
		Content: &streams.ReadResp_Confirmation{Confirmation: &streams.ReadResp_SubscriptionConfirmation{SubscriptionId: "x"}},
	}
	server.read = func(o *streams.ReadReq_Options, out streams.Streams_ReadServer) error {
		if o.GetReadDirection() == streams.ReadReq_Options_Backwards {
			return out.Send(event("s", 9, 900))
		}
		if o.GetSubscription() == nil {
			return status.Error(codes.Unknown, "Unexpected ReadAllResult: InvalidPosition")
		}
		if err := out.Send(confirmed); err != nil {
			return err
		}
		return status.Error(codes.InvalidArgument, "Trying to read from an invalid position.")
	}
	s := open(t, options(addr))
	var corrupt *eventstore.CorruptError
	if err := last(s.Subscribe(t.Context(), eventstore.After(77), eventstore.Filter{})); !errors.As(err, &corrupt) {
		t.Errorf("subscribe: got error %v, want that the position is invalid", err)
	}
	if err := last(s.ReadAll(t.Context(), eventstore.After(77), eventstore.Filter{})); !errors.As(err, &corrupt) {
		t.Errorf("read all: got error %v, want that the position is invalid", err)
	}
	if e, err := s.EventFrom(t.Context(), 77); !errors.Is(err, eventstore.ErrNoEvent) {
		t.Errorf("the event at 77: got %v, %v, want ErrNoEvent", e, err)
	}
}
