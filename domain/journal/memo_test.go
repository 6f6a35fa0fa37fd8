package journal_test

import (
	"fmt"
	"testing"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// memoOfTens returns places with a memo that settles after every tenth, and the number of events that it has folded.
func memoOfTens() (journal.Stream[[]string], *int) {
	s, folds := places(), new(int)
	s.Memo, s.Settled = new(journal.Memo[[]string]), func(all []string) bool { return len(all)%10 == 0 }
	s.Fold = func(all []string, rec op.Record) ([]string, error) {
		*folds++
		return places().Fold(all, rec)
	}
	return s, folds
}

func takePlaces(t *testing.T, store eventstore.Store, prefix string, n int) {
	t.Helper()
	j := open(store)
	for i := range n {
		if _, err := j.Update(t.Context(), take(fmt.Sprint(prefix, i), 1000)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestMemoOnlyFoldsEventsSinceSettledState(t *testing.T) {
	store := storetest.NewMemory("3f9c2ab41d6e4a70")
	s, folds := memoOfTens()
	takePlaces(t, store, "a", 43)
	if _, err := s.Load(t.Context(), store); err != nil {
		t.Fatal(err)
	}
	takePlaces(t, store, "b", 2)
	*folds = 0
	if all, err := s.Load(t.Context(), store); err != nil || len(all) != 45 || all[44] != "b1" || *folds != 5 {
		t.Errorf("got %d places, %v after %d folds; want 45 after 5", len(all), err, *folds)
	}
}

// A ledger keeps its id when it is restored from a backup, and then goes on with other events.
func TestMemoIgnoresWhatTheLedgerNoLongerHas(t *testing.T) {
	s, _ := memoOfTens()
	for _, c := range []struct {
		prefix string
		places int
	}{{"a", 40}, {"b", 41}, {"b", 35}, {"c", 0}} {
		store := storetest.NewMemory("3f9c2ab41d6e4a70")
		takePlaces(t, store, c.prefix, c.places)
		if all, err := s.Load(t.Context(), store); err != nil || len(all) != c.places || (c.places > 0 && all[0] != c.prefix+"0") {
			t.Errorf("%+v: got %v, %v", c, all, err)
		}
	}
}
