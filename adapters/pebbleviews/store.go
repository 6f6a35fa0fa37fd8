package pebbleviews

import (
	"context"
	"iter"

	"github.com/writ-pve/writ/projections"
)

// A Store is an open folder of views. All methods but Reopen may be called concurrently.
type Store struct{ impl storeMethods }

// storeMethods hides pebble's types. If a Store named them, even in a private field or method, Go would compile
// hundreds of pebble's generic functions again in every package that can reach it.
type storeMethods interface {
	Close() error
	Halted() <-chan struct{}
	HaltReason() error
	IsDamaged() bool
	Reopen() error
	Verify(ctx context.Context) error
	View(name string) (*View, error)
}

// Close waits for running calls, makes all commits durable and releases the folder.
func (s *Store) Close() error { return s.impl.Close() }

// Halted is closed after a failed write. From then on every call fails. After Reopen, it returns a new channel.
func (s *Store) Halted() <-chan struct{} { return s.impl.Halted() }

// HaltReason returns why the store has halted, or nil.
func (s *Store) HaltReason() error { return s.impl.HaltReason() }

// Reopen waits for running calls, and opens the folder again. Existing views then work again. After an error the store is closed,
// and Reopen may be repeated. Don't call it concurrently with Close or itself.
//
// After a halt, the newest commits are lost, as in a crash. So every [projections.Runner] must have ended before the call: it would
// commit its next checkpoint on top of the gap. A halted database also keeps its memory and its open files until the process ends.
func (s *Store) Reopen() error { return s.impl.Reopen() }

// IsDamaged reports whether any read has found a damaged table since Open.
func (s *Store) IsDamaged() bool { return s.impl.IsDamaged() }

// Verify reads all tables on the disk, and returns [ErrDamaged] for the first one that is damaged.
func (s *Store) Verify(ctx context.Context) error { return s.impl.Verify(ctx) }

// View returns the view with a name of 1 to 64 characters: a-z, 0-9 and hyphen.
func (s *Store) View(name string) (*View, error) { return s.impl.View(name) }

// A View implements [projections.ViewStore]. In the database, its keys are prefixed with its name and a
// zero byte.
type View struct{ impl viewMethods }

// viewMethods hides pebble's types, as storeMethods does.
type viewMethods interface {
	Snapshot(ctx context.Context, read func(projections.ViewReader) error) error
	Get(ctx context.Context, key string) (value []byte, found bool, err error)
	Scan(ctx context.Context, prefix string) iter.Seq2[projections.Entry, error]
	ScanFrom(ctx context.Context, prefix, from string) iter.Seq2[projections.Entry, error]
	Commit(ctx context.Context, b projections.Batch) error
	Clear(ctx context.Context) error
}

// Snapshot implements [projections.ViewStore].
func (v *View) Snapshot(ctx context.Context, read func(projections.ViewReader) error) error {
	return v.impl.Snapshot(ctx, read)
}

// Get implements [projections.ViewStore].
func (v *View) Get(ctx context.Context, key string) (value []byte, found bool, err error) {
	return v.impl.Get(ctx, key)
}

// Scan implements [projections.ViewStore].
func (v *View) Scan(ctx context.Context, prefix string) iter.Seq2[projections.Entry, error] {
	return v.impl.Scan(ctx, prefix)
}

// ScanFrom implements [projections.ViewStore].
func (v *View) ScanFrom(ctx context.Context, prefix, from string) iter.Seq2[projections.Entry, error] {
	return v.impl.ScanFrom(ctx, prefix, from)
}

// Commit implements [projections.ViewStore]. It only waits for the disk when pebble's tables in memory are
// full. Then it ignores ctx, because an abandoned commit could still take effect later.
func (v *View) Commit(ctx context.Context, b projections.Batch) error { return v.impl.Commit(ctx, b) }

// Clear implements [projections.ViewStore].
func (v *View) Clear(ctx context.Context) error { return v.impl.Clear(ctx) }
