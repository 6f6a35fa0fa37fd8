// Package journal reads streams of the ledger and appends to them.
//
// A [Journal] appends events that depend on what is on record. It reads a stream, folds it, has the caller decide, and
// appends the event at exactly the revision that the caller saw. If another event got there first, the caller decides
// again.
//
// [LoadOp] reads an op from its stream, and [AppendRecord] returns what is certain about an append. [FitText] bounds
// untrusted text before it is recorded. [Clock] and [Intervals] are the time and the timeouts of all writers.
package journal

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/wait"
)

// An Event is recorded as JSON.
type Event interface{ Type() string }

// A Journal reads one stream and appends to it. It remembers the state, so it reads each event once. Its methods
// may be called concurrently.
type Journal[S any] struct {
	store  eventstore.Store
	clock  Clock
	stream Stream[S]

	lock    chan struct{} // holds one element while a method runs; unlike a mutex, a context can end the wait
	current folded[S]
}

// An Updater is a [Journal]. Use it in fields and in the signatures of methods. If a type mentions Journal itself, Go compiles
// the journal again in every package that reaches the type.
type Updater[S any] interface {
	Read(ctx context.Context) (S, error)
	Update(ctx context.Context, decide func(S) (Event, error)) (S, error)
}

// New returns the journal of a stream, which need not exist yet.
func New[S any](store eventstore.Store, clock Clock, s Stream[S]) *Journal[S] {
	return &Journal[S]{store: store, clock: clock, stream: s, lock: make(chan struct{}, 1), current: folded[S]{state: s.Empty}}
}

// Read returns the present state.
func (j *Journal[S]) Read(ctx context.Context) (S, error) {
	return j.Update(ctx, func(S) (Event, error) { return nil, nil })
}

// An UnclearError means that an event may be on record, or may still get there. After any other error of Update,
// its event never will.
type UnclearError struct{ Err error }

func (e *UnclearError) Error() string { return e.Err.Error() }

// Update appends the event that decide returns for the present state, and returns the state after it. If decide
// returns no event, Update appends nothing. It calls decide again whenever another event was appended first. Decide
// must not call the same journal.
func (j *Journal[S]) Update(ctx context.Context, decide func(S) (Event, error)) (S, error) {
	if err := ctx.Err(); err != nil { // select would choose at random, and simulations have to be reproducible
		return j.stream.Empty, err
	}
	if !wait.ForSlot(ctx, j.lock) {
		return j.stream.Empty, ctx.Err()
	}
	defer func() { <-j.lock }()

	var losses Losses
	for {
		if err := j.stream.catchUp(ctx, j.store, &j.current); err != nil {
			return j.current.state, err
		}

		e, err := decide(j.current.state)
		if e == nil || err != nil {
			return j.current.state, err
		}
		if lost, err := j.append(ctx, e); !lost {
			return j.current.state, err
		}
		if err := losses.Note(ctx, j.current.tail.Next, j.clock.Wait); err != nil {
			return j.current.state, err
		}
	}
}

// How an append without a clear answer is repeated.
const (
	appendTimeout = 10 * time.Second // for one answer
	giveUpAfter   = 20 * time.Second
	firstPause    = 20 * time.Millisecond
	maxPause      = time.Second
)

// append appends an event directly after the known ones. Lost means that another event is in its place.
func (j *Journal[S]) append(ctx context.Context, e Event) (lost bool, err error) {
	data, err := op.Marshal(e)
	if err != nil {
		return false, err
	}
	rec, tail, err := j.current.tail.Seal(string(j.store.LedgerID()), j.stream.Name, j.stream.Correlation, e.Type(), data)
	if err != nil {
		return false, err
	}

	// An event that can't be folded would make the stream unreadable.
	if j.stream.Check != nil {
		err = j.stream.Check(j.current.state, rec)
	} else {
		_, err = j.stream.Fold(j.current.state, rec)
	}
	if err != nil {
		return false, fmt.Errorf("%s can't be recorded: %w", e.Type(), err)
	}

	began := j.clock.Now()
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		trying, cancel := context.WithTimeout(ctx, appendTimeout)
		done := AppendRecord(trying, j.store, j.stream.Name, rec)
		cancel()
		switch done.Outcome {
		case AppendOK:
			return false, j.stream.apply(&j.current, rec, tail)
		case AppendLost:
			return true, nil
		case AppendRefused:
			return false, j.stream.redact(done.Err)
		case AppendUnknown:
		}

		// The event may be on record, or still on its way there. A new decision now could record it twice. So
		// exactly the same append is repeated: the store recognizes it, and either confirms it or reports
		// another event in its place. Then the first try can't succeed any more either.
		if j.clock.Now().Sub(began) > giveUpAfter || j.clock.Wait(ctx, pause) != nil {
			return false, &UnclearError{j.stream.redact(done.Err)}
		}
	}
}

