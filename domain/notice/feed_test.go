package notice_test

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
)

// A shelf is a collector that keeps the ids of its events.
type shelf struct {
	unsure time.Duration

	mu      sync.Mutex
	got     []string
	at      []time.Time // when it got them
	batches int
	fails   func(events []notice.Event) error // nil: never
}

func (s *shelf) Unsure() time.Duration { return s.unsure }

func (s *shelf) Send(_ context.Context, events []notice.Event) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fails != nil {
		if err := s.fails(events); err != nil {
			return err
		}
	}
	for _, e := range events {
		s.got, s.at = append(s.got, e.ID), append(s.at, time.Now())
	}
	if len(events) > 0 {
		s.batches++
	}
	return nil
}

// set changes how sending fails.
func (s *shelf) set(fails func([]notice.Event) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fails = fails
}

func (s *shelf) want(t *testing.T, what string, ids ...string) {
	t.Helper()
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.got, ids) {
		t.Errorf("%s: got %v, want %v", what, s.got, ids)
	}
	s.got = nil
}

// source returns each event of a stream op-… in the ledger.
func (w *world) source() notice.Source {
	return notice.Source{
		Progress: notice.InLedger(w.store, clocktest.Clock{}, "siem"), End: w.end,
		Follow: func(ctx context.Context, after eventstore.Cursor) iter.Seq2[notice.Happened, error] {
			return func(yield func(notice.Happened, error) bool) {
				for n, err := range w.store.Subscribe(ctx, after, eventstore.Filter{StreamPrefixes: []string{"op-"}}) {
					h := notice.Happened{At: n.At, CaughtUp: n.Kind == eventstore.CaughtUp}
					if n.Kind == eventstore.NewEvent {
						h.Event = &notice.Event{ID: string(n.Event.Stream), Time: n.Event.RecordedAt}
					}
					if !yield(h, err) {
						return
					}
					// The record of changes can report a position after each event.
					if h.Event != nil && !yield(notice.Happened{At: n.At}, nil) {
						return
					}
				}
			}
		},
	}
}

// feed starts a leader that sends the ledger's events to the shelf, and returns a function that stops it.
func (w *world) feed(s *shelf) (stop func()) { return w.feedFrom(s, w.source()) }

func (w *world) feedFrom(s *shelf, sources ...notice.Source) (stop func()) {
	f := notice.Feed{
		To: notice.Collector{Name: "siem", Target: s}, Sources: sources,
		Clock: clocktest.Clock{}, Observer: w.figures, Log: slog.New(slog.DiscardHandler),
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { f.Run(ctx) })
	synctest.Wait()
	return func() { cancel(); running.Wait() }
}

func (w *world) happen(n int) (ids []string) {
	w.t.Helper()
	for range n {
		ids = append(ids, w.happens())
	}
	return ids
}

func TestCollectorGetsEachEventAcrossLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, s := newWorld(t), &shelf{}
		w.happens() // before the collector was configured
		stop := w.feed(s)
		s.want(t, "at first", []string{}...)
		first := w.happen(3)
		s.want(t, "while it leads", first...)
		clocktest.Pass(time.Minute)
		stop()
		away := w.happen(150)
		stop = w.feed(s)
		defer stop()
		s.want(t, "the next leader", away...)
		s.mu.Lock()
		batches := s.batches
		s.mu.Unlock()
		if batches > 50 {
			t.Errorf("150 events took %d batches", batches)
		}
	})
}

func TestCollectorGetsEverythingAfterALongOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, s := newWorld(t), &shelf{}
		stop := w.feed(s)
		s.set(func([]notice.Event) error { return errAway })
		var missed []string
		for range 12 {
			missed = append(missed, w.happen(10)...)
			clocktest.Pass(24 * time.Hour)
		}
		if !w.figures.waiting("siem") || w.figures.lost("siem") > 0 {
			t.Errorf("it is observed as waiting: %t, and %d events are lost", w.figures.waiting("siem"), w.figures.lost("siem"))
		}
		stop()
		stop = w.feed(s)
		defer stop()
		s.set(nil)
		clocktest.Pass(10 * time.Minute)
		s.want(t, "after twelve days", missed...)
		if w.figures.waiting("siem") {
			t.Error("it got everything, and is still observed as waiting")
		}
	})
}

// newChanges returns another record than the ledger.
func newChanges(t *testing.T) *world {
	w := newWorld(t)
	w.n = 10_000
	return w
}

// alternate lets something happen in both records by turns, once a minute.
func alternate(n int, records ...*world) (ids []string) {
	for i := range n {
		clocktest.Pass(time.Minute)
		ids = append(ids, records[i%len(records)].happens())
	}
	return ids
}

func TestSourcesAreSentInOrderOfTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, changes, s := newWorld(t), newChanges(t), &shelf{unsure: 10 * time.Minute}
		stop := w.feedFrom(s, w.source(), changes.source())
		s.want(t, "now", alternate(9, w, changes)...)
		clocktest.Pass(time.Hour)
		s.set(func([]notice.Event) error { return errAway })
		missed := alternate(1000, w, changes, changes)
		missed = append(missed, w.happen(300)...) // while nothing changes
		s.set(nil)
		clocktest.Pass(time.Hour)
		s.want(t, "after an outage of the collector", missed...)

		stop()
		missed = alternate(1000, changes, w)
		stop = w.feedFrom(s, w.source(), changes.source())
		s.want(t, "after an outage of the service", missed...)
		stop()
	})
}

func TestBurstIsSentWithoutPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, changes, s := newWorld(t), newChanges(t), &shelf{}
		stop := w.feedFrom(s, changes.source(), w.source())
		defer stop()
		answer := make(chan struct{})
		s.set(func([]notice.Event) error {
			<-answer
			return nil
		})
		all := changes.happen(1)
		synctest.Wait()
		all = append(all, changes.happen(200)...) // more than the feed buffers
		clocktest.Pass(time.Millisecond)
		all = append(all, w.happens())
		synctest.Wait()
		close(answer)
		s.want(t, "once the collector answers", all...)
	})
}

// Hundreds of events wait while a batch is under way.
func TestSlowCollectorGetsEventsInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, changes, s := newWorld(t), newChanges(t), &shelf{}
		stop := w.feedFrom(s, w.source(), changes.source())
		defer stop()
		var received atomic.Int64
		s.set(func(events []notice.Event) error {
			time.Sleep(time.Duration(min(len(events), 1)) * 5 * time.Hour)
			received.Add(int64(len(events)))
			return nil
		})
		all := alternate(1000, w, changes, changes)
		for hours := 0; received.Load() < int64(len(all)) && hours < 30*24; hours++ {
			clocktest.Pass(time.Hour)
		}
		clocktest.Pass(6 * time.Hour) // for a batch that would repeat events
		s.want(t, "a slow collector", all...)
	})
}

// A standby sends only the changes of its own gateway.
func TestNextLeaderSendsWhatIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, changes, s := newWorld(t), newChanges(t), &shelf{}
		w.feed(s)() // another leader
		stop := w.feedFrom(s, changes.source())
		first := alternate(10, w, changes)
		var changed, done []string
		for i, id := range first {
			if i%2 == 0 {
				done = append(done, id)
			} else {
				changed = append(changed, id)
			}
		}
		s.want(t, "the standby", changed...)
		clocktest.Pass(time.Minute)
		stop()
		next := alternate(10, changes, w)
		stop = w.feedFrom(s, w.source(), changes.source())
		defer stop()
		s.want(t, "as leader", append(done, next...)...)
	})
}

func TestCrashesSkipNoEvent(t *testing.T) {
	for _, unsure := range []time.Duration{0, 10 * time.Minute} {
		t.Run(unsure.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, changes, s := newWorld(t), newChanges(t), &shelf{unsure: unsure}
				w.feedFrom(s, w.source(), changes.source())()
				var all, got []string
				for range 50 {
					tries := 0
					s.set(func([]notice.Event) error {
						if tries++; tries == 3 {
							return errAway
						}
						return nil
					})
					stop := w.feedFrom(s, w.source(), changes.source())
					all = append(all, alternate(7, w, changes, w)...)
					// What the collector doesn't acknowledge is lost for a minute before each crash.
					lost := time.Now().Add(-unsure / 10)
					stop()
					s.mu.Lock()
					for i, id := range s.got {
						if unsure == 0 || s.at[i].Before(lost) {
							got = append(got, id)
						}
					}
					s.got, s.at = nil, nil
					s.mu.Unlock()
				}
				stop := w.feedFrom(s, w.source(), changes.source())
				defer stop()
				clocktest.Pass(time.Hour)
				s.mu.Lock()
				defer s.mu.Unlock()
				got = append(got, s.got...)
				for _, id := range all {
					if !slices.Contains(got, id) {
						t.Errorf("the collector never got %s", id)
					}
				}
			})
		})
	}
}

