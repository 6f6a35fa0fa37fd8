package pebblestore

import (
	"errors"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/adapters/pebblestore/failstop"
)

// ErrUnfinished means that the ledger was created with [Options.Unfinished], and that [Store.Finish] hasn't succeeded since.
var ErrUnfinished = errors.New("the folder holds an unfinished copy of a ledger: repeat writ store copy. " +
	"If its source is lost, see An unfinished copy in docs/high-availability.md")

const unfinishedText = "This copy may lack events. Don't delete this file: a writ could run twice. Repeat writ store copy.\n"

// checkFinished returns ErrUnfinished if the folder has unfinishedFile. It needs no lock, because a ledger never regains that file.
func checkFinished(disk vfs.FS, dir string) error {
	_, err := disk.Stat(disk.PathJoin(dir, unfinishedFile))
	switch {
	case err == nil:
		return ErrUnfinished
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}

func (s *store) Finish() error {
	err := s.disk.Remove(s.disk.PathJoin(s.dir, unfinishedFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return failstop.SyncDir(s.disk, s.dir)
}
