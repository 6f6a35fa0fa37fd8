package engine_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// stricter returns a policy that allows none of the orders here.
func stricter() gate.PolicyDocument {
	next := policy()
	for name, role := range next.Roles {
		role.MaxLifetime = "1m"
		next.Roles[name] = role
	}
	return next
}

// wantNoLaunchOfAnother submits an order for another guest, which must not be launched.
func (w *world) wantNoLaunchOfAnother() {
	w.t.Helper()
	before := w.host.LaunchCount()
	seen := web3()
	seen.VMID++
	w.host.Put(seen)
	a := w.runToEnd(signed(w.t, order(seen, func(d *signedop.Document) { d.Nonce = nonce("later") })))
	if a.Outcome == job.Succeeded || w.host.LaunchCount() != before {
		w.t.Errorf("got %v and %d more requests, want none under a policy that was replaced", a.Outcome, w.host.LaunchCount()-before)
	}
}

func TestPolicyReloadedBySupersededInstanceCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t)
		b.stop()
		b.start(sharing(a))
		a.store.Cut()
		for !b.engine.Leadership().Leads {
			pass(time.Second)
		}
		<-b.engine.Ready()
		b.wantOutcome(b.runToEnd(signed(t, order(web3()))), job.Succeeded)
		a.store.Heal()
		if !a.engine.Leadership().Leads { // what a reload asks first
			t.Fatal("the superseded instance knows of its successor already")
		}
		if _, err := a.book.Enforce(context.Background(), stricter(), op.Digest{}); err != nil {
			t.Fatal(err)
		}
		b.wantNoLaunchOfAnother()
	})
}

// slowHeads delays answers about the policy stream.
type slowHeads struct {
	eventstore.Store
	slow atomic.Bool
}

func (s *slowHeads) Head(ctx context.Context, stream eventstore.StreamID) (eventstore.Recorded, error) {
	slow := stream == gate.PolicyStream && s.slow.Load()
	e, err := s.Store.Head(ctx, stream)
	if slow {
		time.Sleep(30 * time.Millisecond)
	}
	return e, err
}

func TestNothingRunsAfterPolicyWasOnlyRecorded(t *testing.T) {
	for name, x := range map[string]struct {
		fault    storetest.Fault
		slowRead bool
	}{
		"at once":                       {fault: storetest.DoneButFailed},
		"a read from before ends later": {fault: storetest.DoneButFailed, slowRead: true},
		"the append arrives later":      {fault: storetest.Late},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.stop()
				faulty := storetest.NewFaulty(w.memory)
				store := &slowHeads{Store: faulty}
				book := engine.NewPolicyBook(store, w.who, systemClock{})
				if _, err := book.Enforce(context.Background(), policy(), op.Digest{}); err != nil {
					t.Fatal(err)
				}
				w.start(func(c *setup) { c.Policies = book })
				<-w.engine.Ready()
				w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Succeeded)
				read := make(chan struct{})
				store.slow.Store(x.slowRead)
				go func() {
					defer close(read)
					if x.slowRead {
						_, _ = book.Current(context.Background())
					}
				}()
				synctest.Wait()
				store.slow.Store(false)
				faulty.Change(func(f *storetest.Faulty) {
					f.OnAppend = func(storetest.AppendCall) storetest.Fault { return x.fault }
				})
				if _, err := book.Enforce(context.Background(), stricter(), op.Digest{}); err == nil {
					t.Fatal("the append was to fail")
				}
				<-read
				if x.fault == storetest.Late {
					if _, err := book.Current(context.Background()); err != nil {
						t.Fatal(err)
					}
					for _, err := range faulty.Deliver(context.Background()) {
						if err != nil {
							t.Fatal(err)
						}
					}
				}
				w.wantNoLaunchOfAnother()
			})
		})
	}
}

func TestPolicyReloadedByClonedMachineCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Succeeded)
		_, err := engine.NewPolicyBook(w.memory, w.who, systemClock{}).Enforce(context.Background(), stricter(), op.Digest{})
		if err != nil {
			t.Fatal(err)
		}
		w.wantNoLaunchOfAnother()
	})
}

func TestOpsAfterReloadRunUnderNewPolicy(t *testing.T) {
	for late := range 8 {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.stop()
			store := &slowHeads{Store: w.memory}
			book := engine.NewPolicyBook(store, w.who, systemClock{})
			if _, err := book.Enforce(context.Background(), policy(), op.Digest{}); err != nil {
				t.Fatal(err)
			}
			w.start(func(c *setup) { c.Policies = book })
			<-w.engine.Ready()
			w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Succeeded)
			store.slow.Store(true)
			for range 8 {
				go func() { _, _ = book.Current(context.Background()) }()
				pass(5 * time.Millisecond)
			}
			store.slow.Store(false)
			if _, err := book.Enforce(context.Background(), stricter(), op.Digest{}); err != nil {
				t.Fatal(err)
			}
			pass(time.Duration(late) * 5 * time.Millisecond)
			w.wantNoLaunchOfAnother()
			pass(time.Second)
		})
	}
}
