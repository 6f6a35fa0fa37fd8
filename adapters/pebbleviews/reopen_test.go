package pebbleviews_test

import (
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/writ-pve/writ/adapters/pebbleviews"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/viewtest"
)

// openFillable returns a store whose writes fail while isFull is set.
func openFillable(t *testing.T) (s *pebbleviews.Store, isFull *atomic.Bool) {
	t.Helper()
	isFull = new(atomic.Bool)
	disk := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if isFull.Load() && op.Kind == errorfs.OpFileWrite {
			return syscall.ENOSPC
		}
		return nil
	}))
	return open(t, "views", pebbleviews.Options{FS: disk}), isFull
}

// awaitHalt commits more than pebble buffers.
func awaitHalt(t *testing.T, s *pebbleviews.Store) {
	t.Helper()
	_ = view(t, s, "filler").Commit(t.Context(), set("k", strings.Repeat("x", 100<<10))) // it may return before the write fails
	<-s.Halted()
}

func TestReopenRevivesViewsWithoutTheirNewestCommits(t *testing.T) {
	s, isFull := openFillable(t)
	v := view(t, s, "a")
	commit(t, v, set("old", "durable"))
	if err := s.Reopen(); err != nil {
		t.Fatal(err)
	}
	commit(t, v, set("new", "unsynced"))

	isFull.Store(true)
	awaitHalt(t, s)
	if err := s.Reopen(); err == nil || s.HaltReason() == nil {
		t.Fatalf("on the full disk: got error %v and reason %v, want both", err, s.HaltReason())
	}
	if _, _, err := v.Get(t.Context(), "old"); err == nil {
		t.Error("a read has succeeded after a failed Reopen")
	}

	isFull.Store(false)
	if err := s.Reopen(); err != nil || s.HaltReason() != nil {
		t.Fatalf("with room: got error %v and reason %v", err, s.HaltReason())
	}
	commit(t, v, set("later", "works"))
	if got, want := viewtest.Dump(t, v, ""), "\"later\" = \"works\"\n\"old\" = \"durable\"\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSnapshotNeverReadsReopenedDatabase(t *testing.T) {
	s, isFull := openFillable(t)
	v := view(t, s, "a")
	commit(t, v, set("k", "v"))

	reopened := make(chan error, 1)
	err := v.Snapshot(t.Context(), func(old projections.ViewReader) error {
		isFull.Store(true)
		awaitHalt(t, s)
		isFull.Store(false)
		go func() { reopened <- s.Reopen() }()

		for range 1000 {
			runtime.Gosched()
			if _, found, err := old.Get(t.Context(), "k"); err == nil || len(reopened) > 0 {
				t.Fatalf("got found %t and error %v, want reads to fail, and Reopen to wait for the snapshot", found, err)
			}
		}
		return nil
	})
	if err == nil {
		t.Error("the snapshot has ended without an error")
	}
	if err := <-reopened; err != nil {
		t.Fatal(err)
	}
}
