package engine_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/standing"
)

// markedPair returns a leader and a standby, each with a mark of its own.
func markedPair(t *testing.T) (worlds map[string]*world, marks map[string]*fakeWitness) {
	a, first := newLedger(t)
	a.stop()
	second := &fakeWitness{mark: first.now(), kept: true}
	a.start(sharing(a), witnessedBy(first))
	pass(2 * lease)

	b := newWorldOver(a, "node-b", sharing(a), witnessedBy(second))
	pass(2 * time.Second)
	return map[string]*world{"leader": a, "standby": b}, map[string]*fakeWitness{"leader": first, "standby": second}
}

// recordElsewhere appends an event that the engine doesn't see, as the desks do.
func recordElsewhere(w *world, stream, typ string, at time.Time) eventstore.Position {
	w.t.Helper()
	data := func(uint64) ([]byte, error) { return op.Marshal(map[string]time.Time{"at": at.UTC()}) }
	if _, err := journal.NewAppender(w.memory, stream).Append(w.t.Context(), stream, typ, data); err != nil {
		w.t.Fatal(err)
	}

	head, _ := w.memory.Head(w.t.Context(), eventstore.StreamID(stream))
	return head.Position
}

func TestEveryInstanceNoticesARestoreThatLostARecentNo(t *testing.T) {
	void := func(w *world) {
		w.wantOutcome(w.engine.Void(w.t.Context(), order(web3()).Nonce, op.No{By: "alice"}), job.Voided)
	}
	freeze := func(w *world) { recordElsewhere(w, standing.Register, standing.TypeFrozen, time.Now()) }

	for _, c := range []struct {
		name, at, survivor string
		no                 func(*world)
	}{
		{"a void at the leader", "leader", "standby", void},
		{"a void at a standby", "standby", "leader", void},
		{"a freeze", "leader", "leader", freeze},
	} {
		synctest.Test(t, func(t *testing.T) {
			worlds, marks := markedPair(t)
			w := worlds[c.survivor]
			backup := copyOf(t, w.memory, count(t, w.memory))

			c.no(worlds[c.at])
			pass(3 * time.Second)
			mark := &fakeWitness{mark: marks[c.survivor].now(), kept: true} // as after a power loss
			worlds["standby"].stop()
			worlds["leader"].stop()

			w.over(t, backup, sharing(w), witnessedBy(mark))
			pass(2 * lease)
			if got := w.runToEnd(signed(t, order(web3()))); !strings.Contains(got.Detail, "old copy") || w.host.LaunchCount() > 0 {
				t.Errorf("%s, and the %s starts on the backup: got %s: %s", c.name, c.survivor, got.Outcome, got.Detail)
			}
		})
	}
}

func TestMarkFollowsWhileTheHostIsSilentAndAtAStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := newLedger(t)
		w.stop()

		var checks atomic.Int32
		w.start(witnessedBy(f), func(c *setup) {
			c.RollbackDetection.Foreign = func(ctx context.Context) ([]string, error) {
				if checks.Add(1) > 1 {
					<-ctx.Done()
				}
				return nil, ctx.Err()
			}
		})
		pass(70 * time.Second)

		want := recordElsewhere(w, standing.Register, standing.TypeFrozen, time.Now())
		if pass(3 * time.Second); f.now().Position < want || checks.Load() != 2 {
			t.Errorf("got position %d after %d calls to the host, want %d after 2", f.now().Position, checks.Load(), want)
		}

		want = recordElsewhere(w, standing.Register, standing.TypeFrozen, time.Now())
		if w.stop(); f.now().Position < want {
			t.Errorf("after the stop: got position %d, want %d", f.now().Position, want)
		}
	})
}

func TestLeaderTakesNoTimeFromOthersEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := newLedger(t)
		pass(time.Minute)

		want := recordElsewhere(w, op.GateStream("node-b"), op.TypeRefused, time.Now().Add(time.Hour))
		pass(5 * time.Second)
		if mark := f.now(); mark.Position != want || mark.At.After(time.Now()) || w.engine.Suspended() != nil {
			t.Errorf("got %+v and %v, want position %d, no time in the future and no halt", mark, w.engine.Suspended(), want)
		}
	})
}

func TestMarkSkipsEventsOfOtherPrograms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := newLedger(t)
		pass(time.Minute)
		want := f.now()

		checkpoint := eventstore.Proposed{ID: eventstore.EventID{1}, Type: "Checkpoint", Data: []byte(`{}`), Metadata: []byte(`{}`)}
		if _, err := w.memory.Append(t.Context(), "billing", eventstore.NoStream(), checkpoint); err != nil {
			t.Fatal(err)
		}
		if pass(time.Minute); f.now() != want {
			t.Errorf("got %+v, want %+v, because that event can be deleted", f.now(), want)
		}
	})
}

// otherPast answers the search for the marked event from another ledger, while it is set.
type otherPast struct {
	eventstore.Store

	past atomic.Pointer[storetest.Memory]
}

func (s *otherPast) EventFrom(ctx context.Context, p eventstore.Position) (eventstore.Recorded, error) {
	if past := s.past.Load(); past != nil {
		return past.EventFrom(ctx, p)
	}
	return s.Store.EventFrom(ctx, p)
}

func TestReadWithoutTheMarkedEventNeitherHaltsNorMovesTheMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := newLedger(t)
		w.stop()
		store := &otherPast{Store: w.store}
		w.start(witnessedBy(f), func(c *setup) { c.Store = store })
		pass(time.Minute)
		before := f.now()

		store.past.Store(copyOf(t, w.memory, 1))
		want := recordElsewhere(w, standing.Register, standing.TypeFrozen, time.Now())
		if pass(20 * time.Second); f.now() != before || w.engine.Suspended() != nil {
			t.Errorf("got %+v and %v, want %+v and no halt", f.now(), w.engine.Suspended(), before)
		}

		store.past.Store(nil)
		if pass(3 * time.Second); f.now().Position != want {
			t.Errorf("with current reads: got position %d, want %d", f.now().Position, want)
		}
	})
}
