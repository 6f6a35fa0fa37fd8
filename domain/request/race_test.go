package request_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// wantSameEnd checks that the request and its op have ended in the same way.
func (w *world) wantSameEnd(t *testing.T, n op.Nonce) request.State {
	t.Helper()
	for range 2 { // an interrupted op is tried again, and the request ends once it has started
		clocktest.Pass(time.Minute)
		w.reconcile(t)
	}
	h, o := w.history(n), w.op(n)
	ran := o.Started != nil
	switch {
	case h.State == request.StateSubmitted && ran && w.host.Launched(n) <= 1:
	case h.State == request.StateWithdrawn && o.State == op.StateVoided && w.host.Launched(n) == 0:
	case h.State == request.StateExpired && !ran && w.host.Launched(n) == 0:
	default:
		t.Errorf("the request is %s, its op %s, and the guest died %d times", h.State, o.State, w.host.Launched(n))
	}
	return h.State
}

// delayAppends makes appends take random times, and loses some answers.
func (w *world) delayAppends(s *service, rng *rand.Rand) {
	var mu sync.Mutex
	rng = rand.New(rand.NewPCG(rng.Uint64(), 1)) // the caller keeps using its own
	s.store.Change(func(f *storetest.Faulty) {
		f.Before = func(storetest.AppendCall) {
			mu.Lock()
			d := time.Duration(rng.IntN(5)) * time.Millisecond
			mu.Unlock()
			time.Sleep(d)
		}
		f.OnAppend = func(storetest.AppendCall) storetest.Fault {
			mu.Lock()
			defer mu.Unlock()
			return map[int]storetest.Fault{0: storetest.Lost, 1: storetest.DoneButFailed}[rng.IntN(12)]
		}
	})
}

func TestApprovalDuringWithdrawal(t *testing.T) {
	ends := make(map[request.State]int)
	for seed := range uint64(60) {
		synctest.Test(t, func(t *testing.T) {
			w, rng := newWorld(t), rand.New(rand.NewPCG(seed, 1))
			r := w.request()
			if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("alice"))); err != nil {
				t.Fatal(err)
			}
			w.delayAppends(w.service, rng)
			var both sync.WaitGroup
			both.Go(func() {
				got, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("bob")))
				var no *request.RefusedError
				if err != nil && !errors.As(err, &no) {
					t.Errorf("approve: %v", err)
				}
				if err == nil && got.State == request.StateOpen {
					t.Errorf("enough have signed, and it is %+v", got)
				}
			})
			both.Go(func() {
				time.Sleep(time.Duration(rng.IntN(30)) * time.Millisecond)
				_, err := w.desk.Withdraw(t.Context(), agent, r.Nonce, "stop")
				var no *request.RefusedError
				if err != nil && !errors.As(err, &no) {
					t.Errorf("withdraw: %v", err)
				}
			})
			both.Wait()
			clocktest.Pass(time.Minute)
			w.reconcile(t)
			ends[w.wantSameEnd(t, r.Nonce)]++
		})
	}
	if ends[request.StateSubmitted] < 5 || ends[request.StateWithdrawn] < 5 {
		t.Errorf("it ended as %v: want both ways", ends)
	}
}

// People withdraw a request while an attempt is in flight, so its nonce can't be voided yet. The attempt fails without effect
// before they get their answer, and no other follows.
func TestWithdrawalWhileAttemptFails(t *testing.T) {
	for name, c := range map[string]struct {
		undo  string
		fails int // at which read of the request
	}{
		"at once":            {"", 2},
		"in the recycle bin": {"2d", 2},
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.setUndo(c.undo)
				w.enforce(w.service)
				r, fail := w.request(), make(chan struct{})
				w.store.Change(func(f *storetest.Faulty) {
					f.After = func(c storetest.AppendCall, _ eventstore.Appended, _ error) {
						if c.Events[0].Type == op.TypeStarted {
							w.host.SetBusy(errors.New("596 Connection timed out"))
						}
					}
					f.Before = func(c storetest.AppendCall) {
						if c.Events[0].Type == op.TypeFailed {
							<-fail
						}
					}
				})
				go func() {
					for _, who := range []string{"alice", "bob"} {
						_, _ = w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer(who)))
					}
					for (clocktest.Clock{}).Wait(t.Context(), time.Hour) == nil {
						_ = w.desk.Reconcile(t.Context())
					}
				}()
				// Both goroutines wake at the same instant. The other one must be idle, or its reads would count too.
				for synctest.Wait(); w.op(r.Nonce).State != op.StateStarted; synctest.Wait() {
					time.Sleep(time.Minute)
				}
				reads := 0
				w.store.Change(func(f *storetest.Faulty) {
					f.After = nil
					f.OnRead = func(read storetest.ReadCall) (int, error) {
						if read.Stream != eventstore.StreamID(request.Stream(r.Nonce)) {
							return 0, nil
						}
						if reads++; reads == c.fails {
							close(fail)
							for w.op(r.Nonce).State == op.StateStarted {
								time.Sleep(time.Second)
							}
							w.host.SetBusy(nil)
						}
						return 0, nil
					}
				})
				got, err := w.desk.Withdraw(t.Context(), agent, r.Nonce, "we need it")
				if err != nil || got.State != request.StateWithdrawn {
					t.Errorf("got %s, %v, want it withdrawn", got.State, err)
				}
				clocktest.Pass(3 * time.Hour)
				if n := w.host.Launched(r.Nonce); n != 0 {
					t.Errorf("destroyed %d times", n)
				}
			})
		})
	}
}

