package engine_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// raiseSteps counts the appends of a raise: two takeovers, and two events between them.
const raiseSteps = 4

// upgrade starts an instance that raises the format on a shared ledger. It calls onLead when a term is about to begin.
func (w *world) upgrade(store *storetest.Faulty, onLead func()) {
	w.store = store
	w.start(sharing(w), func(c *setup) {
		c.RaiseFormat = func(ctx context.Context) error {
			if err := feature.RecordFormat(ctx, store, w.who, systemClock{}); err != nil {
				return err
			}
			return journal.RequireFormat(ctx, store, w.who.Instance, systemClock{})
		}
		c.OnLead = func(context.Context) error {
			onLead()
			return nil
		}
	})
}

// An oldStandby takes over as the releases of format 1 do, in three steps between which it can pause.
type oldStandby struct {
	w       *world
	seen    uint64
	refused bool
}

const oldInstance = "old"

func (o *oldStandby) steps() []func() { return []func(){o.readEpoch, o.checkStore, o.takeOver} }

func (o *oldStandby) readEpoch() {
	if head, err := o.w.memory.Head(context.Background(), eventstore.StreamID(op.AgentStream("lab"))); err == nil {
		o.seen = uint64(head.Revision) + 1
	}
}

func (o *oldStandby) checkStore() {
	_, err := o.w.memory.Head(context.Background(), op.StoreStream)
	o.refused = err == nil
}

func (o *oldStandby) takeOver() {
	takeovers := journal.NewAppender(o.w.memory, op.AgentStream("lab"))
	_, _ = takeovers.Append(context.Background(), "lab", op.TypeTookOver, func(revision uint64) ([]byte, error) {
		if o.refused || revision != o.seen {
			return nil, errors.New("it stands by")
		}
		return op.Marshal(op.TookOver{Agent: "lab", Instance: oldInstance, Epoch: revision + 1, At: systemClock{}.Now().UTC()})
	})
}

// Each step of an old standby comes before one of the raise's appends, or after its last one. The new instance may crash before any
// append, and is then started again.
func TestOldStandbyNeverLeadsOnceATermOfTheNewFormatHasBegun(t *testing.T) {
	const end = raiseSteps + 1
	for crashAt := 1; crashAt <= end; crashAt++ { // at the end, there is nothing left to interrupt
		for read := 1; read <= end; read++ {
			for check := read; check <= end; check++ {
				for takeOver := check; takeOver <= end; takeOver++ {
					t.Run(fmt.Sprintf("crash=%d,read=%d,check=%d,takeover=%d", crashAt, read, check, takeOver), func(t *testing.T) {
						synctest.Test(t, func(t *testing.T) { raceWithOldStandby(t, crashAt, []int{read, check, takeOver}) })
					})
				}
			}
		}
	}
}

func raceWithOldStandby(t *testing.T, crashAt int, oldStepsAt []int) {
	w := newWorld(t)
	w.stop()

	old := &oldStandby{w: w}
	next := 0
	runOldStandby := func(upTo int) {
		for ; next < len(oldStepsAt) && oldStepsAt[next] <= upTo; next++ {
			old.steps()[next]()
		}
	}

	hasLed := false
	onLead := func() {
		hasLed = true
		runOldStandby(raiseSteps + 1)

		if state, err := journal.ReadStoreState(t.Context(), w.memory); err != nil || state.Format != eventstore.Format {
			t.Errorf("a term begins in format %d: %v", state.Format, err)
		}
		if leads, _ := leader.OnRecord(t.Context(), w.memory, "lab"); leads == oldInstance {
			t.Error("the old standby has taken over after a term of the new format began")
		}
	}

	store := storetest.NewFaulty(w.memory)
	step := 0
	store.OnAppend = func(c storetest.AppendCall) storetest.Fault {
		if typ := c.Events[0].Type; typ == op.TypeHeartbeatsRequested || typ == op.TypeAlive || hasLed {
			return 0
		}

		step++
		runOldStandby(min(step, raiseSteps))
		if step == crashAt && crashAt <= raiseSteps {
			store.Cut()
			return storetest.Lost
		}
		return 0
	}
	w.upgrade(store, onLead)
	pass(3 * lease)

	if !hasLed {
		w.stop()
		w.upgrade(storetest.NewFaulty(w.memory), onLead)
		pass(3 * lease)
	}

	if !w.engine.Leadership().Leads {
		t.Errorf("the new instance doesn't lead:\n%s", w.logged())
	}
	if used, err := feature.On(t.Context(), w.memory); err != nil || len(used) != 1 {
		t.Errorf("got the features %+v, %v; want the format once", used, err)
	}
}