// A Stream describes a stream and how its events are folded into a state.
type Stream[S any] struct {
	Name string
	// Correlation is the $correlationId of new events.
	Correlation string
	// Nonce is part of the name. Errors show only its start. Empty: the name has none.
	Nonce op.Nonce
	// Newest limits the first read to so many of the newest events. 0: all.
	Newest uint64

	// Empty is the state before the first event.
	Empty S
	// Fold returns the state after one more event, or why the event can't follow. Without Check it must
	// not change the state that it is called with.
	Fold func(S, op.Record) (S, error)
	// Check reports why an event can't follow, and changes nothing. nil: Fold does that.
	Check func(S, op.Record) error
	// Memo remembers the stream up to the last state for which Settled is true. The events after that are read and checked each
	// time. States must never change. Optional, and not with Newest.
	Memo    *Memo[S]
	Settled func(S) bool
}

// A Ledger can be read.
type Ledger interface {
	eventstore.Reader
	LedgerID() eventstore.LedgerID
}

// Load reads a stream once. With an error, it returns the state up to the event that it couldn't read. Damage is
// an *op.CorruptStreamError.
func (s Stream[S]) Load(ctx context.Context, from Ledger) (S, error) {
	f := folded[S]{state: s.Empty}
	err := s.catchUp(ctx, from, &f)
	return f.state, err
}

// folded is a state and the end of the stream to which it belongs.
type folded[S any] struct {
	state S
	tail  op.Tail
}

// catchUp folds the events that were appended since.
func (s Stream[S]) catchUp(ctx context.Context, from Ledger, f *folded[S]) error {
	if s.Memo != nil && f.tail.Next == 0 {
		if known, ok := s.Memo.recall(ctx, from, s.Name); ok {
			*f = known
		}
	}

	next := f.tail.Next
	if next == 0 && s.Newest > 0 {
		switch head, err := from.Head(ctx, eventstore.StreamID(s.Name)); {
		case errors.Is(err, eventstore.ErrStreamNotFound):
			return nil
		case err != nil:
			return s.redact(fmt.Errorf("read stream %s: %w", s.Name, err))
		case uint64(head.Revision) >= s.Newest:
			next = uint64(head.Revision) + 1 - s.Newest
		}
	}

	for rec, err := range Records(from.ReadStream(ctx, eventstore.StreamID(s.Name), eventstore.Revision(next))) {
		var damaged *eventstore.CorruptError
		var tail op.Tail
		switch {
		case errors.Is(err, eventstore.ErrStreamNotFound) && f.tail.Next == 0:
			return nil
		case errors.As(err, &damaged):
			err = &op.CorruptStreamError{Stream: s.Name, Revision: max(next, f.tail.Next), Why: damaged.Why}
		case err != nil:
			err = fmt.Errorf("read stream %s: %w", s.Name, err)
		case f.tail.Next < next: // the events before it aren't read, so its chain can't be checked
			tail, err = op.TailAfter(rec)
		default:
			tail, err = f.tail.Check(string(from.LedgerID()), s.Name, rec)
		}
		if err == nil {
			err = s.apply(f, rec, tail)
		}
		if err != nil {
			return s.redact(err)
		}

		if s.Memo != nil && s.Settled(f.state) {
			s.Memo.remember(from, s.Name, *f)
		}
	}
	return nil
}

// apply folds the next record, which ends at tail.
func (s Stream[S]) apply(f *folded[S], rec op.Record, tail op.Tail) error {
	state, err := s.Fold(f.state, rec)
	if err != nil {
		return &op.CorruptStreamError{
			Stream: s.Name, Revision: rec.Revision, Why: fmt.Sprintf("%s: %v", rec.Type, err), Newer: op.IsOfNewerVersion(err),
		}
	}
	f.state, f.tail = state, tail
	return nil
}

// redact shortens the nonce in an error.
func (s Stream[S]) redact(err error) error {
	if s.Nonce == "" {
		return err
	}
	var corrupt *op.CorruptStreamError
	if errors.As(err, &corrupt) {
		return &op.CorruptStreamError{
			Stream: Redacted(s.Nonce, errors.New(corrupt.Stream)), Revision: corrupt.Revision,
			Why: Redacted(s.Nonce, errors.New(corrupt.Why)), Newer: corrupt.Newer,
		}
	}
	return errors.New(Redacted(s.Nonce, err))
}
