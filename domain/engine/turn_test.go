package engine_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A tokenMaker gives a launch its token for each value from ready, and then runs the engine's last checks, as the real executor does.
type tokenMaker struct {
	host.Executor

	ready chan struct{}
}

func (m tokenMaker) Launch(ctx context.Context, a host.Attempt, l *op.Launching) (string, error) {
	<-m.ready
	if err := a.AfterToken(ctx); err != nil {
		return "", host.Unreached(err)
	}
	if err := a.OnLeaving(); err != nil {
		return "", host.Unreached(err)
	}
	return m.Executor.Launch(ctx, a, l)
}

func makingTokens(ready chan struct{}) option {
	return func(c *setup) {
		c.MakesTokens = true
		c.Executors[op.GuestDestroy] = tokenMaker{c.Executors[op.GuestDestroy], ready}
	}
}

// queueBehindOthers fills the node's places, and returns an order that waits for its turn.
func queueBehindOthers(w *world) signedop.Document {
	w.t.Helper()
	var last signedop.Document
	for vmid := 110; vmid < 115; vmid++ {
		guest := web3()
		guest.VMID, guest.SMBIOSUUID = vmid, fmt.Sprint("5c6f0f0e-7a3b-4d1c-9e2f-0a1b2c3d4", vmid)
		w.host.Put(guest)

		last = order(guest)
		w.wantOutcome(w.engine.RunSignedJob(w.t.Context(), signed(w.t, last)), job.InFlight)
		pass(10 * time.Millisecond)
	}

	w.wantTypes(last.Nonce, op.TypeStarted)
	return last
}

func TestVoidedOpLeavesQueueAndFreesItsTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ready := make(chan struct{})
		defer close(ready)
		w := newWorld(t, makingTokens(ready))
		d := queueBehindOthers(w)

		w.wantOutcome(w.engine.Void(t.Context(), d.Nonce, op.No{By: "alice", Reason: "needed"}), job.Voided)
		pass(time.Second)
		if why := w.engine.Protects(d.Target); why != "" {
			t.Errorf("the target is still busy: %s", why)
		}
	})
}

func TestStopEndsQueuedOpWithoutAnnouncement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ready := make(chan struct{})
		defer close(ready)
		w := newWorld(t, makingTokens(ready))
		d := queueBehindOthers(w)

		w.stop()
		w.wantTypes(d.Nonce, op.TypeStarted, op.TypeFailed)
	})
}

func TestQueuedOpSeesWhatHasChangedMeanwhile(t *testing.T) {
	for _, wait := range []time.Duration{time.Second, 10 * time.Second, 10 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			ready := make(chan struct{})
			w := newWorld(t, makingTokens(ready))
			d := queueBehindOthers(w)

			pass(wait)
			w.host.Change(d.Target.Guest.VMID, func(g *op.Observed) { g.Name, g.Digest = "another", strings.Repeat("0", 40) })
			close(ready)
			pass(time.Minute)

			w.wantTypes(d.Nonce, op.TypeStarted, op.TypeFailed)
			if sent := w.host.LaunchCount(); sent != 4 {
				t.Errorf("after %s, %d calls were sent, want those of the other four ops", wait, sent)
			}
		})
	}
}

func TestQueuedOpWithSlowAnnouncementLooksAgainUnlessDeclined(t *testing.T) {
	for _, declined := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ready := make(chan struct{})
			w := newWorld(t, makingTokens(ready))
			d := queueBehindOthers(w)

			w.store.Change(func(f *storetest.Faulty) {
				f.OnAppend = func(c storetest.AppendCall) storetest.Fault {
					if c.Events[0].Type == op.TypeLaunching {
						f.Change(func(f *storetest.Faulty) { f.OnAppend = nil })
						return storetest.DoneButFailed
					}
					return 0
				}
				f.Before = func(c storetest.AppendCall) {
					if c.Events[0].Type == op.TypeLaunching {
						time.Sleep(9 * time.Second)
					}
				}
			})
			close(ready)
			pass(10 * time.Second)
			if declined {
				w.wantOutcome(w.engine.Void(t.Context(), d.Nonce, op.No{By: "alice", Reason: "needed"}), job.InFlight)
			}
			pass(time.Minute)

			want := map[bool]op.State{false: op.StateSucceeded, true: op.StateVoided}[declined]
			if o := w.op(d.Nonce); o.State != want {
				t.Errorf("got %s (%s), want %s", o.State, failure(o), want)
			}
		})
	}
}

func TestOpThatMayBeAnnouncedKeepsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ready := make(chan struct{})
		w := newWorld(t, makingTokens(ready))
		var tried sync.Map
		w.store.Change(func(f *storetest.Faulty) {
			f.OnAppend = func(c storetest.AppendCall) storetest.Fault {
				if _, again := tried.LoadOrStore(c.Events[0].ID, true); !again && c.Events[0].Type == op.TypeLaunching {
					return storetest.DoneButFailed
				}
				return 0
			}
		})

		docs := manyOrders(t, w, 60)
		for _, d := range docs {
			w.wantOutcome(w.engine.RunSignedJob(t.Context(), signed(t, d)), job.InFlight)
		}
		pass(3 * time.Second)
		announced := slices.DeleteFunc(slices.Clone(docs), func(d signedop.Document) bool { return w.op(d.Nonce).State == op.StateStarted })
		if len(announced) != 4 {
			t.Errorf("%d ops are announced, want the four that have the node's turns", len(announced))
		}

		close(ready)
		pass(time.Minute)
		if sent := w.host.LaunchCount(); sent != len(docs) {
			t.Errorf("%d calls were sent, want %d", sent, len(docs))
		}
	})
}

func TestLeaderSendsReadyCallOnlyWithinItsLease(t *testing.T) {
	for away, wantSent := range map[time.Duration]int{lease / 3: 1, lease + time.Second: 0} {
		synctest.Test(t, func(t *testing.T) {
			ready := make(chan struct{})
			a, _ := pair(t)
			a.stop()
			a.start(sharing(a), makingTokens(ready))
			pass(2 * lease)
			if !a.engine.Leadership().Leads {
				t.Fatal("the first instance doesn't lead")
			}

			a.wantOutcome(a.engine.RunSignedJob(t.Context(), signed(t, order(web3()))), job.InFlight)
			pass(time.Second)
			a.store.Cut() // so it can't learn of a successor
			pass(away)
			close(ready)
			pass(time.Second)

			if sent := a.host.LaunchCount(); sent != wantSent {
				t.Errorf("after %s without the ledger, %d calls were sent, want %d", away, sent, wantSent)
			}
			a.store.Heal()
		})
	}
}
