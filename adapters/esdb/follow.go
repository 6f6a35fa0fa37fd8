package esdb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"time"
	"unicode/utf8"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"

	"github.com/writ-pve/writ/domain/eventstore"
)

// checkpointEvery is the number of filtered events between two checkpoints.
const checkpointEvery = 256

// userStreams matches all streams except system streams.
const userStreams = `^[^\$]`

// ReadAll implements [eventstore.Reader]. The call itself already reads the end of the ledger, so it can
// take as long as any read. The events come from a subscription that stops at that end: unlike a read, a
// subscription reports progress even if no event passes the filter.
func (s *Store) ReadAll(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	var end eventstore.Cursor
	failed := s.repeat(ctx, func(ctx context.Context, l *nodeConn) (err error) {
		end, err = s.client.endOver(ctx, l)
		return err
	})
	return func(yield func(eventstore.Recorded, error) bool) {
		err := failed
		if err == nil {
			f := &follower{
				store: s, filter: filter, at: after, until: end, finite: true,
				tell: func(n eventstore.Notice) bool { return n.Kind != eventstore.NewEvent || yield(n.Event, nil) },
			}
			err = f.run(ctx)
		}
		if err != nil {
			yield(eventstore.Recorded{}, fmt.Errorf("read the ledger: %w", err))
		}
	}
}

// Subscribe implements [eventstore.Subscriber]. It resumes after outages. Unless its context ends, it
// only fails if the first attempt is rejected permanently, the store is closed, or the database now holds
// another ledger or an older copy.
func (s *Store) Subscribe(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Notice, error] {
	return func(yield func(eventstore.Notice, error) bool) {
		f := &follower{store: s, filter: filter, at: after, tell: func(n eventstore.Notice) bool { return yield(n, nil) }}
		if err := f.run(ctx); err != nil {
			yield(eventstore.Notice{}, fmt.Errorf("follow the ledger: %w", err))
		}
	}
}

// A follower delivers the ledger from a cursor on to one reader, over several calls if necessary.
type follower struct {
	store  *Store
	filter eventstore.Filter
	tell   func(eventstore.Notice) bool // returns false when the reader stops

	finite bool
	until  eventstore.Cursor // where to stop if finite

	at       eventstore.Cursor   // everything up to here was delivered
	last     eventstore.Recorded // the last delivered event, without its content
	caughtUp bool                // CaughtUp was delivered
	worked   bool                // a call was confirmed
	moved    bool                // the current call has moved at
	since    time.Time           // when the current call was confirmed; zero: not yet
}

// errEnough ends a subscription when the reader has stopped, or the end was reached.
var errEnough = errors.New("enough")

// run returns nil when the reader has stopped, or the end was reached.
func (f *follower) run(ctx context.Context) error {
	if err := f.check(); err != nil {
		return err
	}

	failingSince := time.Time{}
	for failures := 0; ; {
		if err := ctx.Err(); err != nil {
			return err
		}
		if f.finite && !before(f.at, f.until) {
			return nil
		}

		f.moved, f.since = false, time.Time{}
		err := f.subscribeOnce(ctx)
		switch {
		case errors.Is(err, errEnough):
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case f.permanent(err):
			return err
		}

		lasted := !f.since.IsZero() && time.Since(f.since) > 2*maxBackoff
		if failures == 0 || f.moved || lasted {
			failures, failingSince = 0, time.Now()
		}
		if f.finite && time.Since(failingSince) > f.store.client.target.callTimeout {
			return err
		}

		failures++
		if failures == 1 {
			f.store.log.WarnContext(ctx, "eventstoredb: subscription interrupted, resuming", "err", err)
		}
		if err := f.store.client.wait(ctx, backoffAfter(failures)); err != nil {
			return err
		}
	}
}

