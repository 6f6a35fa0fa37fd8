package esdb

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math"
	"slices"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A Store is a ledger in an EventStoreDB. It implements [eventstore.Store].
type Store struct {
	client            *client  // for short calls
	subscriptionConns connPool // for subscriptions and ReadAll
	target            *target
	id                identity
	log               *slog.Logger
}

// Open connects to a database, and checks that this program can write to its ledger. It makes a single
// attempt, so that operators see a wrong address or password at once. An open store survives outages.
func Open(ctx context.Context, o Options) (*Store, error) {
	t, err := parse(o)
	if err != nil {
		return nil, err
	}

	s := &Store{client: newClient(t, o.Logger), target: t}
	s.log = s.client.log
	c := s.client
	s.subscriptionConns.dial = func() *client {
		n := newClient(t, o.Logger)
		n.accept = c.accept
		return n
	}

	c.accept = func(ctx context.Context, l *nodeConn) error {
		if err := c.checkVersion(requireLeader(ctx), l); err != nil {
			return err
		}
		id, err := c.readIdentity(ctx, l)
		switch {
		case err != nil:
			return err
		case s.id == identity{}:
			s.id = id // first connection; Open has not returned yet
		case s.id != id:
			return fmt.Errorf(
				"the node holds ledger %s in store %s, want ledger %s in store %s",
				id.Ledger, id.Store, s.id.Ledger, s.id.Store,
			)
		}

		if id.Copy && !o.Unfinished {
			return c.checkFinished(ctx, l)
		}
		return nil
	}

	if _, err := c.acquire(ctx); err != nil {
		c.close()
		return nil, fmt.Errorf("open the ledger at %s: %w", t, err)
	}
	return s, nil
}

// Close aborts all calls. The outcome of running appends is then unknown.
func (s *Store) Close() error {
	s.client.close()
	s.subscriptionConns.close()
	return nil
}

// LedgerID implements [eventstore.Store].
func (s *Store) LedgerID() eventstore.LedgerID { return eventstore.LedgerID(s.id.Ledger) }

// Name identifies the database in cursors. Every database has its own, because positions are not valid in
// another one, even in a copy.
func (s *Store) Name() string { return "esdb-" + s.id.Store }

// Health checks that the leader answers and holds this ledger.
func (s *Store) Health(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, s.client.target.callTimeout, errTimeout)
	defer cancel()
	l, err := s.client.acquire(ctx)
	if err != nil {
		return fmt.Errorf("eventstoredb: %w", err)
	}
	id, err := s.client.readIdentity(ctx, l)
	if err == nil && id != s.id {
		err = fmt.Errorf("the node holds ledger %s in store %s, want ledger %s in store %s", id.Ledger, id.Store, s.id.Ledger, s.id.Store)
	}
	if err != nil {
		return fmt.Errorf("eventstoredb: %w", err)
	}
	return nil
}

// Append implements [eventstore.Appender]. It never retries.
func (s *Store) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	if err := checkAppend(stream, expected, events); err != nil {
		return eventstore.Appended{}, err
	}
	if err := ctx.Err(); err != nil {
		return eventstore.Appended{}, fmt.Errorf("append %s at %s: %w", stream, expected, err)
	}
	return s.client.append(ctx, stream, expected, events)
}

// checkAppend rejects invalid appends. In the protocol, revisions above maxNumber mean 'no stream', 'any'
// and 'exists', so they must never be sent.
func checkAppend(stream eventstore.StreamID, expected eventstore.Expected, events []eventstore.Proposed) error {
	if err := eventstore.CheckAppend(stream, expected, events); err != nil {
		return err
	}
	if stream == LedgerStream {
		return &eventstore.InvalidError{Stream: stream, Why: "the stream is reserved"}
	}
	if r, ok := expected.Revision(); ok && r > maxNumber-eventstore.MaxAppendEvents {
		return &eventstore.InvalidError{Stream: stream, Why: fmt.Sprintf("revision %d is too large", r)}
	}
	return nil
}

