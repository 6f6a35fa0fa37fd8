package projections

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
)

// maxMissing limits how many events one reader applies in memory.
const maxMissing = 10_000

// ReadCurrent is Read with a view that holds every event recorded before the call. It waits for a build, and then applies the
// missing events in memory. After an error it doesn't call f, so a key that f misses is really absent.
//
// After LimitWaits, all that takes no longer than the patience, and a view that is far behind fails with a *BehindError.
func (r *Runner) ReadCurrent(ctx context.Context, f func(view ViewReader, applied eventstore.Cursor) error) error {
	if r.patience == 0 {
		return r.AwaitCurrent(ctx, f)
	}

	ctx, cancel := context.WithTimeout(ctx, r.patience)
	defer cancel()
	return r.readCurrent(ctx, limited, f)
}

// AwaitCurrent is ReadCurrent without limits. It is for recovery, which has no caller to answer.
func (r *Runner) AwaitCurrent(ctx context.Context, f func(view ViewReader, applied eventstore.Cursor) error) error {
	return r.readCurrent(ctx, unlimited, f)
}

func (r *Runner) readCurrent(ctx context.Context, isLimited bool, f func(ViewReader, eventstore.Cursor) error) error {
	// The rows and the cursor come from one snapshot, so a concurrent commit neither hides nor repeats an event.
	return r.readCaughtUp(ctx, isLimited, func(stored ViewReader, applied eventstore.Cursor) error {
		changes := newChanges(stored)
		missing := 0
		for e, err := range r.store.ReadAll(ctx, applied, r.projection.Filter()) {
			if err == nil {
				err = r.projection.Apply(ctx, changes, Event{Recorded: e})
			}

			isTooSlow := missing > 0 && errors.Is(ctx.Err(), context.DeadlineExceeded) // without any event, the ledger is at fault
			if isLimited && (missing == maxMissing || isTooSlow) {
				return &BehindError{View: r.projection.Name(), lags: true}
			}
			if err != nil {
				return fmt.Errorf("view %s: read the newest events: %w", r.projection.Name(), err)
			}

			applied = eventstore.After(e.Position)
			missing++
		}

		return f(overlay{changes, stored}, applied)
	})
}

// An overlay is a snapshot with uncommitted changes on top.
type overlay struct {
	changes *Changes
	stored  ViewReader
}

func (o overlay) Get(ctx context.Context, key string) ([]byte, bool, error) {
	value, found, err := o.changes.Get(ctx, key)
	return slices.Clone(value), found, err
}

func (o overlay) Scan(ctx context.Context, prefix string) iter.Seq2[Entry, error] {
	return o.ScanFrom(ctx, prefix, prefix)
}

func (o overlay) ScanFrom(ctx context.Context, prefix, from string) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		changed := slices.DeleteFunc(slices.Sorted(maps.Keys(o.changes.set)), func(key string) bool {
			return key < from || !strings.HasPrefix(key, prefix)
		})
		yieldChanged := func(key string) bool {
			value, exists, err := o.Get(ctx, key)
			if err != nil {
				yield(Entry{}, err)
				return false
			}
			return !exists || yield(Entry{Key: key, Value: value}, nil)
		}

		// Both lists are sorted, so merging them keeps the keys in order.
		for e, err := range o.stored.ScanFrom(ctx, prefix, from) {
			if err != nil {
				yield(Entry{}, err)
				return
			}
			for ; len(changed) > 0 && changed[0] <= e.Key; changed = changed[1:] {
				if !yieldChanged(changed[0]) {
					return
				}
			}
			if _, replaced := o.changes.set[e.Key]; !replaced && !yield(e, nil) {
				return
			}
		}

		for _, key := range changed {
			if !yieldChanged(key) {
				return
			}
		}
	}
}
