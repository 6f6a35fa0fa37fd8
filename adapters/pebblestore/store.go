package pebblestore

import (
	"context"
	"iter"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A Store is an open ledger. It implements [eventstore.Store].
type Store struct{ impl storeMethods }

// storeMethods hides pebble's types. If a Store named them, even in a private field or method, Go would compile
// hundreds of pebble's generic functions again in every package that can reach it.
type storeMethods interface {
	Append(ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed) (eventstore.Appended, error)
	Backup(ctx context.Context, dir string) (eventstore.Position, error)
	CompactionSpace() (uint64, error)
	DiskSpace() (free, total uint64, err error)
	ReadAll(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Recorded, error]
	Subscribe(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Notice, error]
	Halted() <-chan struct{}
	SyncTimes() (count uint64, within map[float64]uint64, sum float64)
	HaltReason() error
	LedgerID() eventstore.LedgerID
	Finish() error
	RaiseFormat() error
	Close() error
	Head(ctx context.Context, stream eventstore.StreamID) (eventstore.Recorded, error)
	ReadStream(ctx context.Context, stream eventstore.StreamID, from eventstore.Revision) iter.Seq2[eventstore.Recorded, error]
	EventFrom(ctx context.Context, p eventstore.Position) (eventstore.Recorded, error)
	Newest(ctx context.Context) (eventstore.Position, error)
	Step(after eventstore.Cursor) (eventstore.Cursor, bool)
	Verify(ctx context.Context) error
}

// Append implements [eventstore.Appender].
func (s *Store) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	return s.impl.Append(ctx, stream, expected, events...)
}

// Backup writes a copy of the ledger into a folder that is empty or doesn't exist, and returns
// the position of the copy's last event. The ledger stays in use. The copy is a ledger with the same
// id, and holds at least every event that was acknowledged before the call. When Backup returns
// nil, the copy is durable and has been read completely. It shares no files with the ledger.
//
// After an error, at most an empty folder remains. A crash may leave files that Open rejects. A
// failed backup doesn't affect the ledger. Only one backup can run at a time, and Close waits for it.
//
// A service that runs on the copy may not know all spent nonces.
func (s *Store) Backup(ctx context.Context, dir string) (eventstore.Position, error) {
	return s.impl.Backup(ctx, dir)
}

// CompactionSpace returns how many bytes of free disk space compactions may still need, at most
// [MaxCompactionBytes]. With less free space there are no compactions, and in the end appends
// wait. It looks at every table, which is too slow to do for each op.
func (s *Store) CompactionSpace() (uint64, error) { return s.impl.CompactionSpace() }

// DiskSpace returns how many bytes of the ledger's disk are free, and its size. An append that
// finds no space halts the store, so callers keep a reserve to record how ops in progress end.
func (s *Store) DiskSpace() (free, total uint64, err error) { return s.impl.DiskSpace() }

// ReadAll implements [eventstore.Reader].
func (s *Store) ReadAll(
	ctx context.Context, after eventstore.Cursor, filter eventstore.Filter,
) iter.Seq2[eventstore.Recorded, error] {
	return s.impl.ReadAll(ctx, after, filter)
}

// Subscribe implements [eventstore.Subscriber].
func (s *Store) Subscribe(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Notice, error] {
	return s.impl.Subscribe(ctx, after, filter)
}

// Halted is closed after a failed write or sync, or when damage was found. From then on
// every append fails, and reads return what is durable and undamaged. To continue, restart
// the process. HaltReason returns the cause.
func (s *Store) Halted() <-chan struct{} { return s.impl.Halted() }

// SyncTimes returns a histogram of the log's fsyncs; see [failstop.FS.SyncTimes].
func (s *Store) SyncTimes() (count uint64, within map[float64]uint64, sum float64) {
	return s.impl.SyncTimes()
}

// HaltReason returns why the store has halted, or nil. If the ledger is damaged, the error
// is an *eventstore.CorruptError.
func (s *Store) HaltReason() error { return s.impl.HaltReason() }

// LedgerID implements [eventstore.Store].
func (s *Store) LedgerID() eventstore.LedgerID { return s.impl.LedgerID() }

// Finish records that a copy is complete: see [Options.Unfinished]. It is idempotent.
func (s *Store) Finish() error { return s.impl.Finish() }

// RaiseFormat makes programs of a lower format refuse the folder and its later backups. It is idempotent.
func (s *Store) RaiseFormat() error { return s.impl.RaiseFormat() }

// Close finishes the appends in progress, ends everything else with ErrClosed, and releases
// the folder. If the store has halted, Close returns the reason and leaves the folder as it
// is. Pebble's memory is then lost until the process ends.
func (s *Store) Close() error { return s.impl.Close() }

// Head implements [eventstore.Reader].
func (s *Store) Head(ctx context.Context, stream eventstore.StreamID) (eventstore.Recorded, error) {
	return s.impl.Head(ctx, stream)
}

// ReadStream implements [eventstore.Reader].
func (s *Store) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	return s.impl.ReadStream(ctx, stream, from)
}

// EventFrom implements [eventstore.Reader].
func (s *Store) EventFrom(ctx context.Context, p eventstore.Position) (eventstore.Recorded, error) {
	return s.impl.EventFrom(ctx, p)
}

// Newest implements [eventstore.Reader].
func (s *Store) Newest(ctx context.Context) (eventstore.Position, error) { return s.impl.Newest(ctx) }

// Step implements [eventstore.Stepper].
func (s *Store) Step(after eventstore.Cursor) (eventstore.Cursor, bool) { return s.impl.Step(after) }

// Verify reads the whole ledger. It checks the checksum of each block, and that
//
//   - every position up to the end holds one event, except in gaps that Import left;
//   - the revisions of every stream start at 0 and have no gap;
//   - the index by position and the streams agree.
//
// Otherwise the store halts, and the error is an *eventstore.CorruptError. Verify can run while
// the store is in use, and delays Close.
func (s *Store) Verify(ctx context.Context) error { return s.impl.Verify(ctx) }
