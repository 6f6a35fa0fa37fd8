// Package pebbleviews keeps the views of projections in a folder, in a pebble database. [Open] opens the
// folder, and [Store.View] returns the projections.ViewStore of one projection.
//
// Views can be rebuilt from the ledger, so commits don't wait for the disk. A crash can lose the newest
// commits of all views, but never parts of a commit or commits in the middle. Each commit includes
// its checkpoint, so the projection continues from there.
//
// Every block has a checksum, so damage causes errors. Deleting the folder always helps, and costs
// the time of a rebuild. After a failed write, every call returns an error until the store is opened
// again.
package pebbleviews

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"regexp"
	"strings"
	"sync"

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
	dir string
	db  *pebble.DB
	fs  *failstop.FS

	// Close waits for calls, because a closed db must not be called.
	calls  sync.WaitGroup
	mu     sync.Mutex // guards closed and calls.Add
	closed bool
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

// Files in the folder.
const (
	markerFile = "writ-views"
	markerText = "writ views\nformat 1\n"
	databaseIn = "db"
)

// ErrClosed is returned by all calls after Close.
var ErrClosed = errors.New("view store closed")

// Open opens a folder of views, or creates it in a missing or empty folder. It rejects a folder with other
// content, another format, or damage, and one that is open in another process. It doesn't change
// rejected folders.
func Open(dir string, o Options) (*Store, error) {
	o = o.withDefaults()
	if err := prepare(o.FS, dir); err != nil {
		return nil, fmt.Errorf("open views %s: %w", dir, err)
	}

	in := o.FS.PathJoin(dir, databaseIn)
	h := failstop.New(o.FS, in)
	h.OnHalt = func(why error) { o.Logger.Error("views stopped", "err", why) }
	if err := h.ReleaseRemovals(); err != nil { // none is held yet, and none will be
		return nil, err
	}

	var db *pebble.DB
	err := unlessHalted(h, func() (err error) {
		db, err = pebble.Open(in, pebbleOptions(o, h))
		return err
	})
	switch {
	case err == nil:
		return &Store{&store{dir: dir, db: db, fs: h}}, nil
	case h.LockError() != nil:
		return nil, fmt.Errorf("open views %s: another process holds the folder: stop that one, or use another folder (%v)", dir, err)
	case h.Reason() != nil:
		return nil, errors.Join(fmt.Errorf("open views %s: the disk refused a write: %v", dir, err), h.Unlock())
	}

	// Not %w, to hide pebble's error types.
	err = fmt.Errorf("open views %s: %v: delete the folder, the views are built again from the ledger", dir, err)
	return nil, errors.Join(err, h.Unlock())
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

// prepare creates the marker file, or checks it.
func prepare(disk vfs.FS, dir string) error {
	names, err := disk.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	marker, next := disk.PathJoin(dir, markerFile), disk.PathJoin(dir, markerFile+".next")
	text, err := readFile(disk, marker)
	switch {
	case err == nil && text == markerText:
		return nil
	case err == nil && strings.HasPrefix(text, "writ views\n"):
		return fmt.Errorf("it has another format than this program's: delete the folder, the views are built again from the ledger")
	case err == nil:
		return fmt.Errorf("%s in it is not a marker of writ's views: use another folder", markerFile)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}

	for _, name := range names {
		// A crash during prepare can leave this file.
		if name != markerFile+".next" {
			return fmt.Errorf("it holds %q and is not a folder of views: use another one, or an empty one", name)
		}
	}

	if err := makeFolder(disk, dir); err != nil {
		return err
	}
	f, err := disk.Create(next, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if _, err = f.Write([]byte(markerText)); err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}

	if err := disk.Rename(next, marker); err != nil {
		return err
	}
	// Otherwise a crash could leave a database without marker, which Open rejects.
	return failstop.SyncDir(disk, dir)
}

// makeFolder durably creates a folder and its parents.
func makeFolder(disk vfs.FS, dir string) error {
	_, err := disk.Stat(dir)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	above := disk.PathDir(dir)
	if above != dir {
		if err := makeFolder(disk, above); err != nil {
			return err
		}
	}
	if err := disk.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return failstop.SyncDir(disk, above)
}

func readFile(disk vfs.FS, name string) (string, error) {
	f, err := disk.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, 4096))
	return string(b), err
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

var viewName = regexp.MustCompile(`^[a-z0-9-]+$`)

func (s *store) View(name string) (*View, error) {
	if len(name) > 64 || !viewName.MatchString(name) {
		return nil, fmt.Errorf("view %.80q: a name is 1 to 64 of a-z, 0-9 and hyphen", name)
	}
	return &View{&view{store: s, name: name, lower: []byte(name + "\x00"), upper: []byte(name + "\x01")}}, nil
}
