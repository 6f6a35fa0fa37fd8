package request_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/domain/signedop"
)

// An op can be voided, or run with signatures that were collected elsewhere.
func TestRequestEndsWithItsOp(t *testing.T) {
	for name, x := range map[string]struct {
		do   func(*testing.T, *world, request.Request)
		want request.State
	}{
		"voided": {func(t *testing.T, w *world, r request.Request) {
			w.engine.Void(t.Context(), r.Nonce, op.No{By: "carol", Reason: "found it"})
		}, request.StateWithdrawn},
		"run": {func(t *testing.T, w *world, r request.Request) {
			var sigs []signedop.GivenSignature
			for _, who := range []string{"alice", "bob"} {
				s := sign(t, r, signer(who))
				sigs = append(sigs, signedop.GivenSignature{KeyID: s.Key, Signature: s.Signature})
			}
			raw, err := signedop.Assemble(r.Document, sigs...)
			if err != nil {
				t.Fatal(err)
			}
			a := w.engine.RunSignedJob(t.Context(),
				job.Submission{Intent: w.history(r.Nonce).Order.Intent(), Envelope: raw, SubmittedBy: "desk"})
			if a.Outcome != job.InFlight {
				t.Fatalf("got %+v", a)
			}
		}, request.StateSubmitted},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				r := w.request()
				w.reconcile(t)
				x.do(t, w, r)
				for range 10 {
					clocktest.Pass(request.ReconcileEvery)
					w.reconcile(t)
				}
				if got := w.wantSameEnd(t, r.Nonce); got != x.want {
					t.Errorf("the request is %s", got)
				}
			})
		})
	}
}

func TestApprovedOpIsRetriedAfterTemporaryFailure(t *testing.T) {
	for _, c := range []struct {
		name      string
		meanwhile func(t *testing.T, w *world, r request.Request)
		want      request.State
		died      int
	}{
		{"the host answers again", func(_ *testing.T, w *world, _ request.Request) { w.host.SetBusy(nil) }, request.StateSubmitted, 1},
		{"the service restarts", func(_ *testing.T, w *world, _ request.Request) {
			w.host.SetBusy(nil)
			w.restart()
		}, request.StateSubmitted, 1},
		{"it is withdrawn", func(t *testing.T, w *world, r request.Request) {
			if _, err := w.desk.Withdraw(t.Context(), agent, r.Nonce, "too late for me"); err != nil {
				t.Errorf("withdraw: %v", err)
			}
			w.host.SetBusy(nil)
		}, request.StateWithdrawn, 0},
		{
			"the document expires", func(_ *testing.T, _ *world, r request.Request) {
				clocktest.Pass(time.Until(r.ExpiresAt))
			}, request.StateSubmitted, 0,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				r := w.request()
				w.host.SetBusy(errors.New("596 Connection timed out"))
				for _, who := range []string{"alice", "bob"} {
					if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer(who))); err != nil {
						t.Fatal(err)
					}
				}
				clocktest.Pass(time.Minute)
				w.reconcile(t)
				clocktest.Pass(time.Minute)
				got, err := w.desk.Get(t.Context(), desk, r.Nonce)
				if err != nil || got.State != request.StateOpen || !strings.Contains(got.Why, "tried again") ||
					!strings.Contains(got.Why, "596") {
					t.Errorf("while the host is busy: got %s, %q, %v", got.State, got.Why, err)
				}
				if n := w.op(r.Nonce).Attempt; n != 2 {
					t.Errorf("got %d attempts, want 2", n)
				}
				c.meanwhile(t, w, r)
				if got := w.wantSameEnd(t, r.Nonce); got != c.want || w.host.Launched(r.Nonce) != c.died {
					t.Errorf("got %s, and the guest died %d times, want %s and %d", got, w.host.Launched(r.Nonce), c.want, c.died)
				}
			})
		})
	}
}

