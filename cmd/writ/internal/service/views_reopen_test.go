//go:build slow || long

package service

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/pebbleviews"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/clocktest"
)

func TestPausesBetweenReopeningsGrowUnlessDiskWasFull(t *testing.T) {
	var pace reopenPace
	start := time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC)
	attempts := func(from, to int) (seconds []int) {
		for s := from; s < to; s++ {
			if pace.allows(start.Add(time.Duration(s) * time.Second)) {
				seconds = append(seconds, s)
			}
		}
		return seconds
	}

	if got, want := attempts(0, 256), []int{0, 1, 3, 7, 15, 31, 63, 127, 255}; !slices.Equal(got, want) {
		t.Errorf("got attempts at %v, want %v", got, want)
	}

	pace.noteFullDisk()
	if got, want := attempts(256, 300), []int{285}; !slices.Equal(got, want) {
		t.Errorf("after a full disk: got attempts at %v, want %v", got, want)
	}
}

// Reopening under a runner that is still writing would leave a gap in its view for good.
func TestStopWaitsForEveryRunner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		current, committed := newRunners(t.Context()), make(chan struct{})
		current.run(func(ctx context.Context) {
			<-ctx.Done()
			<-committed
		})

		var hasStopped atomic.Bool
		go func() {
			current.stop(nil)
			hasStopped.Store(true)
		}()
		synctest.Wait()
		if hasStopped.Load() {
			t.Error("stop has returned while a runner is still committing")
		}
		close(committed)
	})
}

func TestViewsReopenAfterFailedAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, log := filepath.Join(t.TempDir(), "views"), slog.New(slog.DiscardHandler)
		store, err := pebbleviews.Open(dir, pebbleviews.Options{Logger: log})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()

		v := &views{store: store, service: &Service{opts: Options{Config: new(config.Config), Log: log}}}
		v.service.opts.Config.Store.Views = dir
		if err := errors.Join(os.Rename(dir, dir+".away"), os.WriteFile(dir, nil, 0o600)); err != nil { // a file blocks the folder
			t.Fatal(err)
		}

		reopened := make(chan error, 1)
		go func() { reopened <- v.reopen(t.Context(), new(reopenPace)) }()
		clocktest.Pass(10 * time.Second)
		if len(reopened) > 0 || v.whyStopped() == nil {
			t.Fatalf("got the reason %v and %d results, want further attempts", v.whyStopped(), len(reopened))
		}

		if err := errors.Join(os.Remove(dir), os.Rename(dir+".away", dir)); err != nil {
			t.Fatal(err)
		}
		if err := <-reopened; err != nil {
			t.Errorf("got %v, want the views open again", err)
		}
	})
}