// maxNumber is the largest revision and position of the protocol.
const maxNumber = math.MaxInt64

// ReadStream implements [eventstore.Reader]. It resumes if a connection ends.
func (s *Store) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		fail := func(err error) { yield(eventstore.Recorded{}, fmt.Errorf("read %s: %w", stream, err)) }
		for at := from; ; {
			p, err := s.page(ctx, stream, at, pageEvents)
			if err != nil {
				fail(err)
				return
			}

			for _, e := range p.events {
				if err := ctx.Err(); err != nil {
					fail(err)
					return
				}
				if !yield(e, nil) {
					return
				}
				at = e.Revision + 1
			}
			if p.last {
				return
			}
		}
	}
}

// page reads at most n events of a stream.
func (s *Store) page(ctx context.Context, stream eventstore.StreamID, from eventstore.Revision, n int) (p page, err error) {
	if systemStream(stream) {
		return page{}, eventstore.ErrStreamNotFound
	}
	err = s.repeat(ctx, func(ctx context.Context, l *nodeConn) error {
		p, err = s.client.pageOver(ctx, l, stream, from, n)
		return err
	})
	return p, err
}

// Head implements [eventstore.Reader].
func (s *Store) Head(ctx context.Context, stream eventstore.StreamID) (e eventstore.Recorded, err error) {
	if systemStream(stream) {
		err = eventstore.ErrStreamNotFound
	} else {
		err = s.repeat(ctx, func(ctx context.Context, l *nodeConn) error {
			e, err = s.client.headOver(ctx, l, stream)
			return err
		})
	}
	if err != nil {
		return eventstore.Recorded{}, fmt.Errorf("read the head of %s: %w", stream, err)
	}
	return e, nil
}

// EventFrom implements [eventstore.Reader].
func (s *Store) EventFrom(ctx context.Context, p eventstore.Position) (e eventstore.Recorded, err error) {
	if p > maxNumber {
		err = eventstore.ErrNoEvent
	} else {
		err = s.repeat(ctx, func(ctx context.Context, l *nodeConn) error {
			e, err = s.client.eventFrom(ctx, l, p)
			return err
		})
	}
	if err != nil {
		return eventstore.Recorded{}, fmt.Errorf("read the event at position %d: %w", p, err)
	}
	return e, nil
}

// Newest implements [eventstore.Reader].
func (s *Store) Newest(ctx context.Context) (p eventstore.Position, err error) {
	var end eventstore.Cursor
	err = s.repeat(ctx, func(ctx context.Context, l *nodeConn) error {
		end, err = s.client.endOver(ctx, l)
		return err
	})
	p, _ = end.Position()
	return p, err
}

// repeat retries a read until it succeeds or the call timeout ends.
func (s *Store) repeat(ctx context.Context, do func(context.Context, *nodeConn) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := s.client.call(ctx)
	defer cancel()

	for failures := 1; ; failures++ {
		if eventstore.FailsFast(ctx) {
			if err := s.client.outage(); err != nil { //nolint:contextcheck // its attempt outlives this caller
				return err
			}
		}

		l, err := s.client.acquire(ctx)
		if err == nil {
			err = do(ctx, l)
		}
		if err == nil || permanent(err) {
			return err
		}

		if s.client.wait(ctx, backoffAfter(failures)) != nil {
			if e := contextError(ctx); e != nil && !errors.Is(e, errTimeout) {
				return e
			}
			return err // more useful than the timeout
		}
	}
}

// systemStream reports whether a stream is hidden from callers.
func systemStream(stream eventstore.StreamID) bool {
	return stream == "" || stream[0] == '$' || stream == LedgerStream
}

// passes reports whether a reader receives the events of a stream.
func passes(f eventstore.Filter, stream eventstore.StreamID) bool {
	return !systemStream(stream) && f.Passes(stream)
}

// everything reports whether a filter passes all streams.
func everything(f eventstore.Filter) bool {
	return len(f.StreamPrefixes) == 0 || slices.Contains(f.StreamPrefixes, "")
}
