package pebblestore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A request is an append on its way to the committer.
type request struct {
	stream   eventstore.StreamID
	expected eventstore.Expected
	events   []eventstore.Proposed
	size     int          // of data and metadata
	answer   chan outcome // buffered: answering never blocks
}

type outcome struct {
	appended eventstore.Appended
	err      error
}

// newRequest copies the events: a caller whose context has ended may reuse its slices while
// they are being written.
func newRequest(stream eventstore.StreamID, expected eventstore.Expected, events []eventstore.Proposed) *request {
	r := &request{stream: stream, expected: expected, events: slices.Clone(events), answer: make(chan outcome, 1)}
	for i := range r.events {
		e := &r.events[i]
		e.Data, e.Metadata = bytes.Clone(e.Data), bytes.Clone(e.Metadata)
		r.size += len(e.Data) + len(e.Metadata)
	}
	return r
}

func (s *store) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	check := eventstore.CheckAppend
	if s.system {
		check = checkSystemAppend
	}
	if err := check(stream, expected, events); err != nil {
		return eventstore.Appended{}, err
	}

	fail := func(err error) (eventstore.Appended, error) {
		return eventstore.Appended{}, fmt.Errorf("append %s at %s: %w", stream, expected, err)
	}
	if err := ctx.Err(); err != nil {
		return fail(err)
	}

	r := newRequest(stream, expected, events)
	select {
	case <-s.closing: // checked first, because select chooses at random
		return fail(eventstore.ErrClosed)
	default:
	}
	select {
	case s.requests <- r:
	case <-s.closing:
		return fail(eventstore.ErrClosed)
	case <-s.fs.Halted():
		return fail(s.halted())
	case <-ctx.Done():
		return fail(ctx.Err())
	}

	var ended error
	select {
	case o := <-r.answer:
		return o.appended, o.err
	case <-ctx.Done():
		ended = ctx.Err()
	case <-s.stopped:
		ended = eventstore.ErrClosed // the committer never took the request, or it would have an answer
	case <-s.fs.Halted():
	}

	if s.fs.Reason() != nil { // the committer may have taken the request
		ended = s.halted()
	}
	select {
	case o := <-r.answer: // an answer always counts
		return o.appended, o.err
	default:
		return fail(ended)
	}
}

// checkSystemAppend is eventstore.CheckAppend, but also accepts names with up to three
// leading $, which don't count towards the name's length ($$$x is the metadata of $x).
func checkSystemAppend(stream eventstore.StreamID, expected eventstore.Expected, events []eventstore.Proposed) error {
	name := stream
	for range 3 {
		name = eventstore.StreamID(strings.TrimPrefix(string(name), "$"))
	}
	err := eventstore.CheckAppend(name, expected, events)
	var invalid *eventstore.InvalidError
	if errors.As(err, &invalid) {
		return &eventstore.InvalidError{Stream: stream, Why: invalid.Why}
	}
	return err
}

// halted is the error of appends after a halt. It isn't definite, because the outcome of
// appends in progress at that moment is unknown.
func (s *store) halted() error {
	return fmt.Errorf("the ledger has stopped, reopen it to continue: %w", s.fs.Reason())
}
