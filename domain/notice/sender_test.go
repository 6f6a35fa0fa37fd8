package notice_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
)

// figures is an observer that counts.
type figures struct {
	mu            sync.Mutex
	sent, givenUp map[string]int
	waits         map[string]time.Time
}

func (f *figures) NoticeSent(r string) { f.mu.Lock(); f.sent[r]++; f.mu.Unlock() }

func (f *figures) NoticeGivenUp(r string) { f.mu.Lock(); f.givenUp[r]++; f.mu.Unlock() }

func (f *figures) NoticeWaits(r string, since time.Time) {
	f.mu.Lock()
	f.waits[r] = since
	f.mu.Unlock()
}

// waiting reports whether a recipient is observed as unreachable.
func (f *figures) waiting(r string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.waits[r].IsZero()
}

// lost returns how many notices of a recipient were given up.
func (f *figures) lost(r string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.givenUp[r]
}

// A mailbox is a target that keeps the ids of its notices.
type mailbox struct {
	mu    sync.Mutex
	got   []string
	fails func(try int) error // nil: never
	tries int
}

func (m *mailbox) Send(_ context.Context, n notice.Notice) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tries++
	if m.fails != nil {
		if err := m.fails(m.tries); err != nil {
			return err
		}
	}
	m.got = append(m.got, n.ID)
	return nil
}

func (m *mailbox) all() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.got)
}

// A world has a ledger in which each event of a stream op-… makes a notice.
type world struct {
	t       *testing.T
	store   eventstore.Store
	figures *figures
	mu      sync.Mutex // guards now, if it changes while a leader runs
	now     []notice.Notice
	tracker *attention.Tracker
	sender  *notice.Sender // the newest
	stale   sync.Map       // streams whose notices no longer matter
	n       int
	age     time.Duration // of the notices when they happen
}

func newWorld(t *testing.T) *world {
	return &world{
		t: t, store: storetest.NewMemory("3f9c2ab41d6e4a70"),
		figures: &figures{sent: make(map[string]int), givenUp: make(map[string]int), waits: make(map[string]time.Time)},
	}
}

// happens appends an event, and returns the id of its notice.
func (w *world) happens() string {
	w.t.Helper()
	w.n++
	e := eventstore.Proposed{ID: eventstore.EventID{byte(w.n), byte(w.n >> 8), 1}, Type: "Happened", Data: []byte(`{}`)}
	if _, err := w.store.Append(context.Background(), eventstore.StreamID(fmt.Sprint("op-", w.n)), eventstore.NoStream(), e); err != nil {
		w.t.Fatal(err)
	}
	return fmt.Sprint("op-", w.n)
}

// run starts a leader, and returns a function that stops it.
func (w *world) run(to ...notice.Recipient) (stop func()) {
	s := notice.NewSender(notice.Config{
		Store: w.store, Recipients: to, Streams: eventstore.Filter{StreamPrefixes: []string{"op-"}},
		Make: func(_ context.Context, e eventstore.Recorded) (*notice.Notice, error) {
			if _, stale := w.stale.Load(string(e.Stream)); stale {
				return nil, nil //nolint:nilnil // no notice
			}
			return &notice.Notice{ID: string(e.Stream), Kind: notice.OpSucceeded, At: e.RecordedAt.Add(-w.age)}, nil
		},
		End:   w.end,
		Now:   func(context.Context) []notice.Notice { w.mu.Lock(); defer w.mu.Unlock(); return w.now },
		Clock: clocktest.Clock{}, Observer: w.figures, Log: slog.New(slog.DiscardHandler), Tracker: w.tracker,
	})
	w.sender = s
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	synctest.Wait()
	return func() { cancel(); running.Wait() }
}

// end returns the end of the ledger.
func (w *world) end(ctx context.Context) (eventstore.Cursor, error) {
	var end eventstore.Cursor
	for e, err := range w.store.ReadAll(ctx, end, eventstore.Filter{}) {
		if err != nil {
			return end, err
		}
		end = eventstore.After(e.Position)
	}
	return end, nil
}

func (w *world) want(m *mailbox, ids ...string) {
	w.t.Helper()
	synctest.Wait()
	if got := m.all(); !slices.Equal(got, ids) {
		w.t.Errorf("got %v, want %v", got, ids)
	}
}

var errAway = errors.New("away")

func TestNoticesArriveInOrderAcrossLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, box := newWorld(t), &mailbox{}
		to := notice.Recipient{Name: "team", Target: box}
		w.happens() // before the recipient was configured
		stop := w.run(to)
		a, b := w.happens(), w.happens()
		w.want(box, a, b)
		stop()
		c := w.happens() // without a leader
		stop = w.run(to)
		w.want(box, a, b, c)
		stop()
		stop = w.run(to)
		w.want(box, a, b, c)
		stop()
	})
}

func TestUnreachableRecipientDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, alive := newWorld(t), &mailbox{}
		dead := &mailbox{fails: func(try int) error {
			if try < 10 {
				return errAway
			}
			return nil
		}}
		stop := w.run(notice.Recipient{Name: "dead", Target: dead}, notice.Recipient{Name: "alive", Target: alive})
		defer stop()
		a, b := w.happens(), w.happens()
		w.want(alive, a, b)
		w.want(dead)
		if dead, alive := w.figures.waiting("dead"), w.figures.waiting("alive"); !dead || alive {
			t.Errorf("the dead recipient waits: %t, and the other one: %t", dead, alive)
		}
		clocktest.Pass(time.Hour)
		w.want(dead, a, b)
		if w.figures.waiting("dead") {
			t.Error("the recipient got everything, and is still observed as waiting")
		}
	})
}

