package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// CreateFolder creates a private folder with what fill writes into it. If root creates it, all of that gets the owner of the
// parent. It fails with [fs.ErrExist] if the name is taken. The caller must not hold the parent's lock.
func CreateFolder(path string, fill func(folder string) error) error {
	path = filepath.Clean(path)
	unlock, err := LockFolder(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer unlock()

	if err := checkFree(path); err != nil {
		return err
	}
	temporary := hidden(path, "creating")
	if err := os.RemoveAll(temporary); err != nil { // left by a crash
		return err
	}
	return createFolder(temporary, path, fill)
}

func createFolder(temporary, path string, fill func(folder string) error) error {
	if err := mkdir(temporary); err != nil {
		return err
	}
	defer os.RemoveAll(temporary) //nolint:errcheck // it is gone after the move

	if err := fill(temporary); err != nil {
		return err
	}
	if err := GiveToOwnerOf(filepath.Dir(path), filepath.Base(temporary)); err != nil {
		return err
	}
	return Move(temporary, path)
}

// MakeFolder makes sure that a folder and its parents exist. New ones are private. If root creates them, they get the owner of the
// existing parent.
func MakeFolder(path string) error {
	return makeMissing(path, func(folder string) error {
		return createFolder(temporaryBeside(folder), folder, func(string) error { return nil })
	})
}

// MakeOwnFolder is like [MakeFolder], but root keeps what it creates.
func MakeOwnFolder(path string) error {
	return makeMissing(path, func(folder string) error {
		if err := mkdir(folder); err != nil {
			return err
		}
		return syncName(folder)
	})
}

func makeMissing(path string, create func(folder string) error) error {
	path = filepath.Clean(path)
	info, err := os.Stat(path)
	if parent := filepath.Dir(path); errors.Is(err, fs.ErrNotExist) && parent != path {
		if err := makeMissing(parent, create); err != nil {
			return err
		}
		if err := create(path); !errors.Is(err, fs.ErrExist) {
			return err
		}
		info, err = os.Stat(path) // another process was faster, or the name is a broken link
	}

	if err == nil && !info.IsDir() {
		return &fs.PathError{Op: "mkdir", Path: path, Err: syscall.ENOTDIR}
	}
	return err
}

func mkdir(path string) error {
	return run(Step{Creating, path}, func() error { return os.Mkdir(path, 0o700) })
}

// RemoveFolder removes a folder with its content, and what an interrupted removal has left.
func RemoveFolder(path string) error {
	path = filepath.Clean(path)
	doomed := hidden(path, "removing")
	if err := os.RemoveAll(doomed); err != nil {
		return err
	}
	if checkFree(path) == nil {
		return nil
	}

	if err := Rename(path, doomed); err != nil && !errors.Is(err, ErrUnsynced) {
		doomed = path // a full disk may have no room for another name
	}
	if err := run(Step{Removing, doomed}, func() error { return os.RemoveAll(doomed) }); err != nil {
		return err
	}
	return syncName(path)
}

func hidden(path, purpose string) string {
	return folderOf(path) + "." + filepath.Base(path) + "." + purpose
}
