package pebblestore_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/crashtest"
)

func TestBackupDuringAppends(t *testing.T) {
	disk := vfs.NewMem()
	o := small(disk)
	s := create(t, "ledger", o)
	var mu sync.Mutex // guards acks
	var acks []acknowledged
	stop := make(chan struct{})
	var writers sync.WaitGroup
	begun := make(chan struct{}, 300) // so many appends may run during a backup
	for w := range 4 {
		writers.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
				}
				stream := eventstore.StreamID(fmt.Sprintf("op-%d-%d", w, i))
				events := proposal(stream, i, 1+i%3, 700)
				answer, err := s.Append(t.Context(), stream, eventstore.NoStream(), events...)
				if err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				acks = append(acks, acknowledged{stream, answer, events})
				mu.Unlock()
				select {
				case begun <- struct{}{}:
				case <-stop:
				}
			}
		})
	}
	for n := range 5 {
		for range 60 {
			<-begun
		}
		mu.Lock()
		had := acks[:len(acks):len(acks)]
		mu.Unlock()
		dir := fmt.Sprintf("backups/%d", n)
		at, err := s.Backup(t.Context(), dir)
		if err != nil {
			t.Fatal(err)
		}
		copied, err := pebblestore.Open(dir, o)
		if err != nil {
			t.Fatal(err)
		}
		if err := survived(copied, had); err != nil {
			t.Errorf("backup %d: %v", n, err)
		}
		all := ledgerFrom(t, copied, eventstore.Cursor{})
		if copied.LedgerID() != ledgerID || all[len(all)-1].Position != at {
			t.Errorf("backup %d: got ledger %s up to %d, want %s up to %d", n, copied.LedgerID(), all[len(all)-1].Position, ledgerID, at)
		}
		goesOn(t, copied, "op-of-the-copy")
		if err := copied.Close(); err != nil {
			t.Error(err)
		}
	}
	close(stop)
	writers.Wait()
	if err := survived(s, acks); err != nil {
		t.Error(err)
	}
}

// A logWatcher records which log pebble began last.
type logWatcher struct {
	vfs.FS
	newest atomic.Pointer[begunLog]
}

type begunLog struct {
	name     string
	recycled bool
}

func (w *logWatcher) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if w.PathDir(name) == "ledger" && kind(name) == "log" {
		w.newest.Store(&begunLog{name: w.PathBase(name)})
	}
	return w.FS.Create(name, c)
}

func (w *logWatcher) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	w.newest.Store(&begunLog{name: w.PathBase(to), recycled: true})
	return w.FS.ReuseForWrite(from, to, c)
}