// The op has started and failed without effect.
func TestRequestOfAStartedOpDoesNotExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.request()
		if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("alice"))); err != nil {
			t.Fatal(err)
		}
		// The process dies right after the claim.
		claims := w.store
		claims.Change(func(f *storetest.Faulty) {
			f.After = func(c storetest.AppendCall, _ eventstore.Appended, _ error) {
				if c.Stream == eventstore.StreamID(r.Nonce.Stream()) {
					claims.Cut()
				}
			}
		})
		if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("bob"))); err == nil {
			t.Fatal("it was cut off, and says nothing of it")
		}
		w.restart()
		clocktest.Pass(time.Minute)
		if o := w.op(r.Nonce); o.State != op.StateFailedClean {
			t.Fatalf("the op is %s", o.State)
		}
		clocktest.Pass(time.Until(r.ExpiresAt))
		w.reconcile(t)
		if h := w.history(r.Nonce); h.State != request.StateSubmitted {
			t.Errorf("the request is %s, though an attempt of it is on record", h.State)
		}
	})
}

// A request ends while its guest is protected against the op's lost request. Writ removes the protection later, or tells people to.
func TestRequestEndsWhileAFenceStands(t *testing.T) {
	for name, withdrawn := range map[string]bool{"expired": false, "withdrawn": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.host.DatedFences = true
				w.host.Lossy.Store(true)
				r := w.approveBoth(w.request())
				clocktest.Pass(time.Minute)
				if !withdrawn {
					clocktest.Pass(time.Until(r.ExpiresAt))
				}
				w.host.Lossy.Store(false)
				for w.op(r.Nonce).State.InFlight() {
					time.Sleep(time.Second)
				}
				if o := w.op(r.Nonce); !o.FenceStands() {
					t.Fatalf("the lost op is %s without a fence", o.State)
				}
				if withdrawn {
					got, err := w.desk.Withdraw(t.Context(), agent, r.Nonce, "not any more")
					if err != nil || got.State != request.StateWithdrawn || !strings.Contains(got.Why, "not any more. ") ||
						!strings.Contains(got.Why, "Remove the protection") {
						t.Errorf("got %s (%s), %v; want people told to remove the protection", got.State, got.Why, err)
					}
					return
				}
				w.reconcile(t)
				clocktest.Pass(time.Hour)
				if o, h := w.op(r.Nonce), w.history(r.Nonce); h.State != request.StateSubmitted || o.Released == nil || !o.Released.Lifted {
					t.Errorf("the request is %s, and its op is %s with the fence released as %+v; want it lifted",
						h.State, o.State, o.Released)
				}
			})
		})
	}
}

// One of two concurrent approvals finds too few signatures. That must not stop the other from submitting.
func TestLastTwoApprovalsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.request()
		w.reconcile(t)
		hold, calls := make(chan struct{}), 0
		w.onPolicyRead = func() {
			if calls++; calls == 3 { // to count what is on record with hers
				<-hold
			}
		}
		go func() { _, _ = w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("alice"))) }()
		synctest.Wait()
		w.host.SetUnreachable(errors.New("connection refused"))
		if got, err := w.desk.Approve(t.Context(), desk, r.Nonce,
			sign(t, r, signer("bob"))); err != nil || got.State != request.StateOpen || got.Why == "" {
			t.Errorf("with a host that is away: got %s, %q, %v", got.State, got.Why, err)
		}
		close(hold)
		synctest.Wait()
		w.host.SetUnreachable(nil)
		w.reconcile(t)
		if got := w.wantSameEnd(t, r.Nonce); got != request.StateSubmitted {
			t.Errorf("enough have signed, and the request is %s", got)
		}
	})
}

// The previous leader records a request after its successor has read the open ones.
func TestRequestOfADelayedLeaderExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.reconcile(t)
		late := requesttest.NewStory(t, w.memory, op.NonceOf(w.draw())).At(time.Now().UTC())
		late.Made("agent", "agent")
		if page, err := w.desk.List(t.Context(), agent, request.Query{}); err != nil || len(page.Requests) != 1 {
			t.Fatalf("got %+v, %v", page, err)
		}
		clocktest.Pass(2 * time.Hour)
		w.reconcile(t)
		if got := w.history(late.Nonce).State; got != request.StateExpired {
			t.Errorf("the request is %s", got)
		}
	})
}