// check rejects cursors and filters that the protocol can't express.
func (f *follower) check() error {
	if p, ok := f.at.Position(); ok && p > maxNumber {
		return fmt.Errorf("no event has position %d", p)
	}
	for _, p := range f.filter.StreamPrefixes {
		if !utf8.ValidString(p) {
			return fmt.Errorf("prefix %.60q is not UTF-8", p)
		}
	}
	return nil
}

// permanent reports whether the follower must stop. If the first call is unauthorized, it stops at once.
// After an outage it retries, because the server may not have loaded its accounts yet.
func (f *follower) permanent(err error) bool {
	var corrupt *eventstore.CorruptError
	var odd *replyError
	var call *callError
	switch {
	case errors.As(err, &corrupt), errors.As(err, &odd), errors.Is(err, eventstore.ErrClosed):
		return true
	case errors.As(err, &call):
		return !f.worked && permanent(err)
	}
	return false
}

// subscribeOnce makes one call, and delivers its events until the call ends.
func (f *follower) subscribeOnce(ctx context.Context) error {
	if err := f.checkLastEvent(ctx); err != nil {
		return err
	}

	c, leave, err := f.store.subscriptionConns.acquire()
	if err != nil {
		return err
	}
	defer leave()

	limited, done := c.call(ctx)
	l, err := c.acquire(limited)
	done()
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancelCause(requireLeader(ctx))
	defer cancel(nil) // frees the call
	// While the subscription catches up, the server sends messages all the time, so a timeout detects a
	// hung server. Afterwards silence is normal, and keepalive detects dead connections.
	silence := time.AfterFunc(c.target.callTimeout, func() { cancel(errTimeout) })
	defer silence.Stop()

	began := l.now()
	call, err := l.streams.Read(ctx, &streams.ReadReq{Options: f.options()})
	if err != nil {
		return c.failed(ctx, l, began, err, nil)
	}

	for live := false; ; {
		if !live {
			silence.Reset(c.target.callTimeout)
		}
		reply, err := call.Recv()
		silence.Stop() // don't count the reader's time
		if errors.Is(err, io.EOF) {
			return &callError{why: "the server ended the subscription"}
		}
		if err != nil {
			return f.refused(c.failed(ctx, l, began, err, call.Trailer()))
		}

		l.sawMessage()
		if _, ok := reply.GetContent().(*streams.ReadResp_CaughtUp_); ok {
			live = true
		}
		if err := f.take(ctx, reply); err != nil {
			return err
		}
	}
}

// refused explains the rejection of a subscription that was already confirmed: there is no event at its
// start position. Positions always come from events, so this is not the database that returned the event.
func (f *follower) refused(err error) error {
	p, ok := f.at.Position()
	failedAtStart := !f.since.IsZero() && !f.moved
	if !ok || !failedAtStart || !noSuchPosition(err) {
		return err
	}
	return &eventstore.CorruptError{
		Why: fmt.Sprintf(
			"there is no event at position %d, where the subscription continues: "+
				"the database is an older copy, or another one",
			p,
		),
	}
}

// checkLastEvent checks, before a subscription resumes, that the last delivered event still exists. If
// not, the database was restored to an earlier state, and the events after that position don't continue
// the history that was delivered.
func (f *follower) checkLastEvent(ctx context.Context) error {
	if f.last.ID == (eventstore.EventID{}) {
		return nil
	}

	gone := &eventstore.CorruptError{
		Stream: f.last.Stream,
		Why: fmt.Sprintf(
			"revision %d at position %d was read before and is now missing: the database is an older copy",
			f.last.Revision, f.last.Position,
		),
	}

	var corrupt *eventstore.CorruptError
	p, err := f.store.page(ctx, f.last.Stream, f.last.Revision, 1)
	switch {
	case errors.Is(err, eventstore.ErrStreamNotFound):
		return gone
	case errors.As(err, &corrupt):
		// A damaged stream must not stop the others.
		f.store.log.WarnContext(ctx, "eventstoredb: can't check the last event that was read", "err", err)
		return nil
	case err != nil:
		return err
	case len(p.events) == 0 || p.events[0].ID != f.last.ID || p.events[0].Position != f.last.Position:
		return gone
	}
	return nil
}

