package journal

import (
	"context"
	"errors"
	"fmt"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// A Appender appends to a stream that is not an op's, such as the gate's refusals or the policies. Its events
// are sealed and chained like those of an op.
type Appender struct {
	store  eventstore.Store
	Stream string

	one   chan struct{} // a lock: a mutex would block synctest's clock
	tail  op.Tail
	known bool // tail was the stream's after the last append
}

// NewAppender returns the journal of a stream, which need not exist yet.
func NewAppender(store eventstore.Store, stream string) *Appender {
	return &Appender{store: store, Stream: stream, one: make(chan struct{}, 1)}
}

// Head returns the newest record of the stream, if it has any.
func (j *Appender) Head(ctx context.Context) (op.Record, bool, error) {
	e, err := j.store.Head(ctx, eventstore.StreamID(j.Stream))
	if errors.Is(err, eventstore.ErrStreamNotFound) {
		return op.Record{}, false, nil
	}
	return RecordOf(e), err == nil, err
}

// locate finds the end of the stream. Call it while holding the lock.
func (j *Appender) locate(ctx context.Context) error {
	if j.known {
		return nil
	}
	rec, ok, err := j.Head(ctx)
	if err != nil {
		return err
	}
	j.tail = op.Tail{}
	if ok {
		if j.tail, err = op.TailAfter(rec); err != nil {
			return fmt.Errorf("stream %s: %w", j.Stream, err)
		}
	}
	j.known = true
	return nil
}

// Append appends an event at the end of the stream and returns its revision, for which build makes the event's
// data. After an error, the event may be on record.
func (j *Appender) Append(ctx context.Context, correlation, typ string, build func(revision uint64) ([]byte, error)) (uint64, error) {
	j.one <- struct{}{}
	defer func() { <-j.one }()
	for {
		if err := j.locate(ctx); err != nil {
			return 0, err
		}
		data, err := build(j.tail.Next)
		if err != nil {
			return 0, err
		}
		rec, tail, err := j.tail.Seal(string(j.store.LedgerID()), j.Stream, correlation, typ, data)
		if err != nil {
			return 0, err
		}
		done := AppendRecord(ctx, j.store, j.Stream, rec)
		switch done.Outcome {
		case AppendOK:
			j.tail = tail
			return rec.Revision, nil
		case AppendLost:
			// Another writer was faster.
			j.known = false
			if ctx.Err() != nil {
				return 0, ctx.Err()
			}
		case AppendRefused, AppendUnknown:
			j.known = false
			return 0, done.Err
		}
	}
}