// Notices are given up after a day each, not one day after the other.
func TestOldNoticesAreGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		back := time.Now().Add(30 * time.Hour)
		box := &mailbox{fails: func(int) error {
			if time.Now().Before(back) {
				return errAway
			}
			return nil
		}}
		stop := w.run(notice.Recipient{Name: "team", Target: box})
		defer stop()
		for range 5 {
			w.happens()
		}
		clocktest.Pass(12 * time.Hour)
		last := w.happens()
		clocktest.Pass(20 * time.Hour)
		w.want(box, last)
		if got := w.figures.lost("team"); got != 5 {
			t.Errorf("got %d given up, want 5", got)
		}
	})
}

func TestRefusedNoticeIsNotSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		box := &mailbox{fails: func(try int) error {
			if try == 1 {
				return &notice.RefusedError{Why: "too long"}
			}
			return nil
		}}
		to := notice.Recipient{Name: "team", Target: box}
		stop := w.run(to)
		w.happens()
		b := w.happens()
		w.want(box, b)
		stop()
		stop = w.run(to)
		defer stop()
		w.want(box, b)
		if box.tries != 2 {
			t.Errorf("got %d tries, want 2", box.tries)
		}
	})
}

// While the recipient is unreachable, a notice loses its purpose.
func TestStaleNoticeIsNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		box := &mailbox{fails: func(try int) error {
			if try < 3 {
				return errAway
			}
			return nil
		}}
		stop := w.run(notice.Recipient{Name: "team", Target: box})
		defer stop()
		a := w.happens()
		synctest.Wait()
		w.stale.Store(a, true)
		b := w.happens()
		clocktest.Pass(time.Hour)
		w.want(box, b)
	})
}

func TestNoticeOfThePresentStateIsSentOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, box := newWorld(t), &mailbox{}
		w.now = []notice.Notice{{ID: "alarm-1", Kind: notice.Alarm, At: time.Now()}}
		to := notice.Recipient{Name: "team", Target: box}
		for range 3 {
			stop := w.run(to)
			clocktest.Pass(time.Minute)
			w.want(box, "alarm-1")
			stop()
		}
	})
}

func TestRecipientsGetTheirKinds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, alarms, all := newWorld(t), &mailbox{}, &mailbox{}
		w.now = []notice.Notice{{ID: "alarm-1", Kind: notice.Alarm, At: time.Now()}}
		stop := w.run(notice.Recipient{Name: "night", Target: alarms, Kinds: []notice.Kind{notice.Alarm}},
			notice.Recipient{Name: "day", Target: all})
		defer stop()
		a := w.happens()
		clocktest.Pass(time.Minute)
		w.want(alarms, "alarm-1")
		w.want(all, "alarm-1", a)
	})
}

// After an outage, a recipient gets old notices at the pace that it asks for.
func TestNoticesWaitAsLongAsTheRecipientAsks(t *testing.T) {
	for name, age := range map[string]time.Duration{"new": 0, "old": 48 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				began := time.Now()
				var tries []time.Duration
				box := &mailbox{fails: func(try int) error {
					tries = append(tries, time.Since(began))
					if try%2 == 1 {
						return &notice.LaterError{Why: "429", Wait: 7 * time.Minute}
					}
					return nil
				}}
				w.age = age
				stop := w.run(notice.Recipient{Name: "team", Target: box})
				defer stop()
				a, b := w.happens(), w.happens()
				clocktest.Pass(time.Hour)
				w.want(box, a, b)
				if want := []time.Duration{0, 7 * time.Minute, 7 * time.Minute, 14 * time.Minute}; !slices.Equal(tries, want) {
					t.Errorf("got tries after %v, want %v", tries, want)
				}
			})
		})
	}
}

// An older version had one record for all addresses of a recipient.
func TestNewRecordBeginsWhereTheFollowedOneIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, alice, bob := newWorld(t), &mailbox{}, &mailbox{}
		both := []notice.Recipient{{Name: "mail", Target: alice}, {Name: "mail/bob", Target: bob, Follows: "mail"}}
		stop := w.run(both[0])
		a := w.happens()
		w.want(alice, a)
		stop()
		b := w.happens() // while the service is updated
		for range 2 {
			stop = w.run(both...)
			w.want(alice, a, b)
			w.want(bob, b)
			stop()
		}
	})
}

func TestNoticesOfOlderVersionsAreNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, box := newWorld(t), &mailbox{}
		record := journal.New(w.store, clocktest.Clock{}, journal.Stream[int]{
			Name: notice.StreamPrefix + "team", Correlation: "team",
			Fold: func(int, op.Record) (int, error) { return 0, nil }, Check: func(int, op.Record) error { return nil },
		})
		sent := notice.Handled{Recipient: "team", ID: "bin-7865daa7…-in", At: time.Now().UTC()}
		if _, err := record.Update(t.Context(), func(int) (journal.Event, error) { return sent, nil }); err != nil {
			t.Fatal(err)
		}
		w.now = []notice.Notice{{ID: "bin-7865daa7…-in"}, {ID: "bin-7865daa7…-tomorrow"}, {ID: "a.b ü"}}
		defer w.run(notice.Recipient{Name: "team", Target: box})()
		clocktest.Pass(time.Minute)
		w.want(box, "bin-7865daa7-tomorrow", "a_b__")
	})
}