// Without the last takeover's retry, the old standby would lead for a whole lease, or for good if it sends heartbeats.
func TestRaiseSupersedesOldStandbyThatWasFaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.stop()

		old := &oldStandby{w: w}
		var oldLedAt, newLedAt atomic.Int64
		store := storetest.NewFaulty(w.memory)
		store.Before = func(c storetest.AppendCall) {
			switch typ := c.Events[0].Type; {
			case typ == op.TypeNewerWritRequired:
				old.readEpoch()
				old.checkStore()
			case typ == op.TypeTookOver && old.seen > 0 && oldLedAt.Load() == 0:
				old.takeOver()
				oldLedAt.Store(systemClock{}.Now().UnixNano())
			}
		}
		w.upgrade(store, func() { newLedAt.Store(systemClock{}.Now().UnixNano()) })
		pass(5 * lease)

		if led := newLedAt.Load() - oldLedAt.Load(); oldLedAt.Load() == 0 || led < 0 || led > int64(lease/2) {
			t.Errorf("the old standby has led for %d ns, want only a moment", led)
		}
	})
}

func TestRaiseYieldsToAMoveOfTheLedger(t *testing.T) {
	for name, interfere := range map[string]func(w *world) error{
		"it has taken over": func(w *world) error {
			_, err := leader.TakeOver(context.Background(), w.memory, journal.Identity{Site: w.who.Site, Instance: leader.ByStoreCopy}, systemClock{})
			return err
		},
		"it has closed the store": func(w *world) error {
			return leader.CloseStore(context.Background(), w.memory, op.StoreClosed{To: "pebble", At: systemClock{}.Now().UTC()})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.stop()

				var interfered atomic.Bool
				store := storetest.NewFaulty(w.memory)
				store.Before = func(c storetest.AppendCall) {
					if c.Events[0].Type == op.TypeNewerWritRequired && !interfered.Swap(true) {
						if err := interfere(w); err != nil {
							t.Error(err)
						}
					}
				}
				w.upgrade(store, func() { t.Error("a term has begun") })
				pass(lease + lease*3/4) // the first takeover comes after a lease, and a second one would need another

				if !interfered.Load() {
					t.Error("the raise hasn't begun")
				}
			})
		})
	}
}

func TestStandbyHaltsOnANewerFormatAndRecordsNoVoid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t)
		a.stop()
		synctest.Wait()
		raised := func(uint64) ([]byte, error) { return op.Marshal(op.NewerWritRequired{Format: eventstore.Format + 1}) }
		if _, err := journal.NewAppender(a.memory, op.StoreStream).Append(t.Context(), "x", op.TypeNewerWritRequired, raised); err != nil {
			t.Fatal(err)
		}

		d := order(web3())
		got := b.engine.Void(t.Context(), d.Nonce, op.No{By: "bob", Reason: "still needed"})
		if got.Outcome != job.Unavailable || !strings.Contains(got.Detail, "upgrade") {
			t.Errorf("a void: got %s, %q", got.Outcome, got.Detail)
		}
		if _, err := a.memory.Head(t.Context(), eventstore.StreamID(d.Nonce.Stream())); !errors.Is(err, eventstore.ErrStreamNotFound) {
			t.Errorf("the void's stream: got %v, want none", err)
		}

		pass(3 * lease)
		status := b.engine.Leadership()
		if _, isNewer := errors.AsType[*eventstore.NewerFormatError](status.Suspended); status.Leads || !isNewer || b.engine.MayAppend() {
			t.Errorf("got %+v, want a halt for the newer format", status)
		}
	})
}
