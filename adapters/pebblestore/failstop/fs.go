// Package failstop is a file system for pebble that stops changing after the first failed write.
package failstop

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// An FS is the file system that pebble writes to. After the first failed write it halts, and
// nothing in pebble's folder changes any more.
//
// Pebble can't handle such errors. For some it expects the process to end, for some it panics
// in its own goroutines or unlocks a mutex it doesn't hold, and others it retries at once, for
// ever. So pebble never sees the error: the call that failed doesn't return, nor does any later
// call that would change the folder. Reads still work. A few goroutines and their memory
// are lost until the process ends.
//
// Removals wait until ReleaseRemovals. Opening removes files that the manifest doesn't name, and
// if the manifest is damaged, those may hold the only copy of events.
//
// Files outside of the folder belong to a backup. Errors there only fail the backup.
type FS struct {
	vfs.FS
	// OnHalt gets the reason for a halt. It may be nil, and must not change once pebble uses the FS.
	OnHalt func(why error)
	dir    string // pebble's folder

	halted chan struct{} // closed by Halt
	syncs  syncTimes

	newestLog atomic.Pointer[file] // pebble closes a log before it begins the next

	mu           sync.Mutex // guards everything below
	why          error      // the first failure
	holdRemovals bool       // removals wait in held
	heldRemovals []string
	lock         io.Closer // of the folder, held for pebble
	lockErr      error     // why the folder can't be locked

	// backupStop returns an error once the current backup must end; nil between backups.
	backupStop func() error
}

// New returns an FS for the database in a folder of fs.
func New(fs vfs.FS, dir string) *FS {
	return &FS{FS: fs, dir: fs.PathJoin(dir), halted: make(chan struct{}), holdRemovals: true}
}

// outside reports whether a file is outside of the database's folder.
func (g *FS) outside(name string) bool {
	return g.PathJoin(name) != g.dir && g.PathDir(name) != g.dir
}

// SetBackupStop allows a backup until stop returns an error.
func (g *FS) SetBackupStop(stop func() error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.backupStop = stop
}

func (g *FS) backupStopped() error {
	g.mu.Lock()
	stop := g.backupStop
	g.mu.Unlock()
	if stop == nil {
		return ErrNoBackup
	}
	return stop()
}

// ErrNoBackup rejects files outside of the database's folder while no backup is running.
var ErrNoBackup = errors.New("no backup is running")

// Dir is the database's folder.
func (g *FS) Dir() string { return g.dir }

// Halted is closed by the first Halt.
func (g *FS) Halted() <-chan struct{} { return g.halted }

// Halt stops all further changes. Only the first reason is kept.
func (g *FS) Halt(why error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.why == nil {
		g.why = why
		close(g.halted)
		if g.OnHalt != nil {
			g.OnHalt(why)
		}
	}
}

// Reason returns why the FS has halted; nil if it hasn't.
func (g *FS) Reason() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.why
}

// blockIfHalted never returns after a halt.
func (g *FS) blockIfHalted() {
	select {
	case <-g.halted:
		select {}
	default:
	}
}

// haltOn halts on an error, and then never returns.
func (g *FS) haltOn(what string, err error) {
	if err != nil {
		g.Halt(fmt.Errorf("%s: %w", what, err))
		g.blockIfHalted()
	}
}

// ReleaseRemovals removes the held files. Later removals don't wait.
func (g *FS) ReleaseRemovals() error {
	g.mu.Lock()
	held := g.heldRemovals
	g.heldRemovals, g.holdRemovals = nil, false
	g.mu.Unlock()
	for _, name := range held {
		if err := g.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// UnlessHalted calls pebble, and returns even if a halt keeps the call from returning.
func (g *FS) UnlessHalted(call func() error) error {
	result := make(chan error, 1)
	go func() { result <- RecoverPanic(call) }()
	select {
	case err := <-result:
		return errors.Join(err, g.Reason())
	case <-g.halted:
		return g.Reason()
	}
}

// RecoverPanic turns a panic into an error. Pebble panics on errors it doesn't expect, for
// instance if it can't create a log file.
func RecoverPanic(call func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("pebble gave up: %v", r)
		}
	}()
	return call()
}

// Lock implements [vfs.FS]. It keeps the lock for Unlock, because after a halt pebble never
// releases it.
func (g *FS) Lock(name string) (io.Closer, error) {
	lock, err := g.FS.Lock(name)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lock, g.lockErr = lock, err
	if err != nil {
		return nil, err
	}
	return closerFunc(g.Unlock), nil
}

// LockError returns why the folder can't be locked; nil if it is locked.
func (g *FS) LockError() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lockErr
}

// Unlock releases the folder's lock. Later calls do nothing.
func (g *FS) Unlock() error {
	g.mu.Lock()
	lock := g.lock
	g.lock = nil
	g.mu.Unlock()
	if lock == nil {
		return nil
	}
	return lock.Close()
}

type closerFunc func() error

func (f closerFunc) Close() error { return f() }

// Remove implements [vfs.FS]. It doesn't halt on errors, because removed files aren't needed.
func (g *FS) Remove(name string) error {
	if g.outside(name) {
		return g.FS.Remove(name)
	}
	g.blockIfHalted()
	g.mu.Lock()
	if g.holdRemovals {
		g.heldRemovals = append(g.heldRemovals, name)
		g.mu.Unlock()
		return nil
	}
	g.mu.Unlock()
	return g.FS.Remove(name)
}

