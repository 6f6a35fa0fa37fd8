package leader

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
)

// Traces follows the ledger, and makes sure that the host has a trace of each veto, whichever instance has recorded it. A veto
// holds as soon as it is in the ledger, so its caller never depends on the host. All methods may be called concurrently.
type Traces struct {
	register  register
	detection Detection

	writing  chan struct{} // holds one element during Sync, and guards register and compared
	compared bool          // the vetoes from before this process have been found

	mu      sync.Mutex // guards what follows
	read    eventstore.Position
	pending []Trace // that the host may lack
}

// NewTraces starts at the ledger's end. Only Register and Announced of the detection are used.
func NewTraces(ctx context.Context, store eventstore.Reader, entries host.Entries, p Provenance, d Detection) (*Traces, error) {
	end, err := store.Newest(ctx)
	return &Traces{register: newRegister(store, entries, p.Accepted), detection: d, writing: make(chan struct{}, 1), read: end}, err
}

// Missing reports whether the host may lack the trace of a veto. It doesn't ask the host.
func (t *Traces) Missing(ctx context.Context) (bool, error) {
	pending, err := t.catchUp(ctx)
	return slices.ContainsFunc(pending, func(trace Trace) bool { return !trace.cleanupOnly }), err
}

// Add makes the next Sync check the trace of an event.
func (t *Traces) Add(ctx context.Context, stream string, revision uint64) error {
	trace, err := traceAt(ctx, t.register.store, stream, revision)
	if err == nil {
		t.note([]Trace{trace}, 0)
	}
	return err
}

// Sync compares the new vetoes with the host's traces, and writes the missing ones if mayWrite is true. An old copy of the
// ledger must not write, because its traces would halt the newest copy.
func (t *Traces) Sync(ctx context.Context, mayWrite bool) error {
	select {
	case t.writing <- struct{}{}:
		defer func() { <-t.writing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := t.findEarlier(ctx); err != nil {
		return err
	}
	pending, err := t.catchUp(ctx)
	if err != nil || len(pending) == 0 {
		return err
	}
	if err := t.register.ensure(ctx, pending, mayWrite); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending = t.pending[len(pending):] // other callers only append
	return nil
}

// findEarlier finds the vetoes whose traces an earlier process may not have written. The host always keeps its newest trace and
// its newest attempt. Either one is enough to halt every older copy of the ledger, so the search begins at the later of the two.
func (t *Traces) findEarlier(ctx context.Context) error {
	if t.compared {
		return nil
	}
	onHost, err := t.register.list(ctx)
	if err != nil {
		return err
	}
	attempts, _, err := t.detection.Register.Kept(ctx)
	if err != nil {
		return err
	}
	from := newestRecorded(onHost)
	for _, attempt := range attempts {
		// An error only makes the search longer.
		if at, found, err := t.detection.Announced(ctx, attempt.ID); err == nil && found && at.Nonce != "" {
			from = max(from, at.Position)
		}
	}
	err = t.readAfter(ctx, from)
	t.compared = err == nil
	return err
}

// catchUp reads the new events, and returns the traces that the host may lack.
func (t *Traces) catchUp(ctx context.Context) ([]Trace, error) {
	t.mu.Lock()
	from := t.read
	t.mu.Unlock()
	err := t.readAfter(ctx, from)
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.pending), err
}

// readAfter notes the vetoes after a position. It skips damaged events if the store can, because the audit reports those.
func (t *Traces) readAfter(ctx context.Context, from eventstore.Position) error {
	var after eventstore.Cursor
	if from > 0 {
		after = eventstore.After(from)
	}
	store := t.register.store
	for e, err := range store.ReadAll(ctx, after, eventstore.Filter{}) {
		_, damaged := errors.AsType[*eventstore.CorruptError](err)
		if stepper, ok := store.(eventstore.Stepper); ok && damaged {
			if next, more := stepper.Step(after); more {
				from, _ = next.Position()
				return t.readAfter(ctx, from)
			}
		}
		if err != nil {
			return err
		}
		traces, err := tracesOf(ctx, store, e)
		if err != nil {
			return err
		}
		t.note(traces, e.Position)
		after = eventstore.After(e.Position)
	}
	return nil
}

func (t *Traces) note(traces []Trace, read eventstore.Position) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.read = max(t.read, read)
	for _, trace := range traces {
		if !slices.Contains(t.pending, trace) {
			t.pending = append(t.pending, trace)
		}
	}
}