// options requests all events after the cursor that pass the filter.
func (f *follower) options() *streams.ReadReq_Options {
	o := readOptions()
	o.ReadDirection = streams.ReadReq_Options_Forwards
	o.CountOption = &streams.ReadReq_Options_Subscription{Subscription: &streams.ReadReq_Options_SubscriptionOptions{}}
	o.StreamOption = &streams.ReadReq_Options_All{All: allFrom(f.at)}
	names := &streams.ReadReq_Options_FilterOptions_Expression{Prefix: f.filter.StreamPrefixes}
	if everything(f.filter) {
		names = &streams.ReadReq_Options_FilterOptions_Expression{Regex: userStreams}
	}
	o.FilterOption = &streams.ReadReq_Options_Filter{Filter: &streams.ReadReq_Options_FilterOptions{
		Filter:                       &streams.ReadReq_Options_FilterOptions_StreamIdentifier{StreamIdentifier: names},
		Window:                       &streams.ReadReq_Options_FilterOptions_Max{Max: checkpointEvery},
		CheckpointIntervalMultiplier: 1,
	}}
	return o
}

// take processes a message from the server.
func (f *follower) take(ctx context.Context, reply *streams.ReadResp) error {
	switch r := reply.GetContent().(type) {
	case *streams.ReadResp_Confirmation:
		f.worked, f.since = true, time.Now()
	case *streams.ReadResp_Event:
		return f.event(ctx, r.Event)
	case *streams.ReadResp_Checkpoint_:
		p := r.Checkpoint.GetCommitPosition()
		if p == 0 || p == math.MaxUint64 {
			return nil // no event was checked yet; 24.10.0 to 24.10.4 send -1
		}
		if p > maxNumber {
			return invalidReply("a checkpoint at %d", p)
		}

		at := eventstore.After(eventstore.Position(p))
		if !before(f.at, at) {
			return nil // nothing new
		}
		f.at, f.moved = at, true
		if f.finite && !before(f.at, f.until) {
			return errEnough
		}
		return f.deliver(ctx, eventstore.Notice{Kind: eventstore.Checkpoint, At: f.at})
	case *streams.ReadResp_CaughtUp_:
		if f.finite {
			// The subscription started after f.until was read, so it has passed that.
			return errEnough
		}
		if f.caughtUp {
			return nil // repeated after an outage, or after falling behind
		}
		f.caughtUp = true
		return f.deliver(ctx, eventstore.Notice{Kind: eventstore.CaughtUp, At: f.at})
	}
	return nil
}

func (f *follower) event(ctx context.Context, r *streams.ReadResp_ReadEvent) error {
	e, err := recorded(r)
	if err != nil {
		return err
	}

	at := eventstore.After(e.Position)
	if !before(f.at, at) {
		p, _ := f.at.Position()
		return invalidReply("position %d after %d", e.Position, p)
	}
	if f.finite && before(f.until, at) {
		return errEnough
	}

	f.at, f.moved = at, true
	if passes(f.filter, e.Stream) {
		f.last = e
		f.last.Data, f.last.Metadata = nil, nil
		if err := f.deliver(ctx, eventstore.Notice{Kind: eventstore.NewEvent, Event: e, At: at}); err != nil {
			return err
		}
	}

	if f.finite && !before(f.at, f.until) {
		return errEnough
	}
	return nil
}

func (f *follower) deliver(ctx context.Context, n eventstore.Notice) error {
	if err := ctx.Err(); err != nil {
		return contextError(ctx)
	}
	if !f.tell(n) {
		return errEnough
	}
	return nil
}

// before reports whether cursor a is before b.
func before(a, b eventstore.Cursor) bool {
	pa, ok := a.Position()
	pb, okb := b.Position()
	return okb && (!ok || pa < pb)
}
