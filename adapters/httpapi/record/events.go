package record

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/eventstore"
)

const (
	eventsPath      = "/v1/events"
	eventStreamType = "text/event-stream"

	fromStart = "start"
	fromNow   = "now"
)

// A LedgerEvent is one event in the stream.
type LedgerEvent struct {
	Cursor     string          `json:"cursor" doc:"The position right after this event. It is also the id of the server-sent event. Use it to resume."`
	Stream     string          `json:"stream" example:"gate-pve1"`
	Revision   uint64          `json:"revision" doc:"The event's position in its stream, from 0."`
	Type       string          `json:"type" example:"OpStarted"`
	ID         string          `json:"id"`
	RecordedAt time.Time       `json:"recorded_at" doc:"When the event was stored, by the store's clock. It is informational; don't base decisions on it."`
	Data       json.RawMessage `json:"data,omitempty" doc:"The event, byte for byte as recorded, unless withheld says otherwise."`
	Document   json.RawMessage `json:"document,omitempty" doc:"The signed document of an OpStarted, byte for byte, even while the envelope is withheld. Its SHA-256 is data.payload_sha256. Omitted for an op that needs no signature."`
	Metadata   json.RawMessage `json:"metadata,omitempty" doc:"The metadata, byte for byte as recorded. It holds the hash that chains the event to the previous ones."`
	Withheld   string          `json:"withheld,omitempty" enum:"envelope,signature,why,data" doc:"The member that data lacks. envelope or signature: the writ could still be submitted. why: the answer of a notice's recipient may contain a secret. The value data means that all data is missing, because this version can't read the event."`
}

// A Place is the data of the server-sent event caught-up.
type Place struct {
	Cursor string `json:"cursor" doc:"All events up to this cursor were sent."`
}

type eventsInput struct {
	route.Query

	From        string   `query:"from" maxLength:"160" default:"start" doc:"Where to begin: after a cursor, at the first event (start), or near the newest event (now). With now, no event that is recorded after the request is missed."`
	LastEventID string   `header:"Last-Event-ID" maxLength:"160" doc:"The cursor after which to resume, as sent by a browser's EventSource when it reconnects. It overrides from."`
	Types       []string `query:"types" nullable:"false" maxItems:"32" doc:"Only events of these types, separated by commas."`
	Streams     []string `query:"streams" nullable:"false" maxItems:"32" doc:"Only events of streams whose names begin with one of these, separated by commas, such as op-,gate-. Names of projections and indexes, such as $ce-op, are rejected."`
}

func (a *api) registerEvents() {
	o := a.Get(huma.Operation{
		OperationID: "follow-events", Path: eventsPath, Summary: "Follow the ledger",
		Description: "Server-sent events: those after a cursor, then each new one as soon as it is durable, " +
			"in order, without gaps or duplicates. " +
			"The event caught-up (data: a cursor) comes once, after all earlier events. " +
			"If there is nothing else to send, a comment and an id come every 15 s, " +
			"as the cursor advances even if the filters reject all events. " +
			"The event end (data: a problem) says why the service ends the stream. Clients that read nothing for 10 s are disconnected. " +
			"Reconnect with the last id received.",
	}, LedgerEvent{}, "", map[int]string{
		412: "The cursor belongs to another ledger or store, points past the end of this ledger, or was lost in a restore.",
		429: "The caller exceeded its rate limit, or has too many open streams.",
		503: "The service is stopping, there are too many subscribers, or the ledger is unavailable.",
	}, route.ScopeRead)
	o.Responses["200"] = &huma.Response{
		Description: "The events, until either side disconnects. " +
			"Each is an unnamed server-sent event with this object as data and its cursor as id.",
		Content: map[string]*huma.MediaType{
			eventStreamType: {Schema: a.API.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[LedgerEvent](), true, "")},
		},
	}
	huma.Register(a.API, o, a.events)
}

// A subscription holds one subscriber's cursor and filters.
type subscription struct {
	caller string
	after  eventstore.Cursor
	filter eventstore.Filter
	types  []string // none: all
}

func (s *subscription) passes(typ string) bool {
	return len(s.types) == 0 || slices.Contains(s.types, typ)
}

func (a *api) events(ctx context.Context, in *eventsInput) (*huma.StreamResponse, error) {
	s := subscription{caller: route.CallerFrom(ctx).Name, types: in.Types}
	for i, t := range in.Types {
		if _, ok := catalog.Lookup(t); !ok {
			return nil, route.InvalidField(fmt.Sprintf("query.types[%d]", i),
				fmt.Errorf("%q is not an event type; the types are %s", route.Clip(t), strings.Join(catalog.Types(), ", ")))
		}
	}
	for i, prefix := range in.Streams {
		prefix = strings.TrimSuffix(prefix, "…") // as writ prints a name with a nonce
		if err := checkPrefix(prefix); err != nil {
			return nil, route.InvalidField(fmt.Sprintf("query.streams[%d]", i), err)
		}
		s.filter.StreamPrefixes = append(s.filter.StreamPrefixes, prefix)
	}
	var p *route.Problem
	if s.after, p = a.beginning(ctx, in); p != nil {
		return nil, p
	}
	return &huma.StreamResponse{Body: func(c huma.Context) {
		r, w := humago.Unwrap(c)
		a.serveEvents(w, r, s)
	}}, nil
}

// beginning returns the cursor at which a stream starts.
func (a *api) beginning(ctx context.Context, in *eventsInput) (eventstore.Cursor, *route.Problem) {
	switch {
	case in.LastEventID != "":
		return a.ReadCursor(ctx, "header.Last-Event-ID", in.LastEventID)
	case in.From == fromStart || in.From == "":
		return eventstore.Cursor{}, nil
	case in.From == fromNow:
		return a.end(ctx)
	}
	return a.ReadCursor(ctx, "query.from", in.From)
}

// end returns the cursor after the ledger's newest event.
func (a *api) end(ctx context.Context) (eventstore.Cursor, *route.Problem) {
	newest, err := a.Ledger.Newest(ctx)
	switch {
	case err != nil:
		return eventstore.Cursor{}, a.Fault(ctx, "find the end of the ledger", err)
	case newest == 0:
		return eventstore.Cursor{}, nil
	}
	return eventstore.After(newest), nil
}

// serveEvents streams events to one subscriber until either side disconnects.
func (a *api) serveEvents(w http.ResponseWriter, r *http.Request, s subscription) {
	leave, p := a.subscribers.join(s.caller, a.Callers.Identified())
	if p == nil && a.Stopping.Err() != nil {
		leave(leftStopping)
		p = route.NewProblem(
			http.StatusServiceUnavailable, route.Stopping,
			"the service is stopping; connect to another instance, or retry after it has restarted",
		)
	}
	if p != nil {
		route.SendProblem(w, p, a.Log)
		return
	}

	// Streams have their own limit. Otherwise a few of them would block submissions.
	route.RecordStreaming(w)
	h := w.Header()
	h.Set("Content-Type", eventStreamType)
	h.Set("X-Accel-Buffering", "no") // otherwise a proxy may buffer events
	if r.Method == http.MethodHead {
		w.WriteHeader(http.StatusOK)
		leave(leftGone)
		return
	}

	f := &feed{api: a, w: w, rc: http.NewResponseController(w), r: r, subscription: s, at: s.after, told: s.after}
	why := f.run(r.Context())
	leave(why)
	a.Log.Info("subscriber disconnected", "caller", s.caller, "why", string(why), "events", f.sent, "cursor", a.CursorText(f.at))
}
