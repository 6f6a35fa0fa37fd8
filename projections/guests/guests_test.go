package guests_test

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/guests"
	"github.com/writ-pve/writ/projections/viewtest"
)

// A ledger records what happens to guests. Its reads fail while down is set.
type ledger struct {
	*storetest.Memory

	t      *testing.T
	down   error
	reads  int
	onRead func()
}

func newLedger(t *testing.T) *ledger {
	t.Helper()
	return &ledger{Memory: storetest.NewMemory("3f9c2ab41d6e4a70"), t: t}
}

func (l *ledger) ReadAll(ctx context.Context, after eventstore.Cursor, f eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	if l.onRead != nil {
		l.onRead()
	}
	if l.reads++; l.down != nil {
		return func(yield func(eventstore.Recorded, error) bool) { yield(eventstore.Recorded{}, l.down) }
	}
	return l.Memory.ReadAll(ctx, after, f)
}

func (l *ledger) record(vmid int, events ...bin.Event) {
	l.t.Helper()
	g, err := bin.Load(l.t.Context(), l, bin.GuestStream(vmid))
	for _, e := range events {
		if *e.Head() = (bin.Header{Request: viewtest.Nonce(uint64(vmid)), At: time.Now().UTC()}); err == nil {
			g, err = bin.Append(l.t.Context(), l, clocktest.Clock{}, g, e)
		}
	}
	if err != nil {
		l.t.Fatal(err)
	}
}

// wait lets a guest wait, in the recycle bin unless stay is empty. More events follow.
func (l *ledger) wait(vmid int, stay op.Nonce, more ...bin.Event) {
	l.t.Helper()
	now := time.Now().UTC()
	l.record(vmid, &bin.Ordered{Order: bin.Order{
		Document: op.DigestOf([]byte("document")), Class: op.GuestDestroy,
		Target:  op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: vmid}},
		AskedBy: "terraform", SetAside: stay, MadeAt: now, NotBefore: now, ExpiresAt: now.Add(time.Hour),
	}}, &bin.Began{Day: now, MarkedAt: now})
	l.record(vmid, more...)
}

// damage appends an event that can't be in a guest's stream.
func (l *ledger) damage(vmid int) {
	l.t.Helper()
	stream := eventstore.StreamID(bin.GuestStream(vmid))
	e, err := l.Head(l.t.Context(), stream)
	if err == nil {
		_, err = l.Append(l.t.Context(), stream, eventstore.At(e.Revision),
			eventstore.Proposed{ID: eventstore.EventID{1}, Type: "GuestPraised", Data: []byte(`{}`)})
	}
	if err != nil {
		l.t.Fatal(err)
	}
}

// view returns a view of the ledger as it is now. It doesn't get later events, like a view that lags.
func (l *ledger) view() *projections.Runner {
	l.t.Helper()
	view := projections.New(frozen{l.Memory}, "memory", viewtest.NewMemory(), guests.View{}, slog.New(slog.DiscardHandler))
	ended := make(chan error, 1)
	go func() { ended <- view.Run(l.t.Context()) }()
	l.t.Cleanup(func() { <-ended })
	if err := view.WaitCaughtUp(l.t.Context()); err != nil {
		l.t.Fatal(err)
	}
	return view
}

type frozen struct{ *storetest.Memory }

func (f frozen) Subscribe(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Notice, error] {
	return func(yield func(eventstore.Notice, error) bool) {
		for n, err := range f.Memory.Subscribe(ctx, after, filter) {
			if !yield(n, err) {
				return
			}
			if n.Kind == eventstore.CaughtUp {
				<-ctx.Done()
				return
			}
		}
	}
}

var stay = viewtest.Nonce(1)

// everyState has a guest that waits (100), is stranded (101), is leaving (102), is kept (103), is gone (104), has a damaged
// stream (105), and waits outside the recycle bin (106).
func (l *ledger) everyState() {
	l.t.Helper()
	l.wait(100, stay)
	l.wait(101, stay, &bin.Stranded{Cause: bin.StrandedChanged})
	l.wait(102, stay, &bin.Kept{By: "bob"})
	l.wait(103, stay, &bin.Kept{By: "bob"}, &bin.MarksRemoved{})
	l.wait(104, stay, &bin.Vanished{})
	l.wait(105, stay)
	l.damage(105)
	l.wait(106, "")
}

