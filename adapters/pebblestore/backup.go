package pebblestore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/writ-pve/writ/domain/eventstore"

	"github.com/writ-pve/writ/adapters/pebblestore/failstop"
)

func (s *store) Backup(ctx context.Context, dir string) (eventstore.Position, error) {
	fail := func(err error) (eventstore.Position, error) {
		return 0, fmt.Errorf("back up ledger %s to %s: %w", s.dir, dir, err)
	}

	done, err := s.reading(ctx)
	if err != nil {
		return fail(err)
	}
	defer done()

	if !s.backups.TryLock() {
		return fail(errors.New("another backup is running: wait until it ends"))
	}
	defer s.backups.Unlock()
	if why := s.fs.Reason(); why != nil {
		return fail(s.halted())
	}

	dir = s.disk.PathJoin(dir)
	if err := s.checkTarget(dir); err != nil {
		return fail(err)
	}

	end, err := s.backUp(ctx, dir)
	if err == nil {
		return end, nil
	}

	// If this fails, Open rejects what is left, because it has no marker.
	if cleaned := s.disk.RemoveAll(dir); cleaned != nil {
		err = errors.Join(err, fmt.Errorf("remove the incomplete backup: %w", cleaned))
	}
	return fail(err)
}

// checkTarget accepts an empty or missing folder outside of any ledger.
func (s *store) checkTarget(dir string) error {
	for up := dir; ; up = s.disk.PathDir(up) {
		if up != dir {
			if _, err := s.disk.Stat(s.disk.PathJoin(up, markerFile)); err == nil {
				return fmt.Errorf("the folder is inside %s, which is a ledger: choose one outside it", up)
			}
		}
		if up == s.disk.PathDir(up) {
			break
		}
	}
	if err := checkEmpty(s.disk, dir); err != nil {
		return err
	}
	// Pebble insists on creating the folder.
	if err := s.disk.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: name a folder that does not exist yet", err)
	}
	return nil
}

func (s *store) backUp(ctx context.Context, dir string) (eventstore.Position, error) {
	least := s.shown().end
	if err := s.copyTo(ctx, dir); err != nil {
		return 0, err
	}

	// Opening the copy checks that it reaches this position.
	if err := writeFile(s.disk, dir, endFile, fmt.Appendf(nil, "%d\n", least)); err != nil {
		return 0, err
	}
	end, err := s.compare(ctx, dir)
	if err != nil {
		return 0, err
	}

	what, err := readFile(s.disk, s.disk.PathJoin(s.dir, markerFile))
	if err != nil {
		return 0, err
	}
	// Write the marker last: without it the folder isn't a ledger.
	if err := writeFile(s.disk, dir, markerFile, what); err != nil {
		return 0, err
	}
	if err := failstop.SyncDir(s.disk, s.disk.PathDir(dir)); err != nil {
		return 0, err
	}

	s.log.Info("ledger backed up", "dir", s.dir, "to", dir, "position", uint64(end))
	return end, nil
}

// copyTo makes pebble copy a consistent state of its files.
func (s *store) copyTo(ctx context.Context, dir string) error {
	var abandoned atomic.Bool
	s.fs.SetBackupStop(func() error {
		if abandoned.Load() {
			return failstop.ErrNoBackup
		}
		return ctx.Err()
	})
	err := s.fs.UnlessHalted(func() error { return s.db.Checkpoint(dir, pebble.WithFlushedWAL()) })
	// After a halt, pebble may still be copying.
	abandoned.Store(true)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return translate(err, "")
}

// compare opens a copy, which checks all its tables, and compares its last event with the
// ledger's.
func (s *store) compare(ctx context.Context, dir string) (end eventstore.Position, err error) {
	o := Options{FS: s.disk, CacheBytes: 1 << 20, CheckAtOpen: math.MaxInt64}
	c, err := hold(ctx, dir, marker{ledger: s.ledger}, o.withDefaults())
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, c.Close()) }()

	end = c.shown().end
	at := min(end, s.shown().end) // the copy may hold events that aren't durable here yet
	if at == 0 {
		return end, nil
	}

	ours, _, err := s.ledgerPage(ctx, at-1, at, eventstore.Filter{})
	if err != nil {
		return 0, err
	}
	theirs, _, err := c.ledgerPage(ctx, at-1, at, eventstore.Filter{})
	if err != nil {
		return 0, err
	}
	if len(ours) != 1 || len(theirs) != 1 || !same(ours[0], theirs[0]) {
		return 0, &eventstore.CorruptError{Why: fmt.Sprintf("position %d of the copy holds another event than the ledger", at)}
	}
	return end, nil
}

func same(a, b eventstore.Recorded) bool {
	isSamePlace := a.Stream == b.Stream && a.Revision == b.Revision && a.Position == b.Position
	isSameEvent := a.ID == b.ID && a.Type == b.Type && a.RecordedAt.Equal(b.RecordedAt)
	isSameContent := bytes.Equal(a.Data, b.Data) && bytes.Equal(a.Metadata, b.Metadata)
	return isSamePlace && isSameEvent && isSameContent
}
