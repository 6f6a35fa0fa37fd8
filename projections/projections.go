// Package projections keeps read models: views of the ledger that answer one
// kind of question quickly.
//
// A view is never the source of truth. It lags behind the ledger, can be deleted
// at any time, and is then rebuilt from the first event. No view decides whether
// an op may run: that depends on the revision at which its events are appended.
//
// A [Runner] feeds one [Projection] from the ledger into one [ViewStore]. The
// changes that an event makes are committed together with the checkpoint, so a
// crash or a commit with an unknown outcome neither skips nor repeats an event. A
// [Replay] reads the ledger once for all runners whose views are empty.
// [Runner.ReadCurrent] makes up for the lag, for readers that must not miss an event.
//
// An event that can't be decoded affects only its own op: the views mark that op
// as corrupt (see [Track]) and continue.
//
// Package viewtest holds the contract of a ViewStore as tests, and an in-memory
// implementation.
package projections

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// A Projection defines what a view holds. Its methods must be safe for concurrent
// use if the view is read with [Runner.ReadCurrent].
type Projection interface {
	// Name identifies the view. It never changes.
	Name() string

	// Format is the version of the view's keys and values. A view of another
	// format is cleared and rebuilt.
	Format() int

	// Filter selects the streams that matter.
	Filter() eventstore.Filter

	// Apply changes the view by one event. The result depends only on the event and
	// the view, so a rebuild produces the same view.
	//
	// Apply returns an error only if the view can't be read. The event is then
	// applied again later.
	Apply(ctx context.Context, view *Changes, e Event) error
}

// An Event is an event of the ledger. Several projections may get the same one, so they must
// not modify it, nor what DecodeOp returns.
type Event struct {
	eventstore.Recorded

	decoded op.Event // nil unless a Replay has decoded it
}

// DecodeOp returns the result of [op.Decode] for an event of an op's stream.
func (e Event) DecodeOp() (op.Event, error) {
	if e.decoded != nil {
		return e.decoded, nil
	}
	return op.Decode(e.Type, e.Data)
}

// A ViewReader reads a view. All methods may be called concurrently.
type ViewReader interface {
	// Get returns a key's value, which belongs to the caller; false if there is none.
	Get(ctx context.Context, key string) (value []byte, found bool, err error)

	// Scan returns a snapshot of the entries whose key begins with a prefix, in byte
	// order. An error comes as the last element, with a zero entry.
	Scan(ctx context.Context, prefix string) iter.Seq2[Entry, error]

	// ScanFrom is Scan starting at the key from. Skipped entries cost nothing.
	ScanFrom(ctx context.Context, prefix, from string) iter.Seq2[Entry, error]
}

// A ViewStore holds one view: keys in order, each with a value. All methods
// may be called concurrently; only one Runner at a time may commit or clear.
type ViewStore interface {
	ViewReader

	// Snapshot calls read with a snapshot of the view, which is invalid afterwards,
	// and returns its error.
	Snapshot(ctx context.Context, read func(ViewReader) error) error

	// Commit applies a batch atomically. After an error the outcome is unknown.
	//
	// A crash may lose the newest commits, but never an earlier one without those
	// that follow it.
	Commit(ctx context.Context, b Batch) error

	// Clear is a commit that removes everything.
	Clear(ctx context.Context) error
}

// An Entry is a key with its value.
type Entry struct {
	Key   string
	Value []byte
}

// A Batch holds the changes of one commit. Each key occurs once.
type Batch struct {
	Set    []Entry
	Delete []string
}

// reserved is the prefix of this package's own keys.
const reserved = "!"

// Changes collects changes to a view until they are committed. Reads see them.
type Changes struct {
	under Getter
	set   map[string]change
}

// A change holds bytes, or a value that isn't encoded yet. With neither, its key is to be deleted.
type change struct {
	data  []byte
	value any
}

func (c change) bytes() ([]byte, error) {
	if c.value != nil {
		return op.Marshal(c.value)
	}
	return c.data, nil
}

// A Getter reads single keys of a view.
type Getter interface {
	Get(ctx context.Context, key string) ([]byte, bool, error)
}

func newChanges(under Getter) *Changes {
	return &Changes{under: under, set: make(map[string]change)}
}

// Get returns a key's value, which must not be modified; false if there is none.
func (c *Changes) Get(ctx context.Context, key string) ([]byte, bool, error) {
	if v, ok := c.set[key]; ok {
		data, err := v.bytes()
		return data, data != nil, err
	}
	return c.under.Get(ctx, key)
}

// Set stores a value, which must not be modified afterwards. Keys that begin with "!"
// belong to the runner.
func (c *Changes) Set(key string, value []byte) {
	mustBeFree(key)
	if value == nil {
		value = []byte{}
	}
	c.set[key] = change{data: value}
}

// SetValue is Set for a value that is only encoded as JSON at the commit. A replay changes an op's row several times before that.
func (c *Changes) SetValue(key string, value any) {
	mustBeFree(key)
	c.set[key] = change{value: value}
}

// Value returns what SetValue has stored since the last commit, or nil. The value must not be modified.
func (c *Changes) Value(key string) any {
	v, changed := c.set[key]
	if under, ok := c.under.(*Changes); ok && !changed {
		return under.Value(key)
	}
	return v.value
}

// Row reads a value that was stored as JSON from a [ViewReader] or from [Changes]. It returns the zero value for a missing key.
func Row[T any](ctx context.Context, view Getter, key string) (row T, _ error) {
	if changes, ok := view.(*Changes); ok {
		if uncommitted, ok := changes.Value(key).(T); ok {
			return uncommitted, nil
		}
	}

	data, found, err := view.Get(ctx, key)
	if err != nil || !found {
		return row, err
	}
	return decodeRow[T](data)
}

// EachRow visits the values under a prefix that were stored as JSON, each with the rest of its key.
func EachRow[T any](ctx context.Context, view ViewReader, prefix string, visit func(key string, row T)) error {
	for e, err := range view.Scan(ctx, prefix) {
		if err != nil {
			return err
		}

		row, err := decodeRow[T](e.Value)
		if err != nil {
			return err
		}
		visit(e.Key[len(prefix):], row)
	}
	return nil
}

func decodeRow[T any](data []byte) (row T, _ error) {
	if err := op.Unmarshal(data, &row); err != nil {
		return row, fmt.Errorf("an entry of the view can't be read, rebuild the view: %w", err)
	}
	return row, nil
}

// Delete removes a key, if it exists.
func (c *Changes) Delete(key string) {
	mustBeFree(key)
	c.set[key] = change{}
}

func mustBeFree(key string) {
	if key == "" || strings.HasPrefix(key, reserved) {
		panic(fmt.Sprintf("projections: internal error: a projection uses the key %q", key))
	}
}

// batch returns all changes, in key order.
func (c *Changes) batch() (Batch, error) {
	var b Batch
	for _, key := range slices.Sorted(maps.Keys(c.set)) {
		v, err := c.set[key].bytes()
		if err != nil {
			return b, err
		}

		if v != nil {
			b.Set = append(b.Set, Entry{Key: key, Value: v})
		} else {
			b.Delete = append(b.Delete, key)
		}
	}
	return b, nil
}