func TestUnreadableSourceDoesNotStopTheOthers(t *testing.T) {
	broken := errors.New("input/output error")
	for name, fail := range map[string]func(notice.Source, *atomic.Bool) notice.Source{
		"its events can't be read": func(s notice.Source, fails *atomic.Bool) notice.Source {
			follow := s.Follow
			s.Follow = func(ctx context.Context, after eventstore.Cursor) iter.Seq2[notice.Happened, error] {
				if fails.Load() {
					return func(yield func(notice.Happened, error) bool) { yield(notice.Happened{}, broken) }
				}
				return follow(ctx, after)
			}
			return s
		},
		"it doesn't answer": func(s notice.Source, fails *atomic.Bool) notice.Source {
			follow := s.Follow
			s.Follow = func(ctx context.Context, after eventstore.Cursor) iter.Seq2[notice.Happened, error] {
				for fails.Load() && (clocktest.Clock{}).Wait(ctx, time.Second) == nil {
				}
				return follow(ctx, after)
			}
			return s
		},
		"its position can't be read": func(s notice.Source, fails *atomic.Bool) notice.Source {
			s.Progress = unreadable{s.Progress, fails}
			return s
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, changes, s := newWorld(t), newChanges(t), &shelf{}
				w.feedFrom(s, w.source(), changes.source())()
				var fails atomic.Bool
				fails.Store(true)
				changed, done := changes.happen(150), w.happen(150)
				stop := w.feedFrom(s, w.source(), fail(changes.source(), &fails))
				defer stop()
				clocktest.Pass(70 * time.Second)
				s.want(t, "the other source", done...)
				next := w.happens()
				s.want(t, "the next event", next)
				if name != "it doesn't answer" && !w.figures.waiting("siem") {
					t.Error("events can't be read, and nothing is observed as waiting")
				}
				fails.Store(false)
				clocktest.Pass(10 * time.Minute)
				s.want(t, "what couldn't be read", changed...)
				if w.figures.waiting("siem") {
					t.Error("it got everything, and is still observed as waiting")
				}
			})
		})
	}
}

// unreadable is the record of a position that can't be read for a while.
type unreadable struct {
	notice.Progress

	fails *atomic.Bool
}

func (u unreadable) Load(ctx context.Context) (eventstore.Cursor, bool, error) {
	if u.fails.Load() {
		return eventstore.Cursor{}, false, errors.New("permission denied")
	}
	return u.Progress.Load(ctx)
}

// A collector that acknowledges nothing may have lost what was under way.
func TestLatestEventsAreRepeatedAfterALostConnection(t *testing.T) {
	for name, lose := range map[string]func(w *world, s *shelf, stop func()) func(){
		"the collector restarts": func(w *world, s *shelf, stop func()) func() {
			lost := false
			s.set(func([]notice.Event) error {
				if !lost {
					lost = true
					return errAway
				}
				return nil
			})
			clocktest.Pass(time.Minute) // without a new event
			return stop
		},
		"the service restarts": func(w *world, s *shelf, stop func()) func() {
			stop()
			return w.feed(s)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, s := newWorld(t), &shelf{unsure: 10 * time.Minute}
				stop := w.feed(s)
				old := w.happen(2)
				clocktest.Pass(time.Hour)
				latest := w.happen(2)
				clocktest.Pass(time.Minute)
				latest = append(latest, w.happens())
				s.want(t, "before", append(old, latest...)...)
				stop = lose(w, s, stop)
				defer func() { stop() }()
				s.want(t, "afterwards", latest...)
				next := w.happens()
				s.want(t, "the next event", next)
			})
		})
	}
}

// A proxy without its collector accepts a connection, and closes it. Only the next write fails.
func TestCollectorThatHangsUpIsObservedAsUnreachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, s := newWorld(t), &shelf{unsure: 10 * time.Minute}
		stop := w.feed(s)
		defer stop()
		connected := false
		s.set(func([]notice.Event) error {
			if connected = !connected; connected {
				return nil
			}
			return errAway
		})
		w.happens()
		clocktest.Pass(2 * time.Hour)
		w.figures.mu.Lock()
		since := w.figures.waits["siem"]
		w.figures.mu.Unlock()
		if since.IsZero() || time.Since(since) < time.Hour {
			t.Errorf("at %s, events wait since %s; want more than an hour", time.Now(), since)
		}
		s.set(nil)
		clocktest.Pass(10 * time.Minute)
		if w.figures.waiting("siem") {
			t.Error("it got everything, and is still observed as waiting")
		}
	})
}

func TestRefusedBatchIsSentInParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, s := newWorld(t), &shelf{}
		w.feed(s)()
		ids := w.happen(60)
		s.set(func(events []notice.Event) error {
			if len(events) > 7 {
				return &notice.RefusedError{Why: "413 Request Entity Too Large"}
			}
			return nil
		})
		stop := w.feed(s)
		defer stop()
		clocktest.Pass(time.Hour)
		s.want(t, "in parts", ids...)
	})
}

// Otherwise a feed would fill the ledger with its own records.
func TestIdleFeedRecordsLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		stop := w.feed(&shelf{unsure: 10 * time.Minute})
		defer stop()
		w.happens()
		clocktest.Pass(24 * time.Hour)
		head, err := w.store.Head(t.Context(), notice.StreamPrefix+"siem")
		if err != nil || head.Revision > 2 {
			t.Errorf("got revision %d after a day with one event, %v", head.Revision, err)
		}
	})
}
