package orderview

import (
	"iter"
	"reflect"
	"testing"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/projections/viewtest"
)

func TestPastLedgerEndsAtTheAppliedEvent(t *testing.T) {
	t.Parallel()
	store := storetest.NewMemory("3f9c2ab41d6e4a70")
	writ := viewtest.NewStory(t, store, viewtest.Nonce(1))
	writ.Started()
	writ.Launching()
	writ.Running("UPID:x")
	collect := func(events iter.Seq2[eventstore.Recorded, error]) (all []eventstore.Recorded) {
		for e, err := range events {
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, e)
		}
		return all
	}
	events := collect(store.ReadAll(t.Context(), eventstore.Cursor{}, View{}.Filter()))
	for name, c := range map[string]struct {
		ledger  journal.Ledger
		applied []int
	}{
		"a build needs no store": {nil, []int{0, 1, 2}},
		"after a restart":        {store, []int{1, 2}},
		"after a failed commit":  {store, []int{0, 1, 2, 1, 2}},
		"after a rebuild":        {store, []int{0, 1, 0, 1}},
	} {
		l := &pastLedger{Ledger: c.ledger}
		for _, i := range c.applied {
			l.advanceTo(events[i])
			if got := collect(l.ReadStream(t.Context(), events[i].Stream, 0)); !reflect.DeepEqual(got, events[:i+1]) {
				t.Errorf("%s: got %d events at revision %d", name, len(got), i)
			}
		}
	}
}
