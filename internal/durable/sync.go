package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
)

// ErrUnsynced means that a change has taken effect, but that a power cut may undo it.
var ErrUnsynced = errors.New("the change may not survive a power cut")

// Sync makes the names in a folder durable, or the content of a file. It does nothing where that is impossible: on Windows, on
// some network shares, and in a folder that the user may write in but not read.
func Sync(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}

	err := run(Step{Syncing, path}, func() error {
		f, err := os.Open(path) //nolint:gosec // the caller chooses the path
		if err != nil {
			return err
		}
		defer f.Close()
		return f.Sync()
	})
	if isUnsupported(err) {
		return nil
	}
	return err
}

// syncName makes a name, or its removal, durable.
func syncName(path string) error {
	if err := Sync(folderOf(path)); err != nil {
		return &fs.PathError{Op: "write", Path: path, Err: fmt.Errorf("%w: %w", ErrUnsynced, err)}
	}
	return nil
}

func syncTree(root string) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !(entry.IsDir() || entry.Type().IsRegular()) {
			return err
		}
		return Sync(path)
	})
}

// isUnsupported reports whether an error is one with which file systems and sandboxes refuse a call that they don't offer.
func isUnsupported(err error) bool {
	refusals := []error{errors.ErrUnsupported, fs.ErrPermission, syscall.EINVAL, syscall.EBADF, syscall.ENOTTY, syscall.ENOLCK}
	return slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
}
