package pebbleviews

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// ErrDamaged means that a table on the disk has a wrong checksum, or can't be read. Clearing a view doesn't repair that, because reads and
// compactions still open the table. Only [Delete] helps.
var ErrDamaged = errors.New("the views are damaged on disk")

func (s *store) Verify(ctx context.Context) error {
	if err := s.begin(); err != nil {
		return err
	}
	defer s.calls.Done()

	// After a halt, SSTables may never return.
	listed := make(chan [][]pebble.SSTableInfo, 1)
	err := unlessHalted(s.fs, func() error {
		levels, err := s.db.SSTables()
		listed <- levels
		return own(err)
	})
	if err != nil {
		return err
	}

	for _, table := range slices.Concat(<-listed...) {
		if err := s.verifyTable(ctx, table.BackingSSTNum.String()+".sst"); err != nil {
			return err
		}
	}
	return nil
}

// verifyTable reads every block of a table. A scan of the keys would skip its filters, and the blocks that the cache holds.
func (s *store) verifyTable(ctx context.Context, name string) error {
	disk := s.options.FS
	path := disk.PathJoin(s.dir, databaseIn, name)
	file, err := disk.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // a compaction has just read and replaced it
	}
	if err != nil {
		return err
	}

	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return errors.Join(own(err), file.Close())
	}
	table, err := sstable.NewReader(ctx, readable, pebbleOptions(s.options, s.fs).MakeReaderOptions())
	if err == nil {
		err = errors.Join(table.ValidateBlockChecksums(), table.Close())
	} else {
		_ = readable.Close() // the file was only read
	}

	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		s.damaged.Store(true)
		return fmt.Errorf("%w: %s", ErrDamaged, path)
	}
	return nil
}
