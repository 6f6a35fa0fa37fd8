package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Move syncs a file or a whole folder, and then renames it. It fails with [fs.ErrExist] if the new name is taken.
func Move(from, to string) error {
	from, to = withoutSlash(from), withoutSlash(to)
	if err := syncTree(from); err != nil {
		return err
	}
	if err := renameNew(from, to); err != nil {
		return err
	}
	return syncName(to)
}

// Rename renames something whose content needs no sync. It replaces a file that has the new name.
func Rename(from, to string) error {
	if err := renameOver(from, to); err != nil {
		return err
	}
	return syncName(to)
}

func renameOver(from, to string) error {
	return run(Step{Renaming, to}, func() error { return os.Rename(from, to) })
}

// renameNew never overwrites. It needs no hard links, which FAT lacks.
func renameNew(from, to string) error {
	err := run(Step{RenamingNew, to}, func() error { return renameExclusively(from, to) })
	if !isUnsupported(err) {
		return err
	}

	if err := checkFree(to); err != nil {
		return err
	}
	if info, err := os.Lstat(from); err == nil && info.IsDir() {
		return renameOver(from, to) // a folder never replaces one with content
	}

	// An empty file reserves the name. A crash before the rename leaves that file.
	reserved, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600) //nolint:gosec // the caller chooses the name
	if err != nil {
		return err
	}
	_ = reserved.Close() // nothing was written
	if err := renameOver(from, to); err != nil {
		return errors.Join(err, os.Remove(to))
	}
	return nil
}

func checkFree(path string) error {
	if _, err := os.Lstat(path); err == nil {
		return &fs.PathError{Op: "create", Path: path, Err: syscall.EEXIST}
	}
	return nil
}

func withoutSlash(path string) string {
	if _, name := filepath.Split(path); name == "" {
		return filepath.Clean(path)
	}
	return path
}
