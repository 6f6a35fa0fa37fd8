package checkup

import (
	"context"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/journal"
)

// A checkup takes about a dozen requests, so an idle service makes one seldom.
const (
	whileWell    = 10 * time.Minute
	whileFailing = 5 * time.Minute
	// whileNew is the interval between checkups until a problem's notice is sent or skipped, so the notice is never outdated.
	whileNew = time.Minute
	newFor   = 2 * attention.GracePeriod

	// whenAsked is the interval if people ask for a result and all was well. After a problem they get a new result, because they
	// may just have repaired it.
	whenAsked = 15 * time.Second

	runTimeout = time.Minute
)

// A Result is what a checkup has found.
type Result struct {
	Entries  []attention.Entry
	Storages []attention.StorageUse // only while guests wait
}

// A Watch runs checkups for a service, one at a time, and remembers the last result. Its methods may be called concurrently.
type Watch struct {
	check func(context.Context) (Result, error)
	clock journal.Clock
	asked chan struct{} // holds an element while a caller waits for a checkup

	mu           sync.Mutex
	last         Result
	err          error
	began        time.Time     // when the last checkup began; zero before the first
	failingSince time.Time     // zero while all is well
	doubted      bool          // other work has failed since the last checkup
	next         chan struct{} // closed when the next checkup has ended
}

// NewWatch returns a watch; Run starts it.
func NewWatch(check func(context.Context) (Result, error), clock journal.Clock) *Watch {
	return &Watch{check: check, clock: clock, asked: make(chan struct{}, 1), next: make(chan struct{})}
}

// Run makes checkups until ctx ends. Unless a checkup is requested, the first one waits a minute, so that a booting host is up.
func (w *Watch) Run(ctx context.Context) {
	ticks := make(chan struct{})
	var ticking sync.WaitGroup
	defer ticking.Wait()
	ticking.Go(func() {
		for w.clock.Wait(ctx, whileNew) == nil {
			select {
			case ticks <- struct{}{}:
			case <-ctx.Done():
			}
		}
	})

	for {
		select {
		case <-ctx.Done():
			return
		case <-w.asked:
			w.checkOnce(ctx)
		case <-ticks:
			if w.isDue() {
				w.checkOnce(ctx)
			}
		}
	}
}

func (w *Watch) isDue() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.clock.Now()
	switch age := now.Sub(w.began).Abs(); {
	case w.began.IsZero():
		return true
	case w.failingSince.IsZero():
		return w.doubted || age >= whileWell
	default:
		return now.Sub(w.failingSince) < newFor || age >= whileFailing
	}
}

func (w *Watch) checkOnce(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	began := w.clock.Now()
	result, err := w.check(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case err != nil: // stays new, so that the host's return is noticed soon
		w.failingSince = began
	case len(result.Entries) == 0:
		w.failingSince = time.Time{}
	case len(result.Entries) != len(w.last.Entries):
		w.failingSince = began
	}
	w.last, w.err, w.began, w.doubted = result, err, began, false
	select {
	case <-w.asked: // those callers get this result
	default:
	}
	close(w.next)
	w.next = make(chan struct{})
}

// Doubt brings the next checkup forward, because other work with the host has failed.
func (w *Watch) Doubt() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.doubted = true
}

// Last returns the last result, without asking the host.
func (w *Watch) Last() (Result, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last, w.err
}

// Fresh returns a result of the last seconds. A busy host or a node that is off can delay a checkup for long. So once ctx ends, Fresh
// returns the last result, or one that says that the first checkup is running. Only the checkup's own timeout is an error.
func (w *Watch) Fresh(ctx context.Context) (Result, error) {
	w.mu.Lock()
	next, hasResult := w.next, !w.began.IsZero()
	isFresh := hasResult && w.failingSince.IsZero() && w.clock.Now().Sub(w.began).Abs() < whenAsked
	if !isFresh {
		select {
		case w.asked <- struct{}{}:
		default:
		}
	}
	w.mu.Unlock()
	if isFresh {
		return w.Last()
	}
	select {
	case <-next:
	case <-ctx.Done():
		if !hasResult {
			return Result{Entries: []attention.Entry{attention.OfFirstCheckup()}}, nil
		}
	}
	return w.Last()
}
