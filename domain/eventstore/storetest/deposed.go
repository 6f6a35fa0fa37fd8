package storetest

import (
	"context"
	"errors"
	"iter"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A Deposed store is a database's former leader that has just woken from a hang. It answers reads from its old state, and can't
// complete an append.
type Deposed struct {
	eventstore.Store

	End eventstore.Position // of the newest event that it has
}

// ErrNoQuorum is the error of each append to a [Deposed] store.
var ErrNoQuorum = errors.New("the other nodes didn't confirm the append")

// Append implements [eventstore.Appender].
func (Deposed) Append(context.Context, eventstore.StreamID, eventstore.Expected, ...eventstore.Proposed) (eventstore.Appended, error) {
	return eventstore.Appended{}, ErrNoQuorum
}

// ReadAll implements [eventstore.Reader].
func (d Deposed) ReadAll(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	return d.upToEnd(d.Store.ReadAll(ctx, after, filter))
}

// ReadStream implements [eventstore.Reader].
func (d Deposed) ReadStream(ctx context.Context, stream eventstore.StreamID, from eventstore.Revision) iter.Seq2[eventstore.Recorded, error] {
	if _, err := d.Head(ctx, stream); err != nil {
		return func(yield func(eventstore.Recorded, error) bool) { yield(eventstore.Recorded{}, err) }
	}
	return d.upToEnd(d.Store.ReadStream(ctx, stream, from))
}

// Head implements [eventstore.Reader].
func (d Deposed) Head(ctx context.Context, stream eventstore.StreamID) (head eventstore.Recorded, err error) {
	err = eventstore.ErrStreamNotFound
	for e, failed := range d.upToEnd(d.Store.ReadStream(ctx, stream, 0)) {
		head, err = e, failed
	}
	return head, err
}

// EventFrom implements [eventstore.Reader].
func (d Deposed) EventFrom(ctx context.Context, p eventstore.Position) (eventstore.Recorded, error) {
	e, err := d.Store.EventFrom(ctx, p)
	if err == nil && e.Position > d.End {
		return eventstore.Recorded{}, eventstore.ErrNoEvent
	}
	return e, err
}

// Newest implements [eventstore.Reader].
func (d Deposed) Newest(context.Context) (eventstore.Position, error) { return d.End, nil }

func (d Deposed) upToEnd(events iter.Seq2[eventstore.Recorded, error]) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		for e, err := range events {
			isNewer := err == nil && e.Position > d.End
			if isNewer || !yield(e, err) {
				return
			}
		}
	}
}
