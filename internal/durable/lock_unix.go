//go:build unix

package durable

import (
	"io/fs"
	"os"
	"syscall"
)

// LockFolder waits for a folder's lock, and holds it until unlock is called or the process ends. Hold it from reading a file to
// replacing it, but never while waiting for a person. A second call for the same folder waits, even in the same process.
//
// It locks nothing if the file system has no locks, or if the user may not read the folder.
func LockFolder(path string) (unlock func(), err error) {
	f, err := os.Open(path) //nolint:gosec // the caller chooses the folder
	if isUnsupported(err) {
		return func() {}, nil
	}
	if err != nil {
		return nil, err
	}

	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil && !isUnsupported(err) {
		_ = f.Close()
		return nil, &fs.PathError{Op: "lock", Path: path, Err: err}
	}
	return func() { _ = f.Close() }, nil
}
