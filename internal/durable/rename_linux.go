package durable

import (
	"io/fs"

	"golang.org/x/sys/unix"
)

func renameExclusively(from, to string) error {
	if err := unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE); err != nil {
		return &fs.PathError{Op: "create", Path: to, Err: err}
	}
	return nil
}
