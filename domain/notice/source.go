package notice

import (
	"cmp"
	"context"
	"iter"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A Happened is an event for collectors, or nil, and the position after it.
type Happened struct {
	Event *Event
	At    eventstore.Cursor
	// CaughtUp says that there was nothing more after At. From then on, events are new.
	CaughtUp bool
}

// A Source is a record of events, with the collector's position in it.
type Source struct {
	// Follow returns what happened after a position, and then waits for more.
	Follow func(ctx context.Context, after eventstore.Cursor) iter.Seq2[Happened, error]
	// End returns the position at which a new collector begins.
	End      func(ctx context.Context) (eventstore.Cursor, error)
	Progress Progress
}

// Enroll returns the collector's position on record. For a new collector, it first records End as that position.
func (s Source) Enroll(ctx context.Context) (eventstore.Cursor, error) {
	at, found, err := s.Progress.Load(ctx)
	if err != nil || found {
		return at, err
	}
	if at, err = s.End(ctx); err != nil {
		return at, err
	}
	return at, s.Progress.Save(ctx, at)
}

// Progress records how far a collector is.
type Progress interface {
	// Load returns the position on record; false if there is none.
	Load(ctx context.Context) (eventstore.Cursor, bool, error)
	Save(ctx context.Context, after eventstore.Cursor) error
}

// A sourceReader holds the state of a source that is being read.
type sourceReader struct {
	Source

	after        *eventstore.Cursor // the collector has everything up to here; nil: not loaded yet
	saved        eventstore.Cursor  // the newest one on record
	hasUnsaved   bool               // there are events between saved and after
	unconfirmed  []batchMark        // later than the cursor in after
	failingSince time.Time          // when reads of the source began to fail; only for read

	items    chan Happened // what was read
	next     *Happened     // the next event
	caughtUp bool
	silent   int // see maxSilent
}

// batchMark records when everything up to a position was sent, or is in the present batch.
type batchMark struct {
	upTo   eventstore.Cursor
	at     time.Time
	events bool // there were some
}

// read reads a source until ctx ends. It has its own retry loop, because a source that can't be read must not keep the events
// of the others from the collector.
func (g *runningFeed) read(ctx context.Context, s *sourceReader, after *eventstore.Cursor) {
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		caughtUp, behind := false, false
		for h, err := range s.from(ctx, after) {
			if ctx.Err() != nil {
				return
			}
			if err != nil {
				s.failingSince = cmp.Or(s.failingSince, g.Clock.Now())
				g.Observer.NoticeWaits(g.To.Name, s.failingSince)
				g.Log.Warn("can't read events for a collector, trying again", "recipient", g.To.Name, "err", err)
				break
			}

			if !s.failingSince.IsZero() {
				s.failingSince = time.Time{}
				g.Observer.NoticeWaits(g.To.Name, s.failingSince)
			}

			// If the collector is too slow, the channel fills, and later events get old before they are read. The source is then
			// followed again, which reports when it has caught up again.
			caughtUp = caughtUp || h.CaughtUp
			behind = caughtUp && len(s.items) >= cap(s.items)-1
			h.CaughtUp = caughtUp && !behind
			select {
			case s.items <- h:
				g.wake()
			case <-ctx.Done():
				return
			}

			after, pause = &h.At, firstPause
			if behind {
				break
			}
		}

		if behind {
			continue // without a pause, because the other sources wait for this one; the full channel sets the pace
		}
		if g.Clock.Wait(ctx, pause) != nil {
			return
		}
	}
}

// from returns what happened after a position. Without one, it begins with the position on record.
func (s Source) from(ctx context.Context, after *eventstore.Cursor) iter.Seq2[Happened, error] {
	return func(yield func(Happened, error) bool) {
		if after == nil {
			at, err := s.Enroll(ctx)
			if !yield(Happened{At: at}, err) || err != nil {
				return
			}
			after = &at
		}
		s.Follow(ctx, *after)(yield)
	}
}

// advance goes on to the next event, if it was read.
func (s *sourceReader) advance(now time.Time) {
	for s.next == nil {
		select {
		case h := <-s.items:
			s.silent, s.caughtUp = 0, h.CaughtUp
			if s.after == nil {
				s.after, s.saved = &h.At, h.At
			}
			if h.Event == nil {
				s.markBatched(h, now)
			} else {
				s.next = &h
			}
		default:
			return
		}
	}
}

// markBatched notes that an event is in the present batch, or that a position has none.
func (s *sourceReader) markBatched(h Happened, now time.Time) {
	if last := len(s.unconfirmed) - 1; last < 0 || now.Sub(s.unconfirmed[last].at) >= time.Second {
		s.unconfirmed = append(s.unconfirmed, batchMark{at: now})
	}
	last := &s.unconfirmed[len(s.unconfirmed)-1]
	last.upTo, last.events = h.At, last.events || h.Event != nil
}

// confirm moves the position past the events that the collector is sure to have. Only call it when the present batch was
// sent.
func (s *sourceReader) confirm(now time.Time, unsure time.Duration) {
	for len(s.unconfirmed) > 0 && now.Sub(s.unconfirmed[0].at) >= unsure {
		sure := s.unconfirmed[0]
		s.after = &sure.upTo
		s.hasUnsaved = s.hasUnsaved || sure.events
		s.unconfirmed = s.unconfirmed[1:]
	}
}
