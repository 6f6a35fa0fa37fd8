package trace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
)

// MaxKeeps limits the traces of keeps to about a fifth of the host's file of users. The oldest go first.
const MaxKeeps = 500

// MaxRevocations does the same for the traces of revoked callers, which are less than half as long.
const MaxRevocations = 500

var errMissing = errors.New("a trace is missing")

// A register reads and writes the host's traces. It is not safe for concurrent use.
type register struct {
	store    journal.Ledger
	entries  host.Entries
	accepted map[string]eventstore.Position
	recorded map[string]eventstore.Position // by credential; an event never moves
}

func newRegister(store journal.Ledger, entries host.Entries, accepted map[string]eventstore.Position) register {
	return register{store, entries, accepted, make(map[string]eventstore.Position)}
}

// list returns the host's traces that the ledger has recorded or accepted. The others are never removed: they reveal another copy.
func (r register) list(ctx context.Context) (known []Trace, _ error) {
	all, err := r.entries.Entries(ctx)
	if err != nil {
		return nil, err
	}
	for _, credential := range all {
		at, found := r.recorded[credential]
		if !found {
			if at, found, err = entryPosition(ctx, r.store, credential); err != nil {
				return nil, err
			}
		}
		trace, _ := Parse(credential)
		if found {
			trace.position, r.recorded[credential] = at, at
		} else if trace.position, trace.lost = r.accepted[credential]; !trace.lost {
			continue
		}
		known = append(known, trace)
	}
	return known, nil
}

// ensure writes each of the given traces that the host needs and lacks, and removes the traces that it no longer needs. It
// returns those that the host then has.
func (r register) ensure(ctx context.Context, traces []Trace, mayWrite bool) ([]Trace, error) {
	onHost, err := r.list(ctx)
	if err != nil {
		return nil, err
	}
	needed, err := r.needed(ctx, slices.Concat(onHost, traces))
	if err != nil {
		return nil, err
	}

	redundant := make(map[string]string)
	for _, trace := range onHost {
		redundant[trace.name()] = trace.credential
	}

	// The newest comes first, because it halts every older copy.
	for _, trace := range needed {
		name := trace.name()
		if _, written := redundant[name]; written {
			delete(redundant, name)
			continue
		}

		if !mayWrite {
			return nil, fmt.Errorf("%w, and only a leader that has checked its ledger can write it", errMissing)
		}
		// If the ledger has moved, the trace would halt the service of the new store.
		if err := journal.ConfirmOpen(ctx, r.store); err != nil {
			return nil, err
		}
		if err := r.enter(ctx, trace); err != nil {
			return nil, fmt.Errorf("%w: %w", errMissing, err)
		}
	}

	// A trace is only removed after the host has confirmed the one that replaces it.
	for _, credential := range slices.Sorted(maps.Values(redundant)) {
		if mayWrite {
			err = errors.Join(err, r.entries.Forget(ctx, credential))
		}
	}
	return needed, err
}

// needed returns the traces that the host must have, the newest first. Those are the newest lasting trace of each
// subject, and the newest of all: a ledger that has its event has all earlier ones.
func (r register) needed(ctx context.Context, traces []Trace) (all []Trace, _ error) {
	traces = slices.DeleteFunc(traces, func(t Trace) bool { return t.cleanupOnly })
	// The trace of a policy comes before those of its keys.
	slices.SortStableFunc(traces, func(a, b Trace) int { return cmp.Or(cmp.Compare(b.position, a.position), cmp.Compare(a.Key, b.Key)) })

	newest, subjects := newestRecorded(traces), make(map[string]bool)
	keeps, revocations := 0, 0
	names := make(map[string]bool)
	for _, t := range traces {
		ended, err := t.hasEnded(ctx, r.store)
		if err != nil {
			return nil, err
		}
		if ended && t.lost { // renaming it would halt this ledger, which has only accepted its present name
			continue
		}

		t.Lasting = t.Lasting && !ended // this renames the trace, so that a restore doesn't repeat the ended decision
		subject := t.Stream + t.Key + t.Caller
		lasts := t.Lasting && !subjects[subject]
		// A lost policy has the position of its acceptance, but people may have changed the halted copy's policy before that.
		if lasts && !(t.lost && t.IsPolicy()) {
			subjects[subject] = true
		}
		if lasts && t.IsKeep() {
			keeps++
			lasts = keeps <= MaxKeeps
		}
		if lasts && t.Caller != "" {
			revocations++
			lasts = revocations <= MaxRevocations
		}

		if (lasts || t.position >= newest) && !names[t.name()] {
			all, names[t.name()] = append(all, t), true
		}
	}
	return all, nil
}

// newestRecorded returns the position of the newest trace whose decision is in the ledger, or 0. The traces of keys don't
// count, because one policy can need several.
func newestRecorded(traces []Trace) (newest eventstore.Position) {
	for _, t := range traces {
		if !t.lost && t.Key == "" {
			newest = max(newest, t.position)
		}
	}
	return newest
}

// entryPosition returns the position of the event that an entry on the host stands for. It returns false if the ledger lacks that
// exact event, or if the credential isn't an entry.
func entryPosition(ctx context.Context, store eventstore.Reader, credential string) (eventstore.Position, bool, error) {
	trace, ok := Parse(credential)
	if !ok {
		return 0, false, nil
	}
	e, found, err := eventAt(ctx, store, trace.Stream, trace.revision)
	return e.Position, found && digestOf(e) == trace.digest, err
}

func eventAt(ctx context.Context, store eventstore.Reader, stream string, revision uint64) (eventstore.Recorded, bool, error) {
	for e, err := range store.ReadStream(ctx, eventstore.StreamID(stream), eventstore.Revision(revision)) {
		if err != nil && !errors.Is(err, eventstore.ErrStreamNotFound) {
			return eventstore.Recorded{}, false, fmt.Errorf("read stream %s: %w", stream, err)
		}
		return e, err == nil, nil
	}
	return eventstore.Recorded{}, false, nil
}

// Unwitnessed filters out the entries whose events are in the ledger, and returns the remaining credentials.
func Unwitnessed(ctx context.Context, store eventstore.Reader, credentials []string) ([]string, error) {
	var rest []string
	for _, credential := range credentials {
		_, found, err := entryPosition(ctx, store, credential)
		if err != nil {
			return nil, err
		}
		if !found {
			rest = append(rest, credential)
		}
	}
	return rest, nil
}
