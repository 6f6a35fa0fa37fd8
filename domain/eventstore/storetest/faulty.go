package storetest

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"

	"github.com/writ-pve/writ/domain/eventstore"
)

// ErrInjected is wrapped by every error of a [Faulty]. It isn't definite.
var ErrInjected = errors.New("injected fault")

// A Fault is a way in which an append fails. The zero value is none.
type Fault uint8

const (
	// Lost appends return an error and write nothing.
	Lost Fault = iota + 1
	// DoneButFailed appends are written, but return an error.
	DoneButFailed
	// Late appends return an error, and reach the store at the next [Faulty.Deliver].
	Late
)

// An AppendCall is an append as seen by the hooks of a [Faulty].
type AppendCall struct {
	N        int // counts the appends of this Faulty, from 1
	Stream   eventstore.StreamID
	Expected eventstore.Expected
	Events   []eventstore.Proposed // read-only
}

// A ReadCall is a read as seen by [Faulty.OnRead].
type ReadCall struct {
	N      int                 // counts the reads of this Faulty, from 1
	Method string              // ReadStream, Head, EventFrom, ReadAll or Subscribe
	Stream eventstore.StreamID // of ReadStream and Head
}

// Faulty connects one simulated process to a store, and fails as programmed. To simulate a crash,
// call [Faulty.Cut], and give the next process a new Faulty for the same store.
//
// Set the hooks before first use, or with [Faulty.Change]. They may be called concurrently and without
// locks. They may call the store, and may never return (runtime.Goexit, panic).
type Faulty struct {
	// OnAppend returns the fault of an append.
	OnAppend func(AppendCall) Fault
	// Before runs before an append reaches the store.
	Before func(AppendCall)
	// After runs after the store has answered, and before the caller gets the answer.
	After func(call AppendCall, done eventstore.Appended, err error)
	// OnRead can make a read fail. The caller then gets at most so many elements, and an error that
	// wraps err and ErrInjected.
	OnRead func(ReadCall) (elements int, err error)

	store eventstore.Store

	mu      sync.Mutex // guards everything below
	appends int
	reads   int
	cut     bool
	late    []AppendCall
	end     map[int]context.CancelCauseFunc // of the running reads
}

// NewFaulty wraps a store.
func NewFaulty(store eventstore.Store) *Faulty {
	return &Faulty{store: store, end: make(map[int]context.CancelCauseFunc)}
}

// Change sets hooks while the store is in use.
func (f *Faulty) Change(set func(f *Faulty)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	set(f)
}

// FailNth returns an OnAppend hook that makes only the n-th append fail.
func FailNth(n int, fault Fault) func(AppendCall) Fault {
	return func(c AppendCall) Fault {
		if c.N != n {
			return 0
		}
		return fault
	}
}

// Cut disconnects the process from the store, like a crash. Running reads and all later calls fail.
// Deliver still delivers late appends.
func (f *Faulty) Cut() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cut = true
	for _, end := range f.end {
		end(errCut)
	}
}

var errCut = fmt.Errorf("%w: cut off from the store", ErrInjected)

// Heal reconnects the process to the store. Interrupted reads stay interrupted.
func (f *Faulty) Heal() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cut = false
}

// Deliver makes the late appends, in order, and returns their errors.
func (f *Faulty) Deliver(ctx context.Context) []error {
	f.mu.Lock()
	late := f.late
	f.late = nil
	f.mu.Unlock()
	answers := make([]error, len(late))
	for i, c := range late {
		_, answers[i] = f.store.Append(ctx, c.Stream, c.Expected, c.Events...)
	}
	return answers
}

// LedgerID implements [eventstore.Store].
func (f *Faulty) LedgerID() eventstore.LedgerID { return f.store.LedgerID() }

// Append implements [eventstore.Appender].
func (f *Faulty) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	f.mu.Lock()
	f.appends++
	call := AppendCall{N: f.appends, Stream: stream, Expected: expected, Events: events}
	before := f.Before
	decide := f.OnAppend
	after := f.After
	f.mu.Unlock()

	if before != nil {
		before(call)
	}
	var fault Fault
	if decide != nil {
		fault = decide(call)
	}

	done, err := f.append(ctx, call, fault)
	if after != nil {
		after(call, done, err)
	}
	if fault == DoneButFailed && err == nil {
		return eventstore.Appended{}, fmt.Errorf("append %s at %s: %w: done, but reported as failed", stream, expected, ErrInjected)
	}
	return done, err
}

