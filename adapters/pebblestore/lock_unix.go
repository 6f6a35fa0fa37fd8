//go:build unix

package pebblestore

import (
	"errors"
	"io"
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A lockingFS also locks the folder. Pebble's own lock belongs to the process: it doesn't stop a second Open through a link, and it
// ends as soon as a program that embeds writ has read the lock's file.
type lockingFS struct{ vfs.FS }

// Lock implements [vfs.FS].
func (l lockingFS) Lock(name string) (io.Closer, error) {
	folder, err := os.Open(l.PathDir(name))
	if err != nil {
		return nil, err
	}
	// A file system that can't lock folders still has Pebble's lock.
	if err := syscall.Flock(int(folder.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, errors.Join(err, folder.Close())
	}
	file, err := l.FS.Lock(name)
	if err != nil {
		return nil, errors.Join(err, folder.Close())
	}
	return bothLocks{file, folder}, nil
}

type bothLocks struct {
	file   io.Closer
	folder *os.File
}

func (b bothLocks) Close() error {
	err := b.file.Close()
	_ = syscall.Flock(int(b.folder.Fd()), syscall.LOCK_UN) // a child that is just starting shares the handle
	return errors.Join(err, b.folder.Close())
}
