package journal

import (
	"context"
	"errors"
	"fmt"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/wait"
)

// An Appender appends to a stream that is not an op's, such as the gate's refusals or the policies. Its events
// are sealed and chained like those of an op.
type Appender struct {
	store  eventstore.Store
	Stream string

	lock      chan struct{} // a mutex would block synctest's clock
	tail      op.Tail
	tailKnown bool // tail was the stream's after the last append
}

// NewAppender returns the appender of a stream, which need not exist yet.
func NewAppender(store eventstore.Store, stream string) *Appender {
	return &Appender{store: store, Stream: stream, lock: make(chan struct{}, 1)}
}

// Head returns the newest record of the stream, if it has any.
func (a *Appender) Head(ctx context.Context) (op.Record, bool, error) {
	e, err := a.store.Head(ctx, eventstore.StreamID(a.Stream))
	if errors.Is(err, eventstore.ErrStreamNotFound) {
		return op.Record{}, false, nil
	}
	return RecordOf(e), err == nil, err
}

// findTail finds the end of the stream. Call it while holding the lock.
func (a *Appender) findTail(ctx context.Context) error {
	if a.tailKnown {
		return nil
	}
	rec, ok, err := a.Head(ctx)
	if err != nil {
		return err
	}
	a.tail = op.Tail{}
	if ok {
		if a.tail, err = op.TailAfter(rec); err != nil {
			return fmt.Errorf("stream %s: %w", a.Stream, err)
		}
	}
	a.tailKnown = true
	return nil
}

// Append appends an event at the end of the stream and returns its revision, for which build makes the event's
// data. After an error, the event may be on record.
func (a *Appender) Append(ctx context.Context, correlation, typ string, build func(revision uint64) ([]byte, error)) (uint64, error) {
	a.lock <- struct{}{}
	defer func() { <-a.lock }()

	var losses Losses
	for {
		if err := a.findTail(ctx); err != nil {
			return 0, err
		}

		data, err := build(a.tail.Next)
		if err != nil {
			return 0, err
		}
		rec, tail, err := a.tail.Seal(string(a.store.LedgerID()), a.Stream, correlation, typ, data)
		if err != nil {
			return 0, err
		}

		done := AppendRecord(ctx, a.store, a.Stream, rec)
		switch done.Outcome {
		case AppendOK:
			a.tail = tail
			return rec.Revision, nil
		case AppendLost:
			// Another writer was faster.
			a.tailKnown = false
			if err := losses.Note(ctx, rec.Revision, wait.For); err != nil {
				return 0, err
			}
		case AppendRefused, AppendUnknown:
			a.tailKnown = false
			return 0, done.Err
		}
	}
}
