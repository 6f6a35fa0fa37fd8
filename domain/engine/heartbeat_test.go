package engine_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// eventsDuring returns how many events are appended while some time passes.
func eventsDuring(t *testing.T, w *world, d time.Duration) (events int) {
	t.Helper()
	end, err := w.store.Newest(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	pass(d)
	for _, err := range w.store.ReadAll(t.Context(), eventstore.After(end), eventstore.Filter{}) {
		if err != nil {
			t.Fatal(err)
		}
		events++
	}
	return events
}

func TestLeaderOnlySendsHeartbeatsForStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t)
		if n := eventsDuring(t, a, time.Hour); n > 210 || b.engine.Leadership().Leads {
			t.Errorf("an hour with a standby added %d events, and the standby is %+v", n, b.engine.Leadership())
		}
		b.stop()
		if n := eventsDuring(t, a, time.Hour); n > 40 {
			t.Errorf("the first hour without a standby added %d events", n)
		}
		if n := eventsDuring(t, a, time.Hour); n > 0 {
			t.Errorf("the second hour without a standby added %d events", n)
		}
		b.start(sharing(a))
		if pass(10 * lease); b.engine.Leadership().Leads {
			t.Error("a standby that came back has replaced a healthy leader")
		}
	})
}

// The leader dies at each moment around the renewal of a request.
func TestTakeoverFollowsWithinLeaseAndOneCheck(t *testing.T) {
	for after := 11 * time.Minute; after < 13*time.Minute; after += 7 * time.Second {
		synctest.Test(t, func(t *testing.T) {
			a, b := pair(t)
			pass(after)
			a.store.Cut()
			if pass(lease + lease/5); !b.engine.Leadership().Leads {
				t.Errorf("no takeover from a leader that died after %s", after)
			}
		})
	}
}

func TestOneLostHeartbeatCausesNoTakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t)
		a.store.Change(func(f *storetest.Faulty) {
			f.OnAppend = func(call storetest.AppendCall) storetest.Fault {
				if call.N%7 == 0 {
					return storetest.Lost
				}
				return 0
			}
		})
		if pass(time.Hour); b.engine.Leadership().Leads || !a.engine.Leadership().Leads {
			t.Error("the leader has changed")
		}
	})
}

func TestSilenceDoesNotCountWhileRequestsAreLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t)
		b.stop()
		lose := losesAppends(b)
		lose(func(s eventstore.StreamID) bool { return strings.HasPrefix(string(s), op.StandbyPrefix) })
		b.start(sharing(a))
		pass(time.Hour)
		lose(toNone)
		if pass(3 * lease); b.engine.Leadership().Leads {
			t.Error("the standby has replaced a leader that owed it no heartbeat")
		}
	})
}

func TestStandbyHonoursLeaderThatIgnoresRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t)
		beat := op.Alive{Agent: "lab", Instance: "node-a", Epoch: a.engine.Leadership().Epoch}
		a.store.Cut()
		for range 100 { // as earlier versions do
			beat.At = time.Now().UTC()
			build := func(uint64) ([]byte, error) { return op.Marshal(beat) }
			if _, err := journal.NewAppender(b.store, op.AliveStream("lab")).Append(t.Context(), "lab", op.TypeAlive, build); err != nil {
				t.Fatal(err)
			}
			pass(lease / 5)
		}
		if b.engine.Leadership().Leads {
			t.Error("the standby has taken over")
		}
	})
}

func TestCleanStopOfLeaderLogsNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := pair(t)
		a.forgetLog()
		a.stop()
		if log := a.log.String(); strings.Contains(log, `"level":"WARN"`) {
			t.Errorf("got %s", log)
		}
	})
}
