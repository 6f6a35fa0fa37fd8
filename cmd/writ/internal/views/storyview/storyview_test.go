//go:build slow || long

package storyview_test

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/views/storyview"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/viewtest"
)

// A ledger records ops on guests.
type ledger struct {
	*storetest.Memory

	t   *testing.T
	ops uint64
}

func newLedger(t *testing.T) *ledger {
	return &ledger{Memory: storetest.NewMemory("3f9c2ab41d6e4a70"), t: t}
}

func (l *ledger) run(class op.Class, vmid int, name string) {
	l.ops++
	s := viewtest.NewStory(l.t, l, viewtest.Nonce(l.ops)).On(vmid).Of(class).At(time.Unix(1e9+60*int64(l.ops), 0).UTC())
	h := s.Header()
	h.Attempt = 1
	for _, e := range []op.Event{
		&op.Started{Header: h, Intent: op.Intent{Class: class, Target: h.Target}, Facts: op.Facts{Name: name}}, &op.Succeeded{Header: h},
	} {
		data, _ := op.Marshal(e)
		s.Write(e.Type(), data)
	}
}

// A countingView counts the rows that readers scan.
type countingView struct {
	projections.ViewStore

	rows int
}

func (v *countingView) Snapshot(_ context.Context, read func(projections.ViewReader) error) error {
	return read(v)
}

func (v *countingView) Scan(ctx context.Context, prefix string) iter.Seq2[projections.Entry, error] {
	return func(yield func(projections.Entry, error) bool) {
		for e, err := range v.ViewStore.Scan(ctx, prefix) {
			if v.rows++; !yield(e, err) {
				return
			}
		}
	}
}

// index builds the view, and returns a function that asks it.
func (l *ledger) index() func(audit.GuestQuery) (record *audit.GuestRecord, rows int) {
	view, ctx := &countingView{ViewStore: viewtest.NewMemory()}, l.t.Context()
	r := projections.New(l.Memory, "memory", view, storyview.View{}, slog.New(slog.DiscardHandler))
	ended := make(chan error)
	go func() { ended <- r.Run(ctx) }()
	l.t.Cleanup(func() { _ = <-ended })
	if err := r.WaitCaughtUp(ctx); err != nil {
		l.t.Fatal(err)
	}
	return func(q audit.GuestQuery) (*audit.GuestRecord, int) {
		view.rows = 0
		record, err := storyview.Reader(r)(ctx, q)
		if err != nil {
			l.t.Fatal(err)
		}
		return record, view.rows
	}
}

func TestNewestStoriesAreThoseOfTheWholeLedger(t *testing.T) {
	l, random := newLedger(t), rand.New(rand.NewPCG(1, 2))
	for range 100 {
		vmid, name := 100+random.IntN(3), fmt.Sprint("ci-", random.IntN(3))
		for range random.IntN(3) {
			l.run(op.GuestStop, vmid, name)
		}
		l.run(op.GuestDestroy, vmid, name)
	}
	l.run(op.GuestStop, 100, "ci-0")
	ask := l.index()
	for _, guest := range []string{"100", "101", "ci-0", "CI-1"} {
		whole := audit.NewGuestRecord(guest)
		if err := whole.Read(t.Context(), audit.NewStoreReader(l)); err != nil {
			t.Fatal(err)
		}
		all := whole.Stories()
		for _, n := range []int{1, 7, 500} {
			part, _ := ask(audit.GuestQuery{Guest: guest, Newest: n})
			got, _ := op.Marshal(part.Stories())
			want, _ := op.Marshal(audit.NewestStories(all, n))
			if len(all) < 10 || string(got) != string(want) || part.Omitted != max(0, len(all)-n) {
				t.Errorf("the newest %d of %d guests %s: %d are omitted, and got\n%s\nwant\n%s", n, len(all), guest, part.Omitted, got, want)
			}
		}
	}
}

func TestCostOfAStoryDoesNotGrowWithItsVMID(t *testing.T) {
	rowsAfter := func(guests int) (rows [3]int) {
		l := newLedger(t)
		l.run(op.GuestDestroy, 100, "first")
		for range guests {
			l.run(op.GuestDestroy, 100, "runner")
		}
		ask := l.index()
		for i, guest := range []string{"first", "runner", "100"} {
			_, rows[i] = ask(audit.GuestQuery{Guest: guest, Newest: 3, Renamed: true})
		}
		return rows
	}
	if few, many := rowsAfter(10), rowsAfter(100); few != many || few[0] == 0 {
		t.Errorf("got %v rows after 10 guests, and %v after 100", few, many)
	}
}

func TestListsFindAnOldGuestThatWasRenamed(t *testing.T) {
	l := newLedger(t)
	l.run(op.GuestStop, 100, "runner")
	for _, name := range []string{"renamed", "runner", "runner"} {
		l.run(op.GuestDestroy, 100, name)
	}
	record, _ := l.index()(audit.GuestQuery{Guest: "runner", Newest: 1, Renamed: true})
	if all := record.Stories(); len(all) != 2 || len(all[0].Orders) != 2 || record.Omitted != 1 {
		t.Errorf("got %d stories and %d omitted, want the first with both orders, and the newest", len(all), record.Omitted)
	}
}
