package journal_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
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
