package esdb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"

	"github.com/writ-pve/writ/domain/eventstore"
)

// append sends an append once. It never retries.
func (c *client) append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events []eventstore.Proposed,
) (eventstore.Appended, error) {
	done, err := c.send(ctx, stream, expected, events)
	var wrong *eventstore.WrongRevisionError
	if err != nil && !errors.As(err, &wrong) {
		err = fmt.Errorf("append %s at %s: %w", stream, expected, deletedFrom(stream, err))
	}
	return done, err
}

func (c *client) send(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events []eventstore.Proposed,
) (eventstore.Appended, error) {
	ctx, cancel := c.call(ctx)
	defer cancel()
	l, err := c.acquire(ctx)
	if err != nil {
		return eventstore.Appended{}, err
	}

	began := l.now()
	call, err := l.streams.Append(ctx)
	if err != nil {
		return eventstore.Appended{}, c.failed(ctx, l, began, err, nil)
	}

	// Send returns io.EOF if the server has already answered. The reply holds the reason.
	err = call.Send(optionsOf(stream, expected))
	for i := 0; err == nil && i < len(events); i++ {
		err = call.Send(messageOf(events[i]))
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return eventstore.Appended{}, c.failed(ctx, l, began, err, nil)
	}

	// The server appends nothing before the request is closed. If this call fails, the request may
	// still have arrived.
	reply, err := call.CloseAndRecv()
	if err != nil {
		return eventstore.Appended{}, c.failed(ctx, l, began, err, call.Trailer())
	}
	l.sawMessage()

	done, err := checkAppendReply(stream, expected, len(events), reply)
	var wrong *eventstore.WrongRevisionError
	switch {
	case errors.Is(err, errNoPosition):
		c.awaitVisible(ctx, l, stream, eventstore.At(expected.Next()+eventstore.Revision(len(events))-1))
		return c.lookUp(ctx, l, stream, expected, events, err)
	case errors.As(err, &wrong):
		c.awaitVisible(ctx, l, stream, wrong.Actual)
	}
	return done, err
}

// awaitVisible waits until reads show the event that an append conflicts with. EventStoreDB rejects
// the append some milliseconds earlier, but callers read the stream at once to see who won. If the
// event doesn't appear in time, the rejection is still valid.
func (c *client) awaitVisible(ctx context.Context, l *nodeConn, stream eventstore.StreamID, standing eventstore.Expected) {
	want, ok := standing.Revision()
	if !ok {
		return // the stream doesn't exist, so there is no event to wait for
	}
	ctx, cancel := context.WithTimeout(ctx, visibleWithin)
	defer cancel()
	for pause := time.Millisecond; ; pause *= 2 {
		head, err := c.headOver(ctx, l, stream)
		isVisible := err == nil && head.Revision >= want
		readFailed := err != nil && !errors.Is(err, eventstore.ErrStreamNotFound)
		if isVisible || readFailed {
			return
		}
		if c.wait(ctx, pause) != nil {
			return
		}
	}
}

// visibleWithin limits the wait for a committed event. In a deleted stream it never appears.
const visibleWithin = time.Second

// lookUp settles a success without a position. EventStoreDB returns that for a repeated append
// whose events are on record but no longer readable. lookUp reads whether exactly these events are at
// their place. If not, the stream was deleted or truncated, and repeating the append would not help.
// If the read fails, lookUp returns unclear.
func (c *client) lookUp(
	ctx context.Context, l *nodeConn, stream eventstore.StreamID, expected eventstore.Expected,
	events []eventstore.Proposed, unclear error,
) (eventstore.Appended, error) {
	gone := &eventstore.CorruptError{
		Stream: stream,
		Why:    fmt.Sprintf("an append at %s is on record but can't be read: the stream was deleted or truncated", expected),
	}

	var done eventstore.Appended
	for next := expected.Next(); len(events) > 0; {
		p, err := c.pageOver(ctx, l, stream, next, len(events))
		var corrupt *eventstore.CorruptError
		switch {
		case errors.Is(err, eventstore.ErrStreamNotFound), errors.As(err, &corrupt), err == nil && len(p.events) == 0:
			return eventstore.Appended{}, gone
		case err != nil:
			return eventstore.Appended{}, unclear
		}

		for i, e := range p.events {
			w := events[i]
			isSameEvent := e.ID == w.ID && e.Type == w.Type
			isSameContent := bytes.Equal(e.Data, w.Data) && bytes.Equal(e.Metadata, w.Metadata)
			if !isSameEvent || !isSameContent {
				return eventstore.Appended{}, gone
			}
			done = eventstore.Appended{Revision: e.Revision, Position: e.Position}
			next = e.Revision + 1
		}
		events = events[len(p.events):]
	}
	return done, nil
}

// errNoPosition means that a successful append was answered without a position.
var errNoPosition = errors.New("a success without a position")

// checkAppendReply returns the outcome that an answer proves. Only two answers are definite: success
// with the right revision and a position, and a wrong expected revision. After any other answer the
// outcome is unknown.
func checkAppendReply(
	stream eventstore.StreamID, expected eventstore.Expected, n int, reply *streams.AppendResp,
) (eventstore.Appended, error) {
	switch r := reply.GetResult().(type) {
	case *streams.AppendResp_Success_:
		revision, ok := r.Success.GetCurrentRevisionOption().(*streams.AppendResp_Success_CurrentRevision)
		if !ok {
			return eventstore.Appended{}, invalidReply("a success without a revision")
		}
		got, want := eventstore.Revision(revision.CurrentRevision), expected.Next()+eventstore.Revision(n)-1
		if got != want {
			// The events were written, but after others that have been deleted. Or the answer belongs
			// to another request.
			return eventstore.Appended{}, &eventstore.CorruptError{
				Stream: stream,
				Why: fmt.Sprintf(
					"an append at %s was answered with revision %d instead of %d: the stream was deleted or truncated",
					expected, got, want,
				),
			}
		}

		// Position 0 belongs to the database's own first record.
		position := r.Success.GetPosition().GetCommitPosition()
		if position == 0 || position > maxNumber {
			return eventstore.Appended{}, &replyError{why: fmt.Sprintf("position %d", position), inside: errNoPosition}
		}
		return eventstore.Appended{Revision: got, Position: eventstore.Position(position)}, nil
	case *streams.AppendResp_WrongExpectedVersion_:
		actual, err := currentRevision(r.WrongExpectedVersion)
		if err != nil {
			return eventstore.Appended{}, err
		}
		if actual == expected {
			return eventstore.Appended{}, invalidReply("append rejected because the stream is at %s, as expected", actual)
		}
		return eventstore.Appended{}, &eventstore.WrongRevisionError{Stream: stream, Expected: expected, Actual: actual}
	}
	return eventstore.Appended{}, invalidReply("neither success nor wrong revision")
}

// currentRevision returns the actual revision from a wrong-revision answer.
func currentRevision(w *streams.AppendResp_WrongExpectedVersion) (eventstore.Expected, error) {
	switch is := w.GetCurrentRevisionOption().(type) {
	case *streams.AppendResp_WrongExpectedVersion_CurrentRevision:
		if is.CurrentRevision > maxNumber {
			return eventstore.Expected{}, invalidReply("a stream at revision %d", is.CurrentRevision)
		}
		return eventstore.At(eventstore.Revision(is.CurrentRevision)), nil
	case *streams.AppendResp_WrongExpectedVersion_CurrentNoStream:
		return eventstore.NoStream(), nil
	}
	// Presumably nothing was appended, but don't trust an incomplete answer.
	return eventstore.Expected{}, invalidReply("wrong revision, without the current one")
}
