// Package pebbleviews keeps the views of projections in a folder, in a pebble database. [Open] opens the
// folder, and [Store.View] returns the projections.ViewStore of one projection.
//
// Views can be rebuilt from the ledger, so commits don't wait for the disk. A crash can lose the newest
// commits of all views, but never parts of a commit or commits in the middle. Each commit includes
// its checkpoint, so the projection continues from there.
//
// Every block has a checksum, so damage causes errors. Deleting the folder always helps, and costs
// the time of a rebuild. After a failed write, every call returns an error until [Store.Reopen].
package pebbleviews

import (
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/adapters/pebblestore/failstop"
)

// Options of a store. The zero value is for production.
type Options struct {
	// Logger also receives pebble's messages, most of them at debug level. Nil: nothing is logged.
	Logger *slog.Logger
	// CacheBytes is the memory for blocks read from disk, besides the tables in memory. 0: 4 MiB.
	CacheBytes int64
	// MemTableBytes is the size of a table in memory. 0: 8 MiB.
	MemTableBytes uint64
	// FS replaces the disk in tests. Nil: the operating system's.
	FS vfs.FS
}

func (o Options) withDefaults() Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.CacheBytes <= 0 {
		o.CacheBytes = 4 << 20
	}
	if o.MemTableBytes == 0 {
		o.MemTableBytes = 8 << 20
	}
	if o.FS == nil {
		o.FS = vfs.Default
	}
	return o
}

// A store implements [Store].
type store struct {
	dir     string
	options Options
	damaged atomic.Bool // a read has found a damaged table

	// Close waits for calls, because a closed db must not be called.
	calls  sync.WaitGroup
	mu     sync.Mutex // guards what follows, and calls.Add
	closed bool
	// These only change while the store is closed. So a call reads them without the lock, and uses one database from start to end.
	db *pebble.DB
	fs *failstop.FS
}

// begin registers a call into db, which ends with calls.Done. Calls may be nested, for instance a commit
// during a scan.
func (s *store) begin() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return ErrClosed
	}
	s.calls.Add(1)
	return nil
}

// ErrClosed is returned by all calls after Close.
var ErrClosed = errors.New("view store closed")

// Open opens a folder of views, or creates it in a missing or empty folder. It rejects a folder with other
// content, another format, or damage, and one that is open in another process. It doesn't change
// rejected folders.
func Open(dir string, o Options) (*Store, error) {
	s := &store{dir: dir, options: o.withDefaults(), closed: true}
	if err := s.open(); err != nil {
		return nil, err
	}
	return &Store{s}, nil
}

// open opens the database of a closed store.
func (s *store) open() error {
	dir, o := s.dir, s.options
	if err := prepare(o.FS, dir); err != nil {
		return fmt.Errorf("open views %s: %w", dir, err)
	}

	in := o.FS.PathJoin(dir, databaseIn)
	h := failstop.New(o.FS, in)
	h.OnHalt = func(why error) { o.Logger.Error("views stopped", "err", why) }
	if err := h.ReleaseRemovals(); err != nil { // none is held yet, and none will be
		return err
	}

	var db *pebble.DB
	err := unlessHalted(h, func() (err error) {
		options := pebbleOptions(o, h)
		options.AddEventListener(pebble.EventListener{DataCorruption: func(pebble.DataCorruptionInfo) { s.damaged.Store(true) }})
		db, err = pebble.Open(in, options)
		return err
	})
	switch {
	case err == nil:
		s.mu.Lock()
		defer s.mu.Unlock()
		s.db, s.fs, s.closed = db, h, false
		return nil
	case h.LockError() != nil:
		return fmt.Errorf("open views %s: another process holds the folder: stop that one, or use another folder (%v)", dir, err)
	case h.Reason() != nil:
		return errors.Join(fmt.Errorf("open views %s: the disk refused a write: %v", dir, err), h.Unlock())
	}

	// Not %w, to hide pebble's error types.
	if pebble.IsCorruptionError(err) {
		err = fmt.Errorf("%w: %v", ErrDamaged, err)
	} else {
		err = own(err)
	}
	err = fmt.Errorf("open views %s: %w: delete the folder, the views are built again from the ledger", dir, err)
	return errors.Join(err, h.Unlock())
}

