// Package disktest lets a test fill the disk of a service's ledger and views.
//
// Only the views fail to write. A real ledger also keeps working for a while, because it allocates its log in advance. Other files,
// such as the high-water mark, aren't affected.
package disktest

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

// A Disk is the real disk, until a test fills it.
type Disk struct {
	filled  atomic.Pointer[filling]
	refused atomic.Int64
}

type filling struct {
	store config.Store
	free  config.ByteSize
}

// Run is bubbletest.Run with a disk that the test can fill.
func Run(t *testing.T, test func(t *testing.T, disk *Disk)) {
	t.Helper()
	disk := new(Disk)
	original := vfs.Default
	vfs.Default = fileSystem{original, disk}
	defer func() { vfs.Default = original }()

	// A database that has halted leaves goroutines behind on purpose. A bubble reports those with a panic, after its test.
	defer func() {
		r := recover()
		isExpected := disk.Refused() > 0 && strings.Contains(fmt.Sprint(r), "blocked goroutines remain")
		if r != nil && !isExpected {
			panic(r)
		}
	}()
	bubbletest.Run(t, func(t *testing.T) { test(t, disk) })
}

// Fill leaves so much free space to the folders of one service. With none, writes of its views fail.
func (d *Disk) Fill(c *config.Config, free config.ByteSize) { d.filled.Store(&filling{c.Store, free}) }

// Free undoes Fill.
func (d *Disk) Free() { d.filled.Store(nil) }

// Refused returns how many writes have failed.
func (d *Disk) Refused() int64 { return d.refused.Load() }

func (d *Disk) checkWrite(name string) error {
	f := d.filled.Load()
	if f == nil || f.free > 0 || !strings.HasPrefix(name, f.store.Views+string(filepath.Separator)) {
		return nil
	}

	d.refused.Add(1)
	return &fs.PathError{Op: "write", Path: name, Err: syscall.ENOSPC}
}

type fileSystem struct {
	vfs.FS

	disk *Disk
}

func (s fileSystem) GetDiskUsage(dir string) (vfs.DiskUsage, error) {
	usage, err := s.FS.GetDiskUsage(dir)
	f := s.disk.filled.Load()
	if f != nil && (dir == f.store.Views || dir == f.store.Embedded.Path) {
		usage.AvailBytes = uint64(f.free)
	}
	return usage, err
}

func (s fileSystem) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := s.FS.Create(name, c)
	if err != nil {
		return nil, err
	}
	return file{f, name, s.disk}, nil
}

func (s fileSystem) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := s.FS.ReuseForWrite(from, to, c)
	if err != nil {
		return nil, err
	}
	return file{f, to, s.disk}, nil
}

type file struct {
	vfs.File

	name string
	disk *Disk
}

func (f file) Write(b []byte) (int, error) {
	if err := f.disk.checkWrite(f.name); err != nil {
		return 0, err
	}
	return f.File.Write(b)
}

func (f file) WriteAt(b []byte, at int64) (int, error) {
	if err := f.disk.checkWrite(f.name); err != nil {
		return 0, err
	}
	return f.File.WriteAt(b, at)
}