// Pebble copies the log in blocks of 32 KiB. Here, appends fill the first block after it was copied, and go on into the next.
func TestBackupSucceedsWhenAppendsOvertakeIt(t *testing.T) {
	for name, recycled := range map[string]bool{"new log": false, "recycled log": true} {
		t.Run(name, func(t *testing.T) {
			var s *pebblestore.Store
			var acks []acknowledged
			appendEvents := func(count int) {
				for range count {
					stream := eventstore.StreamID(fmt.Sprint("op-", len(acks)))
					events := proposal(stream, len(acks), 1, 1000)
					answer, err := s.Append(t.Context(), stream, eventstore.NoStream(), events...)
					if err != nil {
						t.Error(err)
						return
					}
					acks = append(acks, acknowledged{stream, answer, events})
				}
			}
			logs := &logWatcher{FS: vfs.NewMem()}
			var overtaken atomic.Bool
			disk := errorfs.Wrap(logs, errorfs.InjectorFunc(func(op errorfs.Op) error {
				copiesNewestLog := op.Kind == errorfs.OpFileWrite && logs.PathDir(op.Path) == "backup" &&
					logs.PathBase(op.Path) == logs.newest.Load().name
				if copiesNewestLog && overtaken.CompareAndSwap(false, true) {
					appendEvents(60)
				}
				return nil
			}))
			// Pebble begins a log for each table in memory. This size holds more than the 63 appends to the newest log.
			o := pebblestore.Options{FS: disk, MemTableBytes: 256 << 10}
			s = create(t, "ledger", o)
			for recycled && !logs.newest.Load().recycled {
				if t.Failed() || len(acks) > 5000 {
					t.Fatal("pebble recycled no log")
				}
				appendEvents(1)
			}
			appendEvents(3)
			before := acks

			if _, err := s.Backup(t.Context(), "backup"); err != nil {
				t.Fatal(err)
			}
			if !overtaken.Load() {
				t.Fatal("the backup didn't copy the newest log")
			}
			if err := survived(open(t, "backup", o), before); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestBackupOfAnEmptyLedgerOnDisk(t *testing.T) {
	s := create(t, filepath.Join(t.TempDir(), "ledger"), pebblestore.Options{})
	for _, dir := range []string{t.TempDir(), filepath.Join(t.TempDir(), "a", "b")} {
		if at, err := s.Backup(t.Context(), dir); err != nil || at != 0 {
			t.Fatalf("got %d, %v", at, err)
		}
		goesOn(t, open(t, dir, pebblestore.Options{}), "op-1")
	}
}

func TestBackupRefuses(t *testing.T) {
	disk := vfs.NewMem()
	s := create(t, "ledger", small(disk))
	goesOn(t, s, "op-1")
	if _, err := s.Backup(t.Context(), "full"); err != nil {
		t.Fatal(err)
	}
	for dir, says := range map[string]string{
		"full": "not empty", "ledger": "not empty", "ledger/backup": "outside", "full/a/b": "outside",
	} {
		_, err := s.Backup(t.Context(), dir)
		wantError(t, err, says)
	}
	ended, end := context.WithCancel(t.Context())
	end()
	if _, err := s.Backup(ended, "other"); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
	goesOn(t, s, "op-1")
}

// inBackup fails the n-th change of the backup's folder.
type inBackup struct {
	nth
	at func() // if set, called instead of failing
}

func (f *inBackup) MaybeError(op errorfs.Op) error {
	if !strings.HasPrefix(op.Path, "backup") {
		return nil
	}
	err := f.nth.MaybeError(op)
	if err != nil && f.at != nil {
		f.at()
		return nil
	}
	return err
}

// Each write and sync of the backup fails in turn.
func TestFailedBackupLeavesNothing(t *testing.T) {
	disk := vfs.NewMem()
	inject := &inBackup{}
	s := create(t, "ledger", small(errorfs.Wrap(disk, inject)))
	for i := range 60 {
		goesOn(t, s, eventstore.StreamID(fmt.Sprintf("op-%d", i)))
	}
	inject.enabled.Store(true)
	step := int64(1)
	if fewCases() {
		step = 7
	}
	failed := 0
	for inject.n = 1; ; inject.n += step {
		inject.count.Store(0)
		_, err := s.Backup(t.Context(), "backup")
		if inject.count.Load() < inject.n {
			if err != nil {
				t.Fatalf("nothing should fail: %v", err)
			}
			break
		}
		goesOn(t, s, "op-0")
		// Some failures don't matter, such as that of a removal.
		if err == nil {
			c, err := pebblestore.Open("backup", small(disk))
			if err != nil {
				t.Fatalf("change %d: the backup succeeded: %v", inject.n, err)
			}
			if err := errors.Join(survived(c, nil), c.Close(), disk.RemoveAll("backup")); err != nil {
				t.Fatalf("change %d: %v", inject.n, err)
			}
			continue
		}
		failed++
		if names, err := disk.List("backup"); err == nil && len(names) > 0 {
			t.Fatalf("change %d: files are left: %v", inject.n, names)
		}
	}
	if failed < 10 {
		t.Errorf("%d changes failed a backup, want at least 10", failed)
	}
	if s.HaltReason() != nil {
		t.Errorf("the ledger has halted: %v", s.HaltReason())
	}
}

func TestCrashDuringBackup(t *testing.T) {
	disk := crashtest.NewDisk()
	inject := &inBackup{}
	var left *crashtest.Disk
	rng := rand.New(rand.NewPCG(5, 5))
	inject.at = func() {
		left = disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng})
	}
	s := create(t, "ledger", small(errorfs.Wrap(disk, inject)))
	var acks []acknowledged
	for i := range 40 {
		stream := eventstore.StreamID(fmt.Sprintf("op-%d", i))
		events := proposal(stream, i, 2, 900)
		answer, err := s.Append(t.Context(), stream, eventstore.NoStream(), events...)
		if err != nil {
			t.Fatal(err)
		}
		acks = append(acks, acknowledged{stream, answer, events})
	}
	inject.enabled.Store(true)
	var complete, cut atomic.Int64
	step := int64(1)
	if fewCases() {
		step = 5
	}
	for inject.n = 1; ; inject.n += step {
		inject.count.Store(0)
		left = nil
		if _, err := s.Backup(t.Context(), "backup"); err != nil {
			t.Fatal(err)
		}
		if left == nil {
			break
		}
		for dir, must := range map[string]bool{"ledger": true, "backup": false} {
			again, err := pebblestore.Open(dir, small(left))
			if err != nil {
				if must {
					t.Fatalf("change %d: %v", inject.n, err)
				}
				cut.Add(1)
				continue
			}
			if err := errors.Join(survived(again, acks), again.Close()); err != nil {
				t.Fatalf("change %d: %s: %v", inject.n, dir, err)
			}
			if !must {
				complete.Add(1)
			}
		}
		if err := disk.RemoveAll("backup"); err != nil {
			t.Fatal(err)
		}
	}
	if cut.Load() < 10/step {
		t.Errorf("%d crashes left an incomplete backup and %d a complete one, want most to be incomplete", cut.Load(), complete.Load())
	}

	confirmed, err := pebblestore.Open("backup", small(disk.CrashClone(vfs.CrashCloneCfg{})))
	if err != nil {
		t.Fatalf("a power cut has lost the confirmed backup: %v", err)
	}
	if err := errors.Join(survived(confirmed, acks), confirmed.Close()); err != nil {
		t.Errorf("the confirmed backup: %v", err)
	}
}
