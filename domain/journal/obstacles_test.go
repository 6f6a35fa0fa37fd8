package journal_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
)

func TestObstacleIsOnlyRecordedWhenItChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, lastStep := storetest.NewMemory("3f9c2ab41d6e4a70"), time.Now()
		load := func() journal.ObstacleFound {
			e, err := journal.LoadObstacle(t.Context(), store, nonce, lastStep)
			if err != nil {
				t.Fatal(err)
			}
			return e
		}
		record := func(why string) journal.ObstacleFound {
			if err := journal.RecordObstacle(t.Context(), store, clocktest.Clock{}, journal.ObstacleFound{Nonce: nonce, Why: why}, lastStep); err != nil {
				t.Fatal(err)
			}
			clocktest.Pass(time.Second)
			return load()
		}
		if first, second := record("locked"), record("locked"); first.Why != "locked" || second != first {
			t.Errorf("got %+v and %+v, want one event", first, second)
		}
		lastStep = time.Now()
		if stale, fresh := load(), record("locked"); stale.Why != "" || fresh.Why != "locked" {
			t.Errorf("after the order's next step: got %+v and %+v", stale, fresh)
		}
		for port := 3; port < 100; port++ {
			if got, want := record(fmt.Sprint("port ", port)).Why, fmt.Sprint("port ", min(port, 8)); got != want {
				t.Fatalf("got %q, want %q", got, want)
			}
		}
		clocktest.Pass(time.Hour)
		if got := record("off").Why; got != "off" {
			t.Errorf("an hour later: got %q", got)
		}
	})
}

func TestOpObstacleIsRecordedFromTheFirstNeedOfPeople(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := storetest.NewMemory("3f9c2ab41d6e4a70")
		want := func(recorded bool, attempt int, cause, ends string) {
			t.Helper()
			stream := eventstore.StreamID(journal.ObstaclePrefix + nonce)
			before, _ := store.Head(t.Context(), stream)

			e := journal.ObstacleFound{Nonce: nonce, Why: time.Now().String(), Attempt: attempt, Cause: cause, Ends: ends}
			if err := journal.RecordOpObstacle(t.Context(), store, clocktest.Clock{}, e); err != nil {
				t.Fatal(err)
			}
			if after, _ := store.Head(t.Context(), stream); (after.ID != before.ID) != recorded {
				t.Errorf("attempt %d, %s, %s: recorded is %t", attempt, cause, ends, !recorded)
			}
			clocktest.Pass(time.Second)
		}

		// The request has used up its own limit.
		began := time.Now()
		for i := range 8 {
			e := journal.ObstacleFound{Nonce: nonce, Why: fmt.Sprint("port ", i)}
			if err := journal.RecordObstacle(t.Context(), store, clocktest.Clock{}, e, began); err != nil {
				t.Fatal(err)
			}
		}

		want(false, 1, "searching", "itself")
		for range 4 {
			want(true, 1, "unreachable", "after-repair")
			want(false, 1, "unreachable", "after-repair")
			want(true, 1, "running", "itself")
		}

		want(false, 1, "unreachable", "after-repair")
		want(true, 1, "unclear", "people")
		want(false, 1, "no-history", "people")
		want(true, 2, "no-history", "people")

		clocktest.Pass(time.Hour)
		want(false, 3, "running", "itself")
		want(true, 2, "unreachable", "after-repair")

		if got, err := journal.LoadObstacle(t.Context(), store, nonce, began); got.Why != "port 7" {
			t.Errorf("the request's obstacle: got %+v, %v", got, err)
		}
	})
}
