package failstop

import (
	"io"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A file halts its file system when a write or sync fails, and doesn't change after a halt.
type file struct {
	vfs.File
	fs   *FS
	name string
	log  bool // a log file, whose syncs are timed

	written atomic.Int64   // bytes that Write has passed on
	ahead   *preallocation // only of new log files
}

func (f *file) Write(b []byte) (int, error) {
	f.fs.blockIfHalted()
	if f.ahead != nil {
		f.ahead.extend(f, len(b))
	}
	n, err := f.File.Write(b)
	f.fs.haltOn("write "+f.name, err)
	f.written.Add(int64(n))
	return n, nil
}

func (f *file) WriteAt(b []byte, at int64) (int, error) {
	f.fs.blockIfHalted()
	n, err := f.File.WriteAt(b, at)
	f.fs.haltOn("write "+f.name, err)
	return n, nil
}

// Preallocate may fail without harm: not every file system supports it.
func (f *file) Preallocate(at, n int64) error {
	f.fs.blockIfHalted()
	return f.File.Preallocate(at, n)
}

func (f *file) Sync() error {
	f.fs.blockIfHalted()
	f.fs.haltOn("sync "+f.name, f.timed(f.File.Sync))
	return nil
}

func (f *file) SyncData() error {
	f.fs.blockIfHalted()
	f.fs.haltOn("sync "+f.name, f.timed(f.File.SyncData))
	return nil
}

func (f *file) SyncTo(n int64) (bool, error) {
	f.fs.blockIfHalted()
	full, err := f.File.SyncTo(n)
	f.fs.haltOn("sync "+f.name, err)
	return full, nil
}

func (f *file) Close() error {
	f.fs.blockIfHalted()
	f.fs.haltOn("close "+f.name, f.File.Close())
	return nil
}

// A limitedFile reads only the start of a file. ReadAt and Stat see all of it, but pebble copies logs with Read alone.
type limitedFile struct {
	vfs.File
	start io.Reader
}

func (f *limitedFile) Read(b []byte) (int, error) { return f.start.Read(b) }

// A backupFile belongs to a backup. Its writes fail once the backup is stopped.
type backupFile struct {
	vfs.File
	fs *FS
}

func (g *FS) createBackupFile(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := g.backupStopped(); err != nil {
		return nil, err
	}
	f, err := g.FS.Create(name, c)
	if err != nil {
		return nil, err
	}
	return &backupFile{File: f, fs: g}, nil
}

func (f *backupFile) Write(b []byte) (int, error) {
	if err := f.fs.backupStopped(); err != nil {
		return 0, err
	}
	return f.File.Write(b)
}

// A new log file is first filled with this many zeros. Each later fill adds as many bytes as the file has, up to len(zeros). Most
// commands append little.
const firstBytes = 64 << 10

var zeros [1 << 20]byte

// A preallocation tracks the zeros at the end of a new log file. An fsync of overwritten bytes
// is faster than one that also has to record a new file length. Pebble ignores the zeros: it
// also reuses old log files, and so expects foreign bytes after the end of the log.
type preallocation struct {
	end int64 // to where the file has bytes, if further
}

// extend writes zeros if the next n bytes exceed those written before. It ignores errors: if the
// disk has failed, writing the bytes themselves fails as well.
func (r *preallocation) extend(f *file, n int) {
	written := f.written.Load()
	if written+int64(n) <= r.end {
		return
	}
	from := max(written, r.end)
	more := min(max(from, firstBytes), int64(len(zeros)))
	if _, err := f.File.WriteAt(zeros[:more], from); err == nil {
		r.end = from + more
	}
}
