package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/adapters/httpapi/client/internal/sse"
	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/catalog"
)

// maxSilence is how long the service may send nothing: three heartbeats.
const maxSilence = 45 * time.Second

// An EventQuery selects events. The zero value selects the whole ledger.
type EventQuery struct {
	After   string   // the Cursor of the last event that the caller has handled, or "now"
	Types   []string // such as OpSucceeded
	Streams []string // prefixes of stream names, such as op-
}

// An Event is an event of the ledger, or the mark that the subscriber has caught up.
type Event struct {
	record.LedgerEvent

	// Value points to the decoded data, such as an *op.Started. It is nil if the data is withheld, or unknown to this version.
	Value any
	// JSON is the whole event as the service sent it.
	JSON string
	// CaughtUp means that all earlier events have been delivered. Such a mark has only a Cursor, and comes once for each connection.
	CaughtUp bool
}

// Events yields the recorded events in order, and then each new one, until the caller leaves the loop or ctx ends. After a lost
// connection, it resumes without gaps or duplicates. An error ends the sequence.
func (c *Client) Events(ctx context.Context, q EventQuery) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		s := subscription{client: c, path: q.path(), retry: backoff{onRetry: c.OnRetry}, yield: yield}
		for {
			err := s.follow(ctx)
			if errors.Is(err, errLoopEnded) {
				return
			}
			if err := s.retry.wait(ctx, err); err != nil {
				yield(Event{}, err)
				return
			}
		}
	}
}

func (q EventQuery) path() string {
	query := url.Values{"from": {cmp.Or(q.After, "start")}}
	if len(q.Types) > 0 {
		query.Set("types", strings.Join(q.Types, ","))
	}
	if len(q.Streams) > 0 {
		query.Set("streams", strings.Join(q.Streams, ","))
	}
	return "/v1/events?" + query.Encode()
}

var errLoopEnded = errors.New("the caller has left the loop")

// A subscription is one loop over Events, across its connections.
type subscription struct {
	client *Client
	path   string
	cursor string // overrides the start in path
	retry  backoff
	yield  func(Event, error) bool
}

// follow delivers the events of one connection, and returns why that has ended.
func (s *subscription) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// Silence is the only sign of a dead connection.
	silence := time.AfterFunc(maxSilence, func() { cancel(fmt.Errorf("no data for %s", maxSilence)) })
	defer silence.Stop()
	header := http.Header{"Accept": {"text/event-stream"}}
	if s.cursor != "" {
		header.Set("Last-Event-ID", s.cursor)
	}
	body, err := s.client.send(ctx, http.MethodGet, s.path, header, nil)
	if err != nil {
		return err
	}
	defer body.Close()
	s.retry.answered = true
	return sse.ReadMessages(body, func(m sse.Message) error {
		silence.Stop() // the caller may be slow
		defer silence.Reset(maxSilence)
		return s.deliver(m)
	})
}

func (s *subscription) deliver(m sse.Message) error {
	var e Event
	switch {
	case m.Name == "end":
		problem := new(route.Problem)
		if err := json.Unmarshal([]byte(m.Data), problem); err != nil {
			return fmt.Errorf("read why the service has ended the stream: %w", err)
		}
		return problem
	case m.Name == "caught-up":
		e.CaughtUp, e.Cursor = true, cmp.Or(m.ID, s.cursor)
	case m.Name == "" && m.Data != "":
		if err := e.decode(m.Data); err != nil {
			return fmt.Errorf("read an event of the service: %w", err)
		}
	}

	if m.ID != "" && m.ID != s.cursor { // heartbeats advance the cursor too
		s.cursor = m.ID
		s.retry.reset()
	}

	if (e.CaughtUp || e.JSON != "") && !s.yield(e, nil) {
		return errLoopEnded
	}
	return nil
}

// decode ignores unknown members and types, because the service may be newer.
func (e *Event) decode(line string) error {
	e.JSON = line
	if err := json.Unmarshal([]byte(line), &e.LedgerEvent); err != nil {
		return err
	}
	if row, known := catalog.Lookup(e.Type); known {
		if value := row.New(); json.Unmarshal(e.Data, value) == nil {
			e.Value = value
		}
	}
	return nil
}
