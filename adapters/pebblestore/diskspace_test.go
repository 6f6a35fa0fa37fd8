package pebblestore_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/crashtest"
	"github.com/writ-pve/writ/internal/slowtest"
)

// A fullDisk has space for so many bytes. A write that exceeds it is cut short.
type fullDisk struct {
	vfs.FS

	mu   sync.Mutex // guards left
	left int
}

func (d *fullDisk) make(room int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.left = room
}

func (d *fullDisk) take(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	n = min(n, d.left)
	d.left -= n
	return n
}

func (d *fullDisk) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &fullFile{File: f, disk: d}, nil
}

func (d *fullDisk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if d.take(1) == 0 {
		return nil, &os.PathError{Op: "create", Path: name, Err: syscall.ENOSPC}
	}
	return d.wrap(d.FS.Create(name, c))
}

func (d *fullDisk) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return d.wrap(d.FS.ReuseForWrite(from, to, c))
}

type fullFile struct {
	vfs.File
	disk *fullDisk
}

func (f *fullFile) Write(b []byte) (int, error) {
	fits := f.disk.take(len(b))
	n, err := f.File.Write(b[:fits])
	if err == nil && fits < len(b) {
		err = syscall.ENOSPC
	}
	return n, err
}

// The disk fills up at each of many places.
func TestFullDiskLosesNothing(t *testing.T) {
	t.Parallel()
	step, filled := 7477, 0
	switch {
	case slowtest.LongWanted():
		step = 1777
	case fewCases():
		step = 19_937
	}
	for room := 1; ; room += step {
		disk := &fullDisk{FS: crashtest.NewDisk(), left: 1 << 30}
		o := small(disk)
		if err := pebblestore.Create("ledger", ledgerID, o); err != nil {
			t.Fatal(err)
		}
		s := reopen(t, o)
		disk.make(room)
		acks, failed := crowd(t, s)
		if !failed {
			if s.HaltReason() == nil && s.Close() == nil {
				break
			}
			continue // it filled up after the last append
		}
		filled++
		<-s.Halted()
		_, err := s.Append(t.Context(), "op-later", eventstore.NoStream(), proposal("op-later", 0, 1, 10)...)
		if !errors.Is(err, syscall.ENOSPC) || eventstore.Definite(err) || !errors.Is(s.HaltReason(), syscall.ENOSPC) {
			t.Errorf("room for %d bytes: a later append got %v, health %v, want ENOSPC", room, err, s.HaltReason())
		}
		if err := survived(s, acks); err != nil {
			t.Errorf("room for %d bytes: reading on: %v", room, err)
		}
		if err := s.Close(); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("room for %d bytes: close: got %v, want ENOSPC", room, err)
		}
		if again, err := pebblestore.Open("ledger", o); err == nil {
			_ = again.Close() // it may have halted
		} else if corrupt(err) {
			t.Errorf("room for %d bytes: open while full: %v", room, err)
		}

		disk.make(1 << 30)
		again := reopen(t, o)
		if err := survived(again, acks); err != nil {
			t.Errorf("room for %d bytes: %d appends acknowledged: %v", room, len(acks), err)
		}
		goesOn(t, again, "afterwards")
		if err := again.Close(); err != nil {
			t.Errorf("room for %d bytes: %v", room, err)
		}
	}
	if filled < 10 {
		t.Errorf("the disk filled up %d times, want at least 10", filled)
	}
}

func TestDiskSpace(t *testing.T) {
	s := create(t, fmt.Sprintf("%s/ledger", t.TempDir()), pebblestore.Options{})
	if free, total, err := s.DiskSpace(); err != nil || free == 0 || free > total {
		t.Errorf("got %d of %d bytes free, %v", free, total, err)
	}
}

// A tightDisk has space for files of so many bytes in all.
type tightDisk struct {
	*vfs.MemFS

	mu   sync.Mutex // guards room
	room int64
}

func (d *tightDisk) free() int64 {
	names, err := d.List("ledger")
	if err != nil {
		return 0
	}
	d.mu.Lock()
	free := d.room
	d.mu.Unlock()
	for _, name := range names {
		if info, err := d.Stat("ledger/" + name); err == nil {
			free -= info.Size()
		}
	}
	return max(0, free)
}

