package changefiles_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/clocktest"
)

// Such a call would be neither on record nor in a gap.
func TestCallAfterCloseIsRefused(t *testing.T) {
	r := open(t)
	r.Close()
	if _, err := r.Begin(t.Context(), change.Call{}); err == nil {
		t.Error("it passes")
	}
}

func TestSecondRecorderOfAFolderWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := open(t)
		r.Close()
		var held sync.Mutex
		r.Lock = func(string) (func(), error) {
			if !held.TryLock() {
				return nil, errors.New("held")
			}
			return held.Unlock, nil
		}
		r.reopen()
		r.list(t, change.Query{Limit: 1}) // waits until it holds the lock
		second := &record{dir: r.dir, Recorder: changefiles.Open(r.dir, r.Options)}
		defer second.Close()
		var both sync.WaitGroup
		for _, of := range []*record{r, second} {
			both.Go(func() {
				for range 50 {
					of.begin(t, 100)(change.Result{Status: 200})
				}
			})
		}
		both.Wait()
		r.Close()
		clocktest.Pass(11 * time.Second)
		want := append([]string{"gap of 50"}, slices.Repeat([]string{"100 done"}, 50)...)
		expect(t, "changes", second.list(t, change.Query{Limit: 99}), want)
		if n := r.altered(t); n > 0 {
			t.Errorf("%d altered lines", n)
		}
	})
}

func TestDayThatCannotBeDeletedStopsNothing(t *testing.T) {
	r := open(t)
	r.begin(t, 100)
	if err := os.MkdirAll(filepath.Join(r.dir, "2025-12-23.jsonl", "full"), 0o700); err != nil {
		t.Fatal(err)
	}
	r.now.Add(int64(31 * day))
	r.Keep = day
	r.reopen()
	r.begin(t, 101)
	r.reopen()
	r.begin(t, 102)
	page, err := r.List(t.Context(), change.Query{Limit: 1})
	if err != nil || len(page.Changes) != 1 || !page.Changes[0].Concerns(102) {
		t.Errorf("got %+v, %v", page, err)
	}
}

// People who list the changes of a day must see that some are missing.
func TestGapIsListedForEachOfItsDays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := open(t)
		r.Close()
		var full atomic.Bool
		r.CheckSpace = func(uint64) error {
			if full.Load() {
				return errors.New("the disk is full")
			}
			return nil
		}
		r.reopen()
		r.begin(t, 100)
		full.Store(true)
		for range 4 {
			r.begin(t, 101)
			r.now.Add(int64(1 * day))
		}
		full.Store(false)
		clocktest.Pass(11 * time.Second)
		r.now.Add(int64(1 * day))
		r.begin(t, 102)
		for days := range 3 {
			midnight := noon.Add(time.Duration(days)*day + 12*time.Hour)
			expect(t, midnight.Format(time.DateOnly),
				r.list(t, change.Query{Limit: 9, From: midnight, Until: midnight.Add(1 * day)}), []string{"gap of 4"})
		}
	})
}

// A day can be deleted while an export reads it.
func TestReadersKeepDeletedFiles(t *testing.T) {
	r := open(t)
	long := strings.Repeat("x", 700_000)
	for range 3 {
		if _, err := r.Begin(t.Context(), change.Call{Params: []change.Param{{Name: "name", Value: &long}}}); err != nil {
			t.Fatal(err)
		}
	}
	r.now.Add(int64(1 * day))
	r.begin(t, 101)
	r.Close()

	whole := r.text(t)
	text := new(strings.Builder)
	err := changefiles.At(r.dir).Copy(t.Context(), writerFunc(func(part []byte) (int, error) {
		if text.Len() == 0 {
			if err := os.Remove(filepath.Join(r.dir, "2026-12-23.jsonl")); err != nil {
				return 0, err
			}
		}
		return text.Write(part)
	}))
	if err != nil || text.String() != whole {
		t.Errorf("read %d bytes of %d: %v", text.Len(), len(whole), err)
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(part []byte) (int, error) { return f(part) }

func TestAnsweredCallIsNeverUnknown(t *testing.T) {
	r := open(t)
	stop := make(chan struct{})
	var clients sync.WaitGroup
	for range 8 {
		clients.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					r.begin(t, 100)(change.Result{Status: 200})
				}
			}
		})
	}
	defer clients.Wait()
	defer close(stop)
	for range 100 {
		page, err := r.List(t.Context(), change.Query{Limit: 20})
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range page.Changes {
			if c.Outcome == change.Unknown {
				t.Fatalf("got %+v", c)
			}
		}
	}
}
