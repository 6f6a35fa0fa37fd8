//go:build slow || long

package service

import (
	"bytes"
	"context"
	"iter"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/views/keyview"
	"github.com/writ-pve/writ/cmd/writ/internal/views/refusalview"
	"github.com/writ-pve/writ/cmd/writ/internal/views/storyview"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/appliedkeys"
	"github.com/writ-pve/writ/projections/attempts"
	"github.com/writ-pve/writ/projections/guests"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/requests"
	"github.com/writ-pve/writ/projections/status"
	"github.com/writ-pve/writ/projections/viewtest"
)

// A stalledFeed is a ledger up to the position end. Its subscriptions catch up at the position fed, and then stall.
type stalledFeed struct {
	eventstore.Store
	fed, end eventstore.Position
}

func (s stalledFeed) ReadAll(ctx context.Context, after eventstore.Cursor, f eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		for e, err := range s.Store.ReadAll(ctx, after, f) {
			if e.Position > s.end || !yield(e, err) {
				return
			}
		}
	}
}

func (s stalledFeed) Subscribe(ctx context.Context, after eventstore.Cursor, f eventstore.Filter) iter.Seq2[eventstore.Notice, error] {
	return func(yield func(eventstore.Notice, error) bool) {
		for e, err := range (stalledFeed{Store: s.Store, end: s.fed}).ReadAll(ctx, after, f) {
			if !yield(eventstore.Notice{Kind: eventstore.NewEvent, Event: e, At: eventstore.After(e.Position)}, err) {
				return
			}
		}
		if yield(eventstore.Notice{Kind: eventstore.CaughtUp, At: eventstore.After(s.fed)}, nil) {
			<-ctx.Done()
		}
	}
}

func (s stalledFeed) build(t *testing.T, p projections.Projection) (*projections.Runner, projections.ViewReader) {
	stored := viewtest.NewMemory()
	runner := projections.New(s, "memory", stored, p, slog.New(slog.DiscardHandler))
	go func() { _ = runner.Run(t.Context()) }()
	if err := runner.WaitCaughtUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	return runner, stored
}

func TestCurrentViewEqualsRebuiltViewAtAnyLag(t *testing.T) {
	t.Parallel()
	plan, store := agedPlan{periods: 1, workdays: 2, until: bubbletest.Start}, storetest.NewMemory(faultLedger)
	h := newBinSite(t).newAgedHistory(plan)
	h.age(store, plan)
	refusals := journal.NewAppender(store, op.GateStream("other"))
	for i := range 30 {
		r := op.Refused{At: bubbletest.Start, Intent: op.Intent{Target: op.Target{Guest: &op.Guest{VMID: 100 + i%3}}}}
		_, err := refusals.Append(t.Context(), "test", op.TypeRefused, func(uint64) ([]byte, error) { return op.Marshal(r) })
		h.must(err)
	}

	for _, p := range []projections.Projection{
		appliedkeys.View{},
		new(attempts.Announced),
		guests.View{},
		keyview.View{},
		new(recoveryqueue.Queue),
		requests.View{},
		status.View{},
		refusalview.View{},
		storyview.View{},
	} {
		var positions []eventstore.Position
		for e, err := range store.ReadAll(t.Context(), eventstore.Cursor{}, p.Filter()) {
			h.must(err)
			positions = append(positions, e.Position)
		}
		t.Run(p.Name(), func(t *testing.T) {
			random, outdated := rand.New(rand.NewPCG(1, 1)), false
			for round := range 10 {
				last := random.IntN(len(positions))
				fed, end := positions[max(0, last-random.IntN(2<<round))], positions[last]
				lagging, stored := stalledFeed{store, fed, end}.build(t, p)
				_, rebuilt := stalledFeed{store, end, end}.build(t, p)
				outdated = outdated || !sameScan(t, stored, rebuilt, "", "")
				err := lagging.ReadCurrent(t.Context(), func(current projections.ViewReader, applied eventstore.Cursor) error {
					same := applied == eventstore.After(end) && sameScan(t, current, rebuilt, "", "")
					entries := append(scanView(t, stored, "", ""), scanView(t, rebuilt, "", "")...)
					for range min(10, len(entries)) {
						key := entries[random.IntN(len(entries))].Key
						got, found, _ := current.Get(t.Context(), key)
						want, exists, _ := rebuilt.Get(t.Context(), key)
						prefix := key[:min(len(key), 1+random.IntN(3))]
						same = same && found == exists && bytes.Equal(got, want) && sameScan(t, current, rebuilt, prefix, key)
					}
					if !same {
						t.Errorf("stored up to %d and read at %d, the view differs from a rebuilt one", fed, end)
					}
					return nil
				})
				if err != nil {
					t.Fatal(err)
				}
			}
			if !outdated {
				t.Error("the stored view never lagged")
			}
		})
	}
}

// scanView leaves out the runner's checkpoint.
func scanView(t *testing.T, view projections.ViewReader, prefix, from string) (all []projections.Entry) {
	for e, err := range view.ScanFrom(t.Context(), prefix, from) {
		if err != nil {
			t.Fatal(err)
		}
		if e.Key[0] != '!' {
			all = append(all, e)
		}
	}
	return all
}

func sameScan(t *testing.T, a, b projections.ViewReader, prefix, from string) bool {
	return slices.EqualFunc(scanView(t, a, prefix, from), scanView(t, b, prefix, from), func(a, b projections.Entry) bool {
		return a.Key == b.Key && bytes.Equal(a.Value, b.Value)
	})
}
