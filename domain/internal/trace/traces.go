package trace

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/wait"
)

// A Ref locates an event that leaves a trace.
type Ref struct {
	Stream   string              `json:"stream"`
	Revision uint64              `json:"revision"`
	Position eventstore.Position `json:"position"`
}

// An Index returns the newest event of each [Subject] up to a position, and that position.
type Index func(ctx context.Context) ([]Ref, eventstore.Position, error)

// Traces follows the ledger, and makes sure that the host has a trace of each decision, whichever instance has recorded it.
// A decision holds as soon as it is in the ledger, so its caller never depends on the host. All methods may be called concurrently.
type Traces struct {
	register register
	index    Index

	writing   chan struct{} // holds one element during Sync, and guards register and this group
	compared  bool          // the decisions from before this process have been found
	confirmed bool          // own was compared with the host
	own       []Trace       // that this ledger needs if the host loses all its traces

	mu      sync.Mutex // guards what follows
	read    eventstore.Position
	pending []Trace // that the host may lack
	written []Trace // that it had after the last Sync
	doubts  int     // how often Compare has missed one of those since
}

// Follow starts at the ledger's end, and finds earlier events in the index. accepted has the credentials that people have accepted
// as lost.
func Follow(
	ctx context.Context, store journal.Ledger, entries host.Entries, accepted map[string]eventstore.Position, index Index,
) (*Traces, error) {
	end, err := store.Newest(ctx)
	return &Traces{register: newRegister(store, entries, accepted), index: index, writing: make(chan struct{}, 1), read: end}, err
}

// MaintainAccepted makes Sync also rewrite the traces that people have accepted as lost. Only those halt a second rollback to the same
// copy. Call it before the first Sync. It skips the traces of other service users, because a copy under this user's name wouldn't count
// as accepted, and would halt this ledger.
func (t *Traces) MaintainAccepted(serviceUser string) {
	for _, credential := range slices.Sorted(maps.Keys(t.register.accepted)) {
		if trace, is := Parse(credential); is && strings.HasPrefix(credential, serviceUser+"!") {
			trace.position, trace.lost = t.register.accepted[credential], true
			t.own = append(t.own, trace)
		}
	}
}

// Missing reports whether the host may lack the trace of a decision. It doesn't ask the host.
func (t *Traces) Missing(ctx context.Context) (bool, error) {
	pending, err := t.catchUp(ctx)
	return t.countDoubts() > 0 || slices.ContainsFunc(pending, func(trace Trace) bool { return !trace.cleanupOnly }), err
}

// Add makes the next Sync check the trace of an event.
func (t *Traces) Add(ctx context.Context, stream string, revision uint64) error {
	trace, err := traceAt(ctx, t.register.store, stream, revision)
	if err == nil {
		t.note([]Trace{trace}, 0)
	}
	return err
}

// Compare makes the next Sync write the traces that a list of the host's credentials lacks. People may have deleted them as expired
// tokens. An outdated list is harmless, because Sync asks the host again.
func (t *Traces) Compare(credentials []string) {
	onHost := make(map[string]bool)
	for _, credential := range credentials {
		_, name, _ := strings.Cut(credential, "!")
		onHost[name] = true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if slices.ContainsFunc(t.written, func(trace Trace) bool { return !onHost[trace.name()] }) {
		t.doubts++
	}
}

// Sync compares the new decisions with the host's traces, and writes the missing ones if mayWrite is true. An old copy of the
// ledger must not write, because its traces would halt the newest copy.
func (t *Traces) Sync(ctx context.Context, mayWrite bool) error {
	if !wait.ForSlot(ctx, t.writing) {
		return ctx.Err()
	}
	defer func() { <-t.writing }()
	return errors.Join(t.findEarlier(ctx), t.write(ctx, mayWrite))
}

func (t *Traces) write(ctx context.Context, mayWrite bool) error {
	pending, err := t.catchUp(ctx)
	doubts := t.countDoubts()
	if err != nil || (len(pending) == 0 && doubts == 0 && t.confirmed) {
		return err
	}
	own, err := t.register.needed(ctx, slices.Concat(t.own, pending))
	if err != nil {
		return err
	}
	written, err := t.register.ensure(ctx, own, mayWrite)
	if err != nil {
		if errors.Is(err, errMissing) && !t.confirmed { // the host has answered, and lacks a trace from before this process
			t.note(own, 0)
		}
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.own, t.written, t.confirmed = own, written, true
	t.doubts -= doubts
	t.pending = t.pending[len(pending):] // other callers only append
	return nil
}

// findEarlier finds the decisions from before this process. Their traces may never have been written, or may get deleted.
func (t *Traces) findEarlier(ctx context.Context) error {
	if t.compared {
		return nil
	}

	refs, upTo, err := t.index(ctx)
	if err != nil {
		return err
	}

	slices.SortFunc(refs, func(a, b Ref) int { return cmp.Compare(b.Position, a.Position) })
	var earlier []Trace
	guests := 0
	for _, ref := range refs {
		if bin.IsStream(ref.Stream) {
			guests++
			if guests > MaxKeeps+1 { // one of these events may not be a keep
				continue
			}
		}

		e, _, err := eventAt(ctx, t.register.store, ref.Stream, ref.Revision)
		if _, damaged := errors.AsType[*eventstore.CorruptError](err); err != nil && !damaged {
			return err
		}
		traces, err := tracesOf(ctx, t.register.store, e)
		if err != nil {
			return err
		}
		earlier = append(earlier, traces...)
	}

	if err := t.readAfter(ctx, upTo, func(traces []Trace, _ eventstore.Position) { earlier = append(earlier, traces...) }); err != nil {
		return err
	}

	revocations, err := t.findRevocations(ctx)
	if err != nil {
		return err
	}

	t.own = slices.Concat(t.own, earlier, revocations)
	t.compared, t.confirmed = true, len(t.own) == 0
	return nil
}

// findRevocations returns the traces of all revoked callers. Their stream is short, so they need no index.
func (t *Traces) findRevocations(ctx context.Context) (all []Trace, _ error) {
	for e, err := range t.register.store.ReadStream(ctx, op.RevocationsStream, 0) {
		if err != nil && !errors.Is(err, eventstore.ErrStreamNotFound) {
			return nil, err
		}
		if callerIn(e) != "" {
			all = append(all, traceOf(e))
		}
	}
	return all, nil
}

// catchUp reads the new events, and returns the traces that the host may lack.
func (t *Traces) catchUp(ctx context.Context) ([]Trace, error) {
	t.mu.Lock()
	from := t.read
	t.mu.Unlock()
	err := t.readAfter(ctx, from, t.note)
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.pending), err
}

// readAfter notes the decisions after a position. It skips damaged events if the store can, because the audit reports those.
func (t *Traces) readAfter(ctx context.Context, from eventstore.Position, note func([]Trace, eventstore.Position)) error {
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
				return t.readAfter(ctx, from, note)
			}
		}
		if err != nil {
			return err
		}

		traces, err := tracesOf(ctx, store, e)
		if err != nil {
			return err
		}
		note(traces, e.Position)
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

func (t *Traces) countDoubts() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.doubts
}
