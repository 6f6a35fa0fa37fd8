package notice

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/journal"
)

const (
	// maxWait is the longest that a collector can ask the feed to wait.
	maxWait = time.Hour
	// maxEvents is the number of events in a batch.
	maxEvents = 100
	// saveAfter is the distance after which a position is recorded although no event was sent. Each
	// record moves the end of the ledger, too.
	saveAfter = 100_000
	// maxSilent is how often check may find that a source is still reading and has nothing to send,
	// until the others no longer wait for it: a minute.
	maxSilent = 12
)

// A Collector stores events. Unlike people, it gets each of them, however long that takes.
type Collector struct {
	Name   string
	Target EventTarget
}

// An EventTarget delivers events over at most one connection.
type EventTarget interface {
	// Send delivers events. Without events, it checks the connection.
	Send(ctx context.Context, events []Event) error
	// Unsure is how long after Send events can still be lost with the connection; zero if the
	// collector acknowledges them.
	Unsure() time.Duration
}

// A Feed sends every event of its sources to a collector, at least once. It keeps the order of each source, and merges a
// backlog by time. New events of different sources can overtake each other. After an error, the feed goes back to the last
// positions that the collector is sure to have.
type Feed struct {
	To       Collector
	Sources  []Source
	Clock    journal.Clock
	Observer Observer
	Log      *slog.Logger
}

// A runningFeed holds the state of a Feed while it runs.
type runningFeed struct {
	Feed

	sources   []*sourceReader
	more      chan struct{} // holds an element if there may be something to send
	batchSize int           // events in the next batch
	backoff   time.Duration // after the next error
}

// Run sends events until ctx ends. Two feeds of the same events repeat each other, so only the leader should send those of the
// ledger.
func (f Feed) Run(ctx context.Context) {
	defer f.Observer.NoticeWaits(f.To.Name, time.Time{})
	g := runningFeed{Feed: f, more: make(chan struct{}, 1), batchSize: maxEvents, backoff: firstPause}
	for _, s := range f.Sources {
		g.sources = append(g.sources, &sourceReader{Source: s})
	}
	for failing := (time.Time{}); ctx.Err() == nil; g.backoff = min(2*g.backoff, maxPause) {
		err := g.run(ctx)
		if ctx.Err() != nil {
			return
		}
		if g.backoff == firstPause { // it has worked since the last error
			failing = f.Clock.Now()
		}
		f.Observer.NoticeWaits(f.To.Name, failing)
		wait := g.backoff
		if later, ok := errors.AsType[*LaterError](err); ok {
			wait = max(firstPause, min(later.Wait, maxWait))
		}
		f.Log.Warn("can't send events to a collector, trying again", "recipient", f.To.Name, "err", err)
		_ = f.Clock.Wait(ctx, wait)
	}
}

// run sends events until that fails.
func (g *runningFeed) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var parts sync.WaitGroup
	defer parts.Wait()
	defer cancel()

	for _, s := range g.sources {
		// What may have been lost is sent again.
		s.items = make(chan Happened, maxEvents)
		s.next = nil
		s.unconfirmed = nil
		s.caughtUp = false
		after := s.after
		parts.Go(func() { g.read(ctx, s, after) })
	}

	ticks := make(chan struct{})
	parts.Go(func() {
		for g.Clock.Wait(ctx, lookEvery) == nil {
			select {
			case ticks <- struct{}{}:
			case <-ctx.Done():
			}
		}
	})

	for {
		var err error
		select {
		case <-g.more:
		case <-ticks:
			err = g.check(ctx)
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err == nil {
			err = g.deliver(ctx)
		}
		if err != nil {
			return err
		}
	}
}

func (g *runningFeed) wake() {
	select {
	case g.more <- struct{}{}:
	default:
	}
}

// earliest returns the source with the earliest event, or nil if there is none. A source that is still reading old events
// may have an earlier one, so the others wait for it: up to a minute, because alarms matter more than the order.
func (g *runningFeed) earliest(now time.Time) (first *sourceReader) {
	for _, s := range g.sources {
		s.advance(now)
		switch {
		case s.next == nil && !s.caughtUp && s.silent < maxSilent:
			return nil
		case s.next != nil && (first == nil || s.next.Event.Time.Before(first.next.Event.Time)):
			first = s
		}
	}
	return first
}

// deliver sends a batch of events.
func (g *runningFeed) deliver(ctx context.Context) error {
	var batch []Event
	now := g.Clock.Now()
	for len(batch) < g.batchSize {
		s := g.earliest(now)
		if s == nil {
			break
		}
		batch = append(batch, *s.next.Event)
		s.markBatched(*s.next, now)
		s.next = nil
	}

	if len(batch) > 0 {
		err := g.To.Target.Send(ctx, batch)
		if _, refused := errors.AsType[*RefusedError](err); refused {
			g.batchSize = max(1, len(batch)/2) // the batch may be too large
		}
		if err != nil {
			return err
		}

		for range batch {
			g.Observer.NoticeSent(g.To.Name)
		}
		if g.To.Target.Unsure() == 0 { // otherwise only check shows that the collector keeps the connection
			g.markHealthy()
		}
		g.wake() // there may be more
	}

	for _, s := range g.sources {
		s.confirm(now, g.To.Target.Unsure())
	}
	return nil
}

// check looks at the connection, and records how far the collector is.
func (g *runningFeed) check(ctx context.Context) error {
	for _, s := range g.sources {
		if s.next == nil && !s.caughtUp {
			s.silent++
		}
	}
	if err := g.To.Target.Send(ctx, nil); err != nil {
		return err
	}
	if g.To.Target.Unsure() > 0 { // otherwise there is no connection to check
		g.markHealthy()
	}
	for _, s := range g.sources {
		g.save(ctx, s)
	}
	return ctx.Err()
}

func (g *runningFeed) markHealthy() {
	if g.backoff > firstPause { // otherwise a source may be what fails
		g.Observer.NoticeWaits(g.To.Name, time.Time{})
	}
	g.batchSize, g.backoff = maxEvents, firstPause
}

// save records a position if there is reason to. A failure only means that the next leader or start repeats more events, so
// the feed goes on, and records the position after the next event.
func (g *runningFeed) save(ctx context.Context, s *sourceReader) {
	if s.after == nil {
		return
	}
	now, _ := s.after.Position()
	before, _ := s.saved.Position()
	worthSaving := s.hasUnsaved || now-before >= saveAfter
	if now == before || !worthSaving {
		return
	}
	s.saved, s.hasUnsaved = *s.after, false
	if err := s.Progress.Save(ctx, s.saved); err != nil {
		g.Log.Warn("can't record which events a collector has", "recipient", g.To.Name, "err", err)
	}
}
