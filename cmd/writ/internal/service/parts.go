package service

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
)

// A part is one piece of the running service. It starts itself. If it accepts work from callers, it is also a drainer. If it
// holds a resource, it is also a closer.
type part interface {
	// start returns once later parts can use this one. ctx only limits the start: background work runs in w.
	start(ctx context.Context, w *workers) error
}

// A drainer lets its callers' work finish before anything else stops.
type drainer interface {
	// drain must not block. It returns a function that waits for running work, and cuts that off when ctx ends.
	drain() (wait func(ctx context.Context) error)
}

// A closer releases its resources, after the workers of all parts have ended.
type closer interface {
	close() error
}

// A holder keeps the workers of all later parts waiting until a channel is closed. If those parts stop first, their workers run with
// a context that has ended.
type holder interface {
	holdsBack() <-chan struct{}
}

// workers are the goroutines of one part.
type workers struct {
	ctx     context.Context //nolint:containedctx // it lasts as long as the part
	cancel  context.CancelFunc
	running sync.WaitGroup
	held    <-chan struct{} // see holder; nil if no earlier part is one
}

// run calls f in the background. Its context ends when the part stops.
func (w *workers) run(f func(ctx context.Context)) {
	w.running.Go(func() {
		if w.held != nil {
			select {
			case <-w.held:
			case <-w.ctx.Done():
			}
		}
		f(w.ctx)
	})
}

// every calls f after each interval, until the part stops.
func (w *workers) every(interval time.Duration, f func(ctx context.Context)) {
	w.run(func(ctx context.Context) {
		for (clock.System{}).Wait(ctx, interval) == nil {
			f(ctx)
		}
	})
}

// A sequence holds the parts that have been started, in that order.
type sequence []startedPart

type startedPart struct {
	part    part
	workers *workers
}

// start starts parts one after another, until one fails. stop must be called in any case. It also stops the failed part, so
// drain and close must cope with an unfinished start.
func (q *sequence) start(ctx context.Context, parts ...part) error {
	var held <-chan struct{}
	for _, p := range parts {
		w := &workers{held: held}
		w.ctx, w.cancel = context.WithCancel(context.WithoutCancel(ctx))
		*q = append(*q, startedPart{p, w})
		if err := p.start(ctx, w); err != nil {
			return err
		}

		if h, ok := p.(holder); ok {
			held = h.holdsBack()
		}
	}
	return nil
}

// stop stops the parts in three rounds, each from last to first: it drains them until ctx ends, ends their workers, and closes
// them. An error doesn't keep other parts from stopping. A second call does nothing.
func (q *sequence) stop(ctx context.Context) error {
	parts := *q
	*q = nil
	slices.Reverse(parts)

	// They drain concurrently: calls wait for operations, which must not be launched meanwhile.
	errs := make([]error, len(parts))
	var draining sync.WaitGroup
	for i, p := range parts {
		if d, ok := p.part.(drainer); ok {
			wait := d.drain()
			draining.Go(func() { errs[i] = wait(ctx) })
		}
	}
	draining.Wait()

	// Cancel all before waiting for any: a worker may need a lock that an earlier part's worker holds while the host hangs.
	for _, p := range parts {
		p.workers.cancel()
	}
	for _, p := range parts {
		p.workers.running.Wait()
	}

	for _, p := range parts {
		if c, ok := p.part.(closer); ok {
			errs = append(errs, c.close())
		}
	}
	return errors.Join(errs...)
}

func canceledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
