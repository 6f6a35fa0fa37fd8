//go:build slow || long

package orderview

import (
	"iter"
	"reflect"
	"testing"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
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
	for i, e := range events {
		if got := collect(pastLedger{store, e.Position}.ReadStream(t.Context(), e.Stream, 0)); !reflect.DeepEqual(got, events[:i+1]) {
			t.Errorf("got %d events at revision %d", len(got), i)
		}
	}
}
