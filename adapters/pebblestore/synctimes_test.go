package pebblestore_test

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A countingDisk counts the syncs of log files.
type countingDisk struct {
	vfs.FS

	syncs atomic.Uint64
}

func (d *countingDisk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.FS.Create(name, c)
	return d.wrap(name, f, err)
}

func (d *countingDisk) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.FS.ReuseForWrite(from, to, c)
	return d.wrap(to, f, err)
}

func (d *countingDisk) wrap(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil || filepath.Ext(name) != ".log" {
		return f, err
	}
	return &countingFile{f, d}, nil
}

type countingFile struct {
	vfs.File

	disk *countingDisk
}

func (f *countingFile) Sync() error {
	defer f.disk.syncs.Add(1)
	return f.File.Sync()
}

func (f *countingFile) SyncData() error {
	defer f.disk.syncs.Add(1)
	return f.File.SyncData()
}

func TestSyncTimesCountsSyncsOfTheLog(t *testing.T) {
	began := time.Now()
	disk := &countingDisk{FS: vfs.NewMem()}
	s := create(t, "ledger", small(disk))
	created := disk.syncs.Load()
	if count, _, _ := s.SyncTimes(); count > created {
		t.Errorf("got %d syncs of a ledger just opened, want at most the disk's %d", count, created)
	}
	const appends = 400 // enough for a second log file
	for i := range appends {
		stream := eventstore.StreamID(fmt.Sprintf("op-%d", i))
		if _, err := s.Append(t.Context(), stream, eventstore.NoStream(), proposal(stream, i, 1, 900)...); err != nil {
			t.Fatal(err)
		}
	}
	before := disk.syncs.Load() - created
	count, within, sum := s.SyncTimes()
	if count < appends || count < before {
		t.Errorf("got %d syncs, want at least one for each of %d appends, and the disk's %d", count, appends, before)
	}
	if all := time.Since(began).Seconds(); sum <= 0 || sum > all {
		t.Errorf("got %v s in all, want more than 0 and at most %v s", sum, all)
	}
	bounds := slices.SortedFunc(maps.Keys(within), cmp.Compare[float64])
	for i := 1; i < len(bounds); i++ {
		if within[bounds[i]] < within[bounds[i-1]] {
			t.Errorf("got %d within %v s and %d within %v s, want cumulative counts",
				within[bounds[i-1]], bounds[i-1], within[bounds[i]], bounds[i])
		}
	}
	if n := within[bounds[len(bounds)-1]]; n != count {
		t.Errorf("got %d within %v s, want all %d", n, bounds[len(bounds)-1], count)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if closed, _, _ := s.SyncTimes(); closed < count {
		t.Errorf("closed: got %d syncs, want at least %d", closed, count)
	}
}
