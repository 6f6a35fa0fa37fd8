//go:build slow || long

package service

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

// A diary lists what parts have done.
type diary struct {
	mu    sync.Mutex
	lines []string
}

func (d *diary) add(line string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lines = append(d.lines, line)
}

func (d *diary) want(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(d.lines, want) {
		t.Errorf("got %q, want %q", d.lines, want)
	}
}

// A fakePart has one worker. Its functions may be nil.
type fakePart struct {
	name               string
	diary              *diary
	startErr, closeErr error
	work               func(ctx context.Context)
	wait               func(ctx context.Context) error
}

func (p fakePart) start(_ context.Context, w *workers) error {
	p.diary.add("start " + p.name)
	if p.work != nil {
		w.run(p.work)
	}
	return p.startErr
}

func (p fakePart) drain() func(context.Context) error {
	p.diary.add("drain " + p.name)
	if p.wait == nil {
		return func(context.Context) error { return nil }
	}
	return p.wait
}

func (p fakePart) close() error {
	p.diary.add("close " + p.name)
	return p.closeErr
}

func TestPartsDrainThenEndTheirWorkThenClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d diary
		var q sequence
		starting, started := context.WithCancel(t.Context())
		sitetest.NoError(t, q.start(starting,
			fakePart{name: "ledger", diary: &d, work: func(ctx context.Context) {
				<-ctx.Done()
				d.add("canceled")
				time.Sleep(time.Second)
				d.add("ended")
			}},
			fakePart{name: "server", diary: &d, wait: func(context.Context) error {
				time.Sleep(time.Second)
				d.add("drained")
				return nil
			}},
		))
		started() // must not end the workers
		synctest.Wait()
		sitetest.NoError(t, q.stop(t.Context()))
		sitetest.NoError(t, q.stop(t.Context()))
		d.want(t, "start ledger", "start server", "drain server", "drain ledger", "drained",
			"canceled", "ended", "close server", "close ledger")
	})
}

// The bubble panics if stop waits for one part before it has begun to stop the other.
func TestPartsThatWaitForEachOtherStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d diary
		var q sequence
		drained, unlocked := make(chan struct{}), make(chan struct{})
		sitetest.NoError(t, q.start(t.Context(), fakePart{
			diary: &d,
			wait:  func(context.Context) error { close(drained); return nil },
			work:  func(ctx context.Context) { <-ctx.Done(); close(unlocked) },
		}, fakePart{
			diary: &d,
			wait:  func(context.Context) error { <-drained; return nil },
			work:  func(context.Context) { <-unlocked },
		}))
		sitetest.NoError(t, q.stop(t.Context()))
	})
}

func TestFailedPartStopsWithEarlierOnes(t *testing.T) {
	var d diary
	var q sequence
	busy, stuck, late := errors.New("busy"), errors.New("stuck"), errors.New("late")
	err := q.start(t.Context(),
		fakePart{name: "ledger", diary: &d, wait: func(context.Context) error { return late }},
		fakePart{name: "gateway", diary: &d, startErr: busy, closeErr: stuck},
		fakePart{name: "server", diary: &d},
	)
	if !errors.Is(err, busy) {
		t.Errorf("start: got %v, want %v", err, busy)
	}
	if err := q.stop(t.Context()); !errors.Is(err, stuck) || !errors.Is(err, late) {
		t.Errorf("stop: got %v, want both errors", err)
	}
	d.want(t, "start ledger", "start gateway", "drain gateway", "drain ledger", "close gateway", "close ledger")
}

// A part can fail before it has created anything.
func TestEveryPartStopsWithoutHavingStarted(t *testing.T) {
	s := newService(Options{Config: new(config.Config), Log: slog.New(slog.DiscardHandler)})
	for _, p := range s.parts() {
		s.started = append(s.started, startedPart{p, &workers{cancel: func() {}}})
	}
	sitetest.NoError(t, s.Stop(canceledContext()))
}
