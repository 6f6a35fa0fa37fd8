//go:build unix

package files

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// TryLock locks a file, creating it if necessary, until release is called or the process ends. It
// fails if another process holds the lock.
func TryLock(name string) (release func(), err error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600) //nolint:gosec // the person names the file
	if err != nil {
		return nil, Error("write", name, err)
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == nil {
		// The previous holder may have renamed the file.
		held, heldErr := f.Stat()
		named, namedErr := os.Stat(name)
		if heldErr == nil && namedErr == nil && os.SameFile(held, named) {
			return func() { _ = f.Close() }, nil
		}
		err = syscall.EWOULDBLOCK
	}
	_ = f.Close()
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, fmt.Errorf("%s: another process is writing it", name)
	}
	return nil, Error("lock", name, err)
}
