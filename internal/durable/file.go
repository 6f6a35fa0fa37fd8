package durable

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// A Fill writes a file's content, and may set its mode and owner. The file is also open for reading.
type Fill func(*os.File) error

// Create creates a file whose mode is limited by the umask. It fails with [fs.ErrExist] if the name is taken, even by a broken
// link. An error leaves no file behind.
func Create(path string, mode fs.FileMode, fill Fill) error {
	err := write(path, mode, fill, renameNew)
	if errors.Is(err, ErrUnsynced) {
		_ = os.Remove(path) // the caller reports the first error
	}
	return err
}

// Replace creates or replaces a file, which is private unless fill changes that. It doesn't follow a link, but replaces it. After
// an error the old file stays, except after [ErrUnsynced].
func Replace(path string, fill Fill) error { return write(path, 0o600, fill, renameOver) }

func write(path string, mode fs.FileMode, fill Fill, rename func(from, to string) error) error {
	var f *os.File
	temporary := temporaryBeside(path)
	err := run(Step{Creating, temporary}, func() (err error) {
		f, err = os.OpenFile(temporary, os.O_RDWR|os.O_CREATE|os.O_EXCL, mode) //nolint:gosec // the caller chooses the folder
		return err
	})
	if err != nil {
		return err
	}

	err = fill(f)
	if err == nil {
		err = run(Step{Syncing, temporary}, f.Sync)
	}
	err = cmp.Or(err, f.Close()) // Windows can't rename an open file
	if err == nil {
		err = rename(temporary, path)
	}
	if err != nil {
		_ = os.Remove(temporary) // the caller reports the first error
		return err
	}

	return syncName(path)
}

// Remove removes a file, if it exists.
func Remove(path string) error {
	err := run(Step{Removing, path}, func() error { return os.Remove(path) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return syncName(path)
}

func temporaryBeside(path string) string { return folderOf(path) + ".writ-" + rand.Text()[:12] }

// folderOf returns a path's folder with a closing separator. Unlike filepath.Dir, it keeps a ".." after a link.
func folderOf(path string) string {
	folder, _ := filepath.Split(path)
	return cmp.Or(folder, "."+string(filepath.Separator))
}
