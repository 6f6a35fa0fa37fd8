// Package crashtest has a disk in memory on which tests cut the power while pebble is running.
package crashtest

import (
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A Disk is pebble's crashable file system, made safe to clone at any time.
//
// Pebble's Lock, Link and ReuseForWrite each take the same read lock twice. A clone that asks for the write lock in between
// deadlocks with them. So a clone waits for these three calls to end.
type Disk struct {
	*vfs.MemFS

	mu sync.Mutex
}

// NewDisk returns an empty disk.
func NewDisk() *Disk {
	return &Disk{MemFS: vfs.NewCrashableMem()} //nolint:forbidigo // Disk avoids the deadlock
}

// CrashClone returns what a crash would leave of the disk now.
func (d *Disk) CrashClone(cfg vfs.CrashCloneCfg) *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	return &Disk{MemFS: d.MemFS.CrashClone(cfg)}
}

// Lock implements [vfs.FS].
func (d *Disk) Lock(name string) (io.Closer, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.MemFS.Lock(name)
}

// Link implements [vfs.FS].
func (d *Disk) Link(from, to string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.MemFS.Link(from, to)
}

// ReuseForWrite implements [vfs.FS].
func (d *Disk) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.MemFS.ReuseForWrite(from, to, c)
}