func TestStreamsListsGuestsThatNeedCare(t *testing.T) {
	l := newLedger(t)
	l.everyState()
	list := guests.New(l.view())
	l.wait(107, stay) // which the view lacks
	for later, want := range map[time.Duration][]string{
		0:              {"guest-100", "guest-101", "guest-102", "guest-103", "guest-105", "guest-106", "guest-107"},
		48 * time.Hour: {"guest-100", "guest-101", "guest-102", "guest-105", "guest-106", "guest-107"},
	} {
		if got, err := list.Streams(t.Context(), time.Now().Add(later)); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s later: got %v, %v; want %v", later, got, err, want)
		}
	}
}

func TestViewListsNextGuestUnderNumberOnce(t *testing.T) {
	l := newLedger(t)
	l.wait(100, stay, &bin.Vanished{})
	l.wait(100, viewtest.Nonce(2))
	got, err := guests.NewBin(l.view(), l, time.Now).Guests(t.Context())
	if err != nil || len(got) != 1 || got[100].Order.SetAside != viewtest.Nonce(2) || got[100].Events != 5 {
		t.Errorf("got %v, %v; want the second guest", got, err)
	}
}

func wantStates(t *testing.T, b *guests.Bin, want map[int]bin.State) {
	t.Helper()
	all, err := b.Guests(t.Context())
	got := make(map[int]bin.State)
	for vmid, g := range all {
		got[vmid] = g.State
	}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestBinDoesNotDependOnProgressOfView(t *testing.T) {
	l := newLedger(t)
	early := guests.NewBin(l.view(), l, time.Now)
	wantStates(t, early, nil)
	l.everyState()
	late := guests.NewBin(l.view(), l, time.Now)
	want := map[int]bin.State{100: bin.StateWaiting, 101: bin.StateStranded, 102: bin.StateLeaving}
	wantStates(t, early, want)
	wantStates(t, late, want)

	before, _ := late.Guests(t.Context())
	l.record(100, &bin.Kept{By: "bob"})
	l.record(101, &bin.Vanished{})
	l.record(102, &bin.MarksRemoved{})
	wantStates(t, late, map[int]bin.State{100: bin.StateLeaving})
	if len(before) != 3 || before[100].State != bin.StateWaiting {
		t.Errorf("an earlier result has changed: %v", before)
	}
}

func TestBinSurvivesOutageOfLedger(t *testing.T) {
	l, ahead := newLedger(t), time.Duration(0)
	l.wait(100, stay)
	b := guests.NewBin(l.view(), l, func() time.Time { return time.Now().Add(ahead) })
	wantStates(t, b, map[int]bin.State{100: bin.StateWaiting})
	l.record(100, &bin.Kept{By: "bob"})
	l.down, l.reads = errors.New("down"), 0
	if got, err := b.Guests(t.Context()); !errors.Is(err, l.down) || len(got) != 1 {
		t.Errorf("got %v, %v; want the last guests, and the error", got, err)
	}
	if wantStates(t, b, map[int]bin.State{100: bin.StateWaiting}); l.reads != 1 {
		t.Errorf("got %d reads, want a pause after the first", l.reads)
	}
	if _, err := b.Current(t.Context()); !errors.Is(err, l.down) {
		t.Errorf("during the pause: got %v, want that no write is decided by the last guests", err)
	}
	l.down, ahead = nil, time.Minute
	if _, err := b.Current(t.Context()); err != nil {
		t.Errorf("after the outage: %v", err)
	}
	wantStates(t, b, map[int]bin.State{100: bin.StateLeaving})
}

func TestBinDoesNotCacheFailureOfCallerThatFailsFast(t *testing.T) {
	l := newLedger(t)
	l.wait(100, stay)
	b := guests.NewBin(l.view(), l, time.Now)
	wantStates(t, b, map[int]bin.State{100: bin.StateWaiting})

	l.record(100, &bin.Kept{By: "bob"})
	l.down = errors.New("not connected")
	hasty := eventstore.FailFast(t.Context())
	if _, err := b.Guests(hasty); !errors.Is(err, l.down) {
		t.Errorf("got %v, want the error", err)
	}
	if got, err := b.Guests(hasty); err != nil || len(got) != 1 {
		t.Errorf("got %v, %v; want the last guests, and no second report", got, err)
	}

	l.down = nil
	l.onRead = func() { // this would deadlock if it waited for the update
		if _, err := b.Current(hasty); err == nil {
			t.Error("during another caller's update: got no error")
		}
	}
	if got, err := b.Current(t.Context()); err != nil || got[100].State != bin.StateLeaving {
		t.Errorf("right after the blip: got %v, %v; want the keep", got, err)
	}
}