// unlessHalted calls pebble. After a panic pebble may hold its own locks for ever, so nothing may call it again.
func unlessHalted(h *failstop.FS, call func() error) error {
	return h.UnlessHalted(func() error {
		defer func() {
			if r := recover(); r != nil {
				h.Halt(fmt.Errorf("pebble gave up: %v", r))
			}
		}()
		return call()
	})
}

func pebbleOptions(o Options, h *failstop.FS) *pebble.Options {
	p := &pebble.Options{
		FS: h,
		// Pebble counts two tables in memory as part of its cache: the one being written,
		// and the one being flushed or kept for reuse.
		CacheSize:    o.CacheBytes + 2*int64(o.MemTableBytes),
		MemTableSize: o.MemTableBytes,
		// Pinned, because pebble's default changes with its version. This version distinguishes
		// damage in the middle of the log from a tail torn by a crash.
		FormatMajorVersion: pebble.FormatWALSyncChunks,
		// Opening reads the whole manifest. By default it grows to 128 MiB, which takes
		// seconds to read. With 1, pebble rewrites it when the changes outweigh the content.
		MaxManifestFileSize: 1,
		Logger:              &failstop.Logger{Log: o.Logger, FS: h},
		EventListener: &pebble.EventListener{
			// Pebble would retry at once, for ever.
			BackgroundError: func(err error) { h.Halt(fmt.Errorf("background work: %w", err)) },
			DataCorruption: func(info pebble.DataCorruptionInfo) {
				o.Logger.Error("views damaged on disk, delete the folder to build them again", "file", info.Path, "err", info.Details)
			},
		},
	}

	// Many keys are random, so each compaction rewrites most of the next level. With pebble's own thresholds, that work grows
	// faster than the ledger during a rebuild. Tables that are scanned often are still merged early.
	p.L0CompactionThreshold = 40
	p.L0StopWritesThreshold = 80

	for i := range p.Levels {
		p.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	// Pebble's Get doesn't use the filters of the lowest level.
	p.Levels[len(p.Levels)-1].FilterPolicy = pebble.NoFilterPolicy

	// The same as pebble's own scheduler, but without a ticker that wakes up ten times a second. Only
	// several compactions at a time need the ticker.
	p.Experimental.CompactionScheduler = pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest()
	return p
}

func (s *store) Close() error {
	s.mu.Lock()
	was := s.closed
	s.closed = true
	s.mu.Unlock()
	if was {
		return nil
	}
	s.calls.Wait()
	err := s.fs.Reason()
	if err == nil {
		err = unlessHalted(s.fs, s.db.Close)
	}
	if err == nil {
		return nil
	}
	// A halted database can't be closed. This process can't change the folder any more, so
	// another one may open it.
	return errors.Join(fmt.Errorf("close views %s: %w", s.dir, err), s.fs.Unlock())
}

func (s *store) Reopen() error {
	// Close waits for the readers of the old database, whose files the new one deletes. Its error only repeats the halt.
	_ = s.Close()
	return s.open()
}

func (s *store) IsDamaged() bool { return s.damaged.Load() }

func (s *store) Halted() <-chan struct{} { return s.newestFS().Halted() }

func (s *store) HaltReason() error { return s.newestFS().Reason() }

func (s *store) newestFS() *failstop.FS {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fs
}

var viewName = regexp.MustCompile(`^[a-z0-9-]+$`)

func (s *store) View(name string) (*View, error) {
	if len(name) > 64 || !viewName.MatchString(name) {
		return nil, fmt.Errorf("view %.80q: a name is 1 to 64 of a-z, 0-9 and hyphen", name)
	}
	return &View{&view{store: s, name: name, lower: []byte(name + "\x00"), upper: []byte(name + "\x01")}}, nil
}