func (d *tightDisk) make(room int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.room = room
}

func (d *tightDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	free := uint64(d.free())
	return vfs.DiskUsage{AvailBytes: free, TotalBytes: 1 << 40, UsedBytes: 1<<40 - free}, nil
}

func (d *tightDisk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.MemFS.Create(name, c)
	return &tightFile{File: f, disk: d}, err
}

type tightFile struct {
	vfs.File
	disk *tightDisk
}

func (f *tightFile) Write(b []byte) (int, error) {
	if f.disk.free() < int64(len(b)) {
		return 0, syscall.ENOSPC
	}
	return f.File.Write(b)
}

// scatter appends so many streams of a kilobyte, with random names, so that all tables overlap.
func scatter(t *testing.T, s *pebblestore.Store, from, n int) error {
	t.Helper()
	for i := from; i < from+n; i++ {
		sum := sha256.Sum256(fmt.Append(nil, i))
		stream := eventstore.StreamID(fmt.Sprintf("op-%x", sum[:8]))
		if _, err := s.Append(t.Context(), stream, eventstore.NoStream(), proposal(stream, 0, 1, 1000)...); err != nil {
			return fmt.Errorf("append %d: %w", i, err)
		}
	}
	return nil
}

// short leaves space for the reserve and for part of a compaction.
func (d *tightDisk) short() {
	used := d.room - d.free()
	d.make(used + reserve + used/4)
}

const reserve = 16 << 20

func TestCompactionsWaitForDiskSpace(t *testing.T) {
	slowtest.OnlyInCI(t)
	synctest.Test(t, func(t *testing.T) {
		disk := &tightDisk{MemFS: vfs.NewMem(), room: 1 << 30}
		o := small(disk)
		o.Reserve = reserve
		s := create(t, "ledger", o)
		if err := scatter(t, s, 0, 4000); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		needs, err := s.CompactionSpace()
		if tables := uint64(1<<30 - disk.free()); err != nil || needs < tables/2 || needs > tables {
			t.Fatalf("compactions need %d bytes for tables of %d, %v", needs, tables, err)
		}
		disk.short()
		for n := 4000; pebblestore.Sublevels(s) <= 12; n += 10 {
			if err := scatter(t, s, n, 10); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := pebblestore.Sublevels(s); n <= 12 || s.HaltReason() != nil {
			t.Fatalf("without space: %d sublevels, halted for %v", n, s.HaltReason())
		}
		disk.make(1 << 30)
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := pebblestore.Sublevels(s); n >= 8 {
			t.Errorf("with space again: %d sublevels", n)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestStalledAppendsHaltWithoutDiskSpace(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	disk := &tightDisk{MemFS: vfs.NewMem(), room: 1 << 30}
	o := pebblestore.WithoutStallTimeout(small(disk))
	o.Reserve = reserve
	s := create(t, "ledger", o)
	if err := scatter(t, s, 0, 4000); err != nil {
		t.Fatal(err)
	}
	disk.short()
	err := scatter(t, s, 4000, 10_000)
	if !errors.Is(err, syscall.ENOSPC) || eventstore.Definite(err) || !errors.Is(s.HaltReason(), syscall.ENOSPC) {
		t.Errorf("got %v, halted for %v, want ENOSPC", err, s.HaltReason())
	}
	if free := disk.free(); free < reserve/2 {
		t.Errorf("%d bytes are left, want the reserve", free)
	}
	if err := s.Close(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("close: got %v, want ENOSPC", err)
	}
	disk.make(1 << 30)
	again := open(t, "ledger", o)
	if err := scatter(t, again, 20_000, 1000); err != nil {
		t.Errorf("with space again: %v", err)
	}
}

// A running compaction will free disk space.
func TestNoHaltDuringCompaction(t *testing.T) {
	if pebblestore.HaltsAfterStall(true) {
		t.Error("it halted during a compaction")
	}
	if !pebblestore.HaltsAfterStall(false) {
		t.Error("it doesn't halt")
	}
}
