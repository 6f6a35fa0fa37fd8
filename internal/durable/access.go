package durable

import (
	"io/fs"
	"os"
)

// Inherit gives f the mode and owner of the file that it will replace. If there is none, f gets the owner of its folder.
func Inherit(f *os.File, path string) error {
	if old, err := os.Stat(path); err == nil {
		if err := SetMode(f, old.Mode().Perm()); err != nil {
			return err
		}
		return SetOwner(f, old)
	}

	folder, err := os.Stat(folderOf(path))
	if err != nil {
		return err
	}
	return SetOwner(f, folder)
}

// SetMode sets the mode of a new file, unless its file system has no modes.
func SetMode(f *os.File, mode fs.FileMode) error {
	if err := f.Chmod(mode); !isUnsupported(err) {
		return err
	}
	return nil
}