func TestApprovalDuringExpiry(t *testing.T) {
	ends := make(map[request.State]int)
	for seed := range uint64(60) {
		synctest.Test(t, func(t *testing.T) {
			w, rng := newWorld(t), rand.New(rand.NewPCG(seed, 2))
			spec := destroy(105)
			spec.ValidFor = 10 * time.Second
			r, err := w.desk.Make(t.Context(), agent, spec)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("alice"))); err != nil {
				t.Fatal(err)
			}
			clocktest.Pass(time.Until(r.ExpiresAt) - 10*time.Millisecond)
			w.delayAppends(w.service, rng)
			var both sync.WaitGroup
			both.Go(func() {
				time.Sleep(time.Duration(rng.IntN(20)) * time.Millisecond)
				_, _ = w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("bob"))) // what became of it the record tells
			})
			both.Go(func() {
				for range 20 {
					_ = w.desk.Reconcile(t.Context())
					time.Sleep(time.Millisecond)
				}
			})
			both.Wait()
			clocktest.Pass(time.Minute)
			w.reconcile(t)
			ends[w.wantSameEnd(t, r.Nonce)]++
		})
	}
	if ends[request.StateSubmitted] < 5 || ends[request.StateExpired] < 5 {
		t.Errorf("it ended as %v: want both ways", ends)
	}
}

func TestConcurrentApprovalsSubmitOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.request()
		w.delayAppends(w.service, rand.New(rand.NewPCG(3, 3)))
		var all sync.WaitGroup
		for _, who := range []string{"alice", "bob", "carol", "alice", "bob", "carol", "alice", "alice"} {
			all.Go(func() {
				_, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer(who)))
				var no *request.RefusedError
				if err != nil && !errors.As(err, &no) {
					t.Errorf("%s: %v", who, err)
				}
			})
		}
		all.Wait()
		synctest.Wait()
		if w.wantSameEnd(t, r.Nonce) != request.StateSubmitted || w.op(r.Nonce).Attempt != 1 {
			t.Errorf("the op has had %d attempts", w.op(r.Nonce).Attempt)
		}
	})
}

// For a moment, two instances believe that they lead. One gets an approval, the other a withdrawal.
func TestTwoLeaders(t *testing.T) {
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			w, rng := newWorld(t), rand.New(rand.NewPCG(seed, 4))
			r := w.request()
			if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("alice"))); err != nil {
				t.Fatal(err)
			}
			old := w.service
			w.service = w.start("node-b", 0)
			w.delayAppends(old, rng)
			w.delayAppends(w.service, rng)
			var both sync.WaitGroup
			both.Go(func() { _, _ = old.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("bob"))) })
			both.Go(func() {
				time.Sleep(time.Duration(rng.IntN(20)) * time.Millisecond)
				_, _ = w.desk.Withdraw(t.Context(), agent, r.Nonce, "stop")
			})
			both.Go(func() { _ = old.desk.Reconcile(t.Context()) })
			both.Wait()
			clocktest.Pass(10 * time.Minute)
			w.reconcile(t)
			w.wantSameEnd(t, r.Nonce)
		})
	}
}

// A successor has taken over, and the requests are its own to end.
func TestDeposedLeaderReconcilesNoRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r, old := w.request(), w.service
		w.reconcile(t)
		w.service = w.start("node-b", 0)
		clocktest.Pass(time.Until(r.ExpiresAt))
		err := old.desk.Reconcile(t.Context())
		if err != nil || old.engine.Leadership().Leads || w.history(r.Nonce).State != request.StateOpen {
			t.Errorf("it leads: %t; the request is %s, %v", old.engine.Leadership().Leads, w.history(r.Nonce).State, err)
		}
		if w.reconcile(t); w.history(r.Nonce).State != request.StateExpired {
			t.Errorf("the new leader leaves the request %s", w.history(r.Nonce).State)
		}
	})
}

func TestStandbyRejectsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.request()
		w.service.stop()
		var away *request.UnavailableError
		events := w.events(r.Nonce)
		standby := w.start("node-b", time.Hour)
		for name, f := range map[string]func(context.Context) error{
			"make": func(ctx context.Context) error { _, err := standby.desk.Make(ctx, agent, destroy(105)); return err },
			"approve": func(ctx context.Context) error {
				_, err := standby.desk.Approve(ctx, desk, r.Nonce, sign(t, r, signer("bob")))
				return err
			},
			"withdraw": func(ctx context.Context) error { _, err := standby.desk.Withdraw(ctx, agent, r.Nonce, ""); return err },
		} {
			if err := f(t.Context()); !errors.As(err, &away) {
				t.Errorf("%s: got %v", name, err)
			}
		}
		if got, err := standby.desk.Get(t.Context(), agent, r.Nonce); err != nil || got.State != request.StateOpen {
			t.Errorf("get: got %+v, %v, want a standby to answer reads", got, err)
		}
		if got := w.events(r.Nonce); got != events {
			t.Errorf("%d events came on record", got-events)
		}
	})
}