func (f *Faulty) append(ctx context.Context, call AppendCall, fault Fault) (eventstore.Appended, error) {
	f.mu.Lock()
	cut := f.cut // read after Before, so that the hook can call Cut
	if fault == Late && !cut {
		f.late = append(f.late, call)
	}
	f.mu.Unlock()
	fail := func(why error) (eventstore.Appended, error) {
		return eventstore.Appended{}, fmt.Errorf("append %s at %s: %w", call.Stream, call.Expected, why)
	}
	switch {
	case cut:
		return fail(errCut)
	case fault == Lost:
		return fail(fmt.Errorf("%w: lost", ErrInjected))
	case fault == Late:
		return fail(fmt.Errorf("%w: late", ErrInjected))
	}
	return f.store.Append(ctx, call.Stream, call.Expected, call.Events...)
}

// Head implements [eventstore.Reader].
func (f *Faulty) Head(ctx context.Context, stream eventstore.StreamID) (eventstore.Recorded, error) {
	ctx, read := f.begin(ctx, "Head", stream)
	defer read.done()
	if read.err != nil {
		return eventstore.Recorded{}, read.err
	}
	e, err := f.store.Head(ctx, stream)
	return e, read.explain(ctx, err)
}

// EventFrom implements [eventstore.Reader].
func (f *Faulty) EventFrom(ctx context.Context, p eventstore.Position) (eventstore.Recorded, error) {
	ctx, read := f.begin(ctx, "EventFrom", "")
	defer read.done()
	if read.err != nil {
		return eventstore.Recorded{}, read.err
	}
	e, err := f.store.EventFrom(ctx, p)
	return e, read.explain(ctx, err)
}

// Newest implements [eventstore.Reader]. It has no faults of its own.
func (f *Faulty) Newest(ctx context.Context) (eventstore.Position, error) { return f.store.Newest(ctx) }

// ReadStream implements [eventstore.Reader].
func (f *Faulty) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	return through(ctx, f, "ReadStream", stream, func(ctx context.Context) iter.Seq2[eventstore.Recorded, error] {
		return f.store.ReadStream(ctx, stream, from)
	})
}

// ReadAll implements [eventstore.Reader].
func (f *Faulty) ReadAll(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	// The call itself determines the end, not the first iteration.
	all := f.store.ReadAll(ctx, after, filter)
	return through(ctx, f, "ReadAll", "", func(context.Context) iter.Seq2[eventstore.Recorded, error] { return all })
}

// Subscribe implements [eventstore.Subscriber].
func (f *Faulty) Subscribe(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Notice, error] {
	return through(ctx, f, "Subscribe", "", func(ctx context.Context) iter.Seq2[eventstore.Notice, error] {
		return f.store.Subscribe(ctx, after, filter)
	})
}

// reading is a running read.
type reading struct {
	left int   // elements before the fault
	err  error // the fault; nil for none
	done func()
}

func (f *Faulty) begin(ctx context.Context, method string, stream eventstore.StreamID) (context.Context, *reading) {
	f.mu.Lock()
	f.reads++
	n := f.reads
	cut := f.cut
	decide := f.OnRead
	ctx, cancel := context.WithCancelCause(ctx)
	f.end[n] = cancel
	f.mu.Unlock()

	r := &reading{done: func() {
		cancel(nil)
		f.mu.Lock()
		delete(f.end, n)
		f.mu.Unlock()
	}}

	if cut {
		r.err = fmt.Errorf("%s %s: %w", method, stream, errCut)
		return ctx, r
	}
	if decide != nil {
		left, err := decide(ReadCall{N: n, Method: method, Stream: stream})
		if err != nil {
			r.left, r.err = left, fmt.Errorf("%s %s: %w: %w", method, stream, ErrInjected, err)
		}
	}
	return ctx, r
}

// explain replaces the error of a read that Cut interrupted.
func (r *reading) explain(ctx context.Context, err error) error {
	if err != nil && errors.Is(context.Cause(ctx), errCut) {
		return errCut
	}
	return err
}

// through returns the elements of a sequence until its fault, Cut, or its end.
func through[E any](
	ctx context.Context, f *Faulty, method string, stream eventstore.StreamID, open func(context.Context) iter.Seq2[E, error],
) iter.Seq2[E, error] {
	return func(yield func(E, error) bool) {
		ctx, read := f.begin(ctx, method, stream)
		defer read.done()

		var none E
		if read.err == nil || read.left > 0 {
			for e, err := range open(ctx) {
				if err == nil {
					err = context.Cause(ctx) // ended by Cut, or by the caller
				}
				if err != nil {
					yield(none, read.explain(ctx, err))
					return
				}

				if !yield(e, nil) {
					return
				}
				read.left--
				if read.left == 0 && read.err != nil {
					break
				}
			}
		}

		if read.err != nil {
			yield(none, read.err)
		}
	}
}