// Create implements [vfs.FS].
func (g *FS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if g.outside(name) {
		return g.createBackupFile(name, c)
	}
	g.blockIfHalted()
	if strings.HasPrefix(g.PathBase(name), "marker.") {
		// A marker names the current manifest. Pebble syncs the manifest but not its
		// folder entry. A crash could keep the marker and lose the manifest, and then the
		// ledger couldn't be opened.
		g.haltOn("sync "+g.PathDir(name), SyncDir(g.FS, g.PathDir(name)))
	}
	f, err := g.FS.Create(name, c)
	g.haltOn("create "+name, err)
	file := g.beginFile(f, name)
	if file.log {
		file.ahead = new(preallocation)
	}
	return file, nil
}

// ReuseForWrite implements [vfs.FS].
func (g *FS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	g.blockIfHalted()
	f, err := g.FS.ReuseForWrite(from, to, c)
	g.haltOn("create "+to, err)
	return g.beginFile(f, to), nil
}

// beginFile wraps a file that pebble writes from its start.
func (g *FS) beginFile(f vfs.File, name string) *file {
	begun := &file{File: f, fs: g, name: name, log: isLog(name)}
	if begun.log {
		g.newestLog.Store(begun)
	}
	return begun
}

// Open implements [vfs.FS]. For the newest log, it returns only the bytes that pebble has written so far.
//
// The rest of that file holds zeros or old records, and appends keep overwriting it. A backup that read further could copy
// zeros first and new records after them. Pebble rejects such a log as corrupt.
func (g *FS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	newest := g.newestLog.Load()
	f, err := g.FS.Open(name, o...)
	if err != nil || newest == nil || newest.name != name {
		return f, err
	}
	return &limitedFile{File: f, start: io.LimitReader(f, newest.written.Load())}, nil
}

// Rename implements [vfs.FS].
func (g *FS) Rename(from, to string) error {
	if g.outside(to) {
		return g.FS.Rename(from, to)
	}
	g.blockIfHalted()
	g.haltOn("rename "+from, g.FS.Rename(from, to))
	return nil
}

// OpenDir implements [vfs.FS].
func (g *FS) OpenDir(name string) (vfs.File, error) {
	f, err := g.FS.OpenDir(name)
	if err != nil || g.outside(name) {
		return f, err
	}
	return &file{File: f, fs: g, name: name}, nil
}

// MkdirAll implements [vfs.FS]. Backups hold complete writs, so only their owner may read them.
func (g *FS) MkdirAll(dir string, _ os.FileMode) error { return g.FS.MkdirAll(dir, 0o700) }

// Link implements [vfs.FS]. It always fails, and pebble then makes a copy. A backup that shared
// files with the ledger would share its damage.
func (g *FS) Link(_, _ string) error { return errors.ErrUnsupported }

// RemoveAll implements [vfs.FS].
func (g *FS) RemoveAll(name string) error {
	if g.outside(name) {
		return g.FS.RemoveAll(name)
	}
	g.blockIfHalted()
	return g.FS.RemoveAll(name)
}

// OpenReadWrite implements [vfs.FS].
func (g *FS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	g.blockIfHalted()
	f, err := g.FS.OpenReadWrite(name, c, o...)
	g.haltOn("open "+name, err)
	return &file{File: f, fs: g, name: name}, nil
}

// Unwrap implements [vfs.FS].
func (g *FS) Unwrap() vfs.FS { return g.FS }

// SyncDir makes a folder's entries durable.
func SyncDir(disk vfs.FS, dir string) error {
	d, err := disk.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// syncBounds are the upper bounds of the histogram's buckets.
var syncBounds = [...]time.Duration{
	50 * time.Microsecond, 100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond,
	50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond, time.Second, 10 * time.Second,
}

// syncTimes is a histogram of the log's fsyncs. An append waits for one or two of them.
type syncTimes struct {
	within [len(syncBounds) + 1]atomic.Uint64 // the last bucket has no bound
	total  atomic.Int64                       // nanoseconds
}

func (t *syncTimes) add(took time.Duration) {
	i := 0
	for i < len(syncBounds) && took > syncBounds[i] {
		i++
	}
	t.within[i].Add(1)
	t.total.Add(int64(took))
}

// SyncTimes returns the number of successful fsyncs of the log since the ledger was opened, how
// many of them took at most so many seconds, and their sum in seconds. It also works after a
// halt or Close.
func (g *FS) SyncTimes() (count uint64, within map[float64]uint64, sum float64) {
	t := &g.syncs
	within = make(map[float64]uint64, len(syncBounds))
	for i := range t.within {
		count += t.within[i].Load()
		if i < len(syncBounds) {
			within[syncBounds[i].Seconds()] = count
		}
	}
	return count, within, time.Duration(t.total.Load()).Seconds()
}

// isLog reports whether a file is one of pebble's log files.
func isLog(name string) bool { return filepath.Ext(name) == ".log" }

// timed calls sync, and records its duration for log files.
func (f *file) timed(sync func() error) error {
	if !f.log {
		return sync()
	}
	began := time.Now()
	err := sync()
	if err == nil {
		f.fs.syncs.add(time.Since(began))
	}
	return err
}

// A Logger receives pebble's log.
type Logger struct {
	Log *slog.Logger
	FS  *FS
}

// Infof implements pebble.Logger.
func (l *Logger) Infof(format string, args ...any) {
	l.Log.Debug("pebble: " + fmt.Sprintf(format, args...))
}

// Errorf implements pebble.Logger.
func (l *Logger) Errorf(format string, args ...any) {
	l.Log.Warn("pebble: " + fmt.Sprintf(format, args...))
}

// Fatalf is called when pebble can't continue and expects the process to end. After it returns, pebble continues, and
// a commit whose fsync failed returns nil. So Fatalf halts the files, and callers check for a halt before they believe
// pebble.
func (l *Logger) Fatalf(format string, args ...any) {
	why := fmt.Sprintf(format, args...)
	l.FS.Halt(errors.New(why))
	l.Log.Error("pebble stopped", "err", why)
}
