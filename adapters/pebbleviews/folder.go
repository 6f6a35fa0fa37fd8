package pebbleviews

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/adapters/pebblestore/failstop"
)

// This file creates and deletes the folder. An interruption of either leaves a whole folder, or none.

// Files in the folder.
const (
	markerFile = "writ-views"
	markerText = "writ views\nformat 1\n"
	nextMarker = markerFile + ".next"
	databaseIn = "db"
	lockFile   = "LOCK" // pebble's, in databaseIn
)

// What a folder holds.
type content int

const (
	noFolder content = iota
	nothing
	views
)

// inspect rejects a folder that holds anything but views of this format.
func inspect(disk vfs.FS, dir string) (content, error) {
	names, err := disk.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return noFolder, nil
	}
	if err != nil {
		return 0, err
	}

	text, err := readFile(disk, disk.PathJoin(dir, markerFile))
	switch {
	case err == nil && text == markerText:
		return views, nil
	case err == nil && strings.HasPrefix(text, "writ views\n"):
		return 0, errors.New("it has another format than this program's: delete the folder, the views are built again from the ledger")
	case err == nil:
		return 0, fmt.Errorf("%s in it is not a marker of writ's views: use another folder", markerFile)
	case !errors.Is(err, fs.ErrNotExist):
		return 0, err
	}

	for _, name := range names {
		// A crash during writeMarker can leave this file.
		if name != nextMarker {
			return 0, fmt.Errorf("it holds %q and is not a folder of views: use another one, or an empty one", name)
		}
	}
	return nothing, nil
}

// prepare makes sure that dir is a folder of views.
func prepare(disk vfs.FS, dir string) error {
	found, err := inspect(disk, dir)
	switch {
	case err != nil || found == views:
		return err
	case found == nothing:
		return writeMarker(disk, dir) // in place, because the folder may be a mount point, or have another owner
	}

	draft := beside(disk, dir, "new") // if a crash has left one, this finishes it
	if err := makeFolder(disk, draft); err != nil {
		return err
	}
	if err := writeMarker(disk, draft); err != nil {
		return err
	}
	return renameFolder(disk, draft, dir)
}

// Delete deletes a folder of views, if it exists. It rejects a folder with other content or another format, and one that is open.
// It writes no data, so it also works on a full disk. After an interruption, another call removes what is left.
//
// A folder that can't be renamed, such as a mount point, stays without any views.
func Delete(dir string, o Options) error {
	if err := deleteFolder(o.withDefaults().FS, dir); err != nil {
		return fmt.Errorf("delete views %s: %w", dir, err)
	}
	return nil
}

func deleteFolder(disk vfs.FS, dir string) error {
	found, err := inspect(disk, dir)
	if err != nil {
		return err
	}
	if err := checkUnlocked(disk, dir); err != nil {
		return err
	}

	err = removeWhole(disk, dir)
	mustStay := errors.Is(err, syscall.EBUSY) || errors.Is(err, syscall.EROFS) || errors.Is(err, fs.ErrPermission)
	if mustStay && found != noFolder {
		return emptyFolder(disk, dir)
	}
	return err
}

// removeWhole removes a folder, and what an interrupted removal has left.
func removeWhole(disk vfs.FS, dir string) error {
	trash := beside(disk, dir, "deleted")
	if err := disk.RemoveAll(trash); err != nil {
		return err
	}
	if _, err := disk.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	// The new name is durable before anything is removed. Open would reject a folder that has lost its marker or some tables.
	if err := renameFolder(disk, dir, trash); err != nil {
		return err
	}
	return disk.RemoveAll(trash)
}

// emptyFolder removes everything but the marker.
func emptyFolder(disk vfs.FS, dir string) error {
	if err := removeWhole(disk, disk.PathJoin(dir, databaseIn)); err != nil {
		return err
	}

	names, err := disk.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if name == markerFile {
			continue
		}
		if err := disk.RemoveAll(disk.PathJoin(dir, name)); err != nil {
			return err
		}
	}
	return failstop.SyncDir(disk, dir)
}

// checkUnlocked fails if a store has the folder open.
func checkUnlocked(disk vfs.FS, dir string) error {
	name := disk.PathJoin(dir, databaseIn, lockFile)
	if _, err := disk.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	lock, err := disk.Lock(name)
	if errors.Is(err, fs.ErrPermission) {
		return err
	}
	if err != nil {
		return fmt.Errorf("another process holds the folder: stop that one (%v)", err)
	}
	return lock.Close()
}

// beside returns a hidden name next to a folder.
func beside(disk vfs.FS, dir, suffix string) string {
	dir = disk.PathJoin(dir)
	return disk.PathJoin(disk.PathDir(dir), "."+disk.PathBase(dir)+"."+suffix)
}

// renameFolder durably renames a folder within its parent.
func renameFolder(disk vfs.FS, from, to string) error {
	from, to = disk.PathJoin(from), disk.PathJoin(to) // without a final slash
	if err := disk.Rename(from, to); err != nil {
		return err
	}
	return failstop.SyncDir(disk, disk.PathDir(to))
}

func writeMarker(disk vfs.FS, dir string) error {
	next := disk.PathJoin(dir, nextMarker)
	f, err := disk.Create(next, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if _, err = f.Write([]byte(markerText)); err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}

	if err := disk.Rename(next, disk.PathJoin(dir, markerFile)); err != nil {
		return err
	}
	// Otherwise a crash could leave a database without marker, which Open rejects.
	return failstop.SyncDir(disk, dir)
}

// makeFolder durably creates a folder and its parents.
func makeFolder(disk vfs.FS, dir string) error {
	_, err := disk.Stat(dir)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	above := disk.PathDir(dir)
	if above != dir {
		if err := makeFolder(disk, above); err != nil {
			return err
		}
	}
	if err := disk.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return failstop.SyncDir(disk, above)
}

func readFile(disk vfs.FS, name string) (string, error) {
	f, err := disk.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, 4096))
	return string(b), err
}
