package files

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/writ-pve/writ/internal/durable"
)

// WriteNew creates a file for the owner of its folder. It fails if the file exists, and an error leaves no file behind.
func WriteNew(path string, data []byte, mode fs.FileMode) error {
	if err := CheckNew(path); err != nil {
		return err
	}
	return WriteError(path, durable.Create(path, mode, content(path, data, nil)))
}

// Replace creates or replaces a file, and keeps its mode and owner.
func Replace(path string, data []byte) error { return replace(path, data, nil) }

// CheckReplace returns an error if Replace would fail. It leaves the file as it is.
func CheckReplace(path string) error {
	if err := checkReplaceable(path); err != nil {
		return err
	}

	f, err := os.CreateTemp(filepath.Dir(path), ".writ-*")
	if err != nil {
		return WriteError(path, err)
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// ReplaceWithMode is like Replace, but sets the mode.
func ReplaceWithMode(path string, data []byte, mode fs.FileMode) error {
	return replace(path, data, func(f *os.File) error { return durable.SetMode(f, mode) })
}

// ReplaceForOwnerOf is like Replace, but keeps the file readable for the user who owns other, or else the folder of other. If
// root would make the file unreadable for that user, the user becomes its owner.
func ReplaceForOwnerOf(other, path string, data []byte) error {
	reader := Stat(other)
	if reader == nil {
		reader = Stat(filepath.Dir(other))
	}

	old := Stat(path)
	if reader == nil || (old != nil && readableBy(reader, old)) {
		return Replace(path, data) // keep the administrator's permissions
	}
	return replace(path, data, func(f *os.File) error { return durable.SetOwner(f, reader) })
}

func replace(path string, data []byte, adjust durable.Fill) error {
	if err := checkReplaceable(path); err != nil {
		return err
	}
	return WriteError(path, durable.Replace(path, content(path, data, adjust)))
}

// content fills the file for a path. adjust may change the mode and owner that it inherits.
func content(path string, data []byte, adjust durable.Fill) durable.Fill {
	return func(f *os.File) error {
		if _, err := f.Write(data); err != nil {
			return err
		}
		if err := durable.Inherit(f, path); err != nil || adjust == nil {
			return err
		}
		return adjust(f)
	}
}

// checkReplaceable rejects devices. If root replaced /dev/null or /dev/stdout, other programs would
// fail.
func checkReplaceable(path string) error {
	old := Stat(path)
	if old == nil {
		return nil
	}
	to, _ := os.Readlink(path) // redirected, /dev/stdout links to a regular file
	if !old.Mode().IsRegular() || strings.HasPrefix(to, "/proc/") {
		return fmt.Errorf("write %s: this is not a file that can be replaced: name another, or a new one", path)
	}
	return nil
}

// MakeFolder creates a private folder and its missing parents. If root creates them, they get the
// owner of the existing parent.
func MakeFolder(path string) error {
	if err := durable.MakeFolder(path); err != nil {
		return Error("make", path, err)
	}
	return nil
}

// GiveToOwnerOf makes a folder's owner the owner of what root has created in it, recursively.
func GiveToOwnerOf(folder string, made ...string) error {
	if err := durable.GiveToOwnerOf(folder, made...); err != nil {
		return fmt.Errorf("give the files in %s to that folder's owner: %w", folder, err)
	}
	return nil
}

// Lock keeps other commands from changing a file, until unlock is called. It locks the folder of the file that a link leads to:
// see [durable.LockFolder].
func Lock(path string) (unlock func(), err error) {
	if file, err := filepath.EvalSymlinks(path); err == nil {
		path = file
	}
	unlock, err = durable.LockFolder(filepath.Dir(path))
	return unlock, WriteError(path, err)
}

// ChangedError is for a file that another process has changed since the command read it.
func ChangedError(path string) error {
	return fmt.Errorf("%s has changed meanwhile, and was not overwritten: run the command again", path)
}

// WriteError explains an error of package durable. It returns nil for nil.
func WriteError(path string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrExist):
		return fmt.Errorf("write %s: the file exists, and nothing is overwritten: choose another name or move it away", path)
	}
	return Error("write", path, err)
}

// CheckNew returns early the error that WriteNew would return for existing files. It ignores empty paths.
func CheckNew(paths ...string) error {
	for _, path := range paths {
		if _, err := os.Lstat(path); path != "" && err == nil {
			return WriteError(path, fs.ErrExist)
		}
	}
	return nil
}

// CheckWritable reports early whether files can be created in a folder, or the folder itself.
func CheckWritable(folder string) error {
	for Missing(folder) && filepath.Dir(folder) != folder {
		folder = filepath.Dir(folder)
	}
	f, err := os.CreateTemp(folder, ".writ-*")
	if err != nil {
		return Error("write in", folder, err)
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}
