package engine_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// announce submits an order whose call hangs until reject is called. The host carries out any later call.
func (w *world) announce(d signedop.Document) (reject func()) {
	rejected := make(chan struct{})
	w.host.Launcher = func(h *hosttest.Host, _ *op.Launching) (string, error) {
		<-rejected
		h.Do(func(h *hosttest.Host) { h.Launcher = nil })
		return "", host.Definite(errors.New("no"))
	}
	w.engine.RunSignedJob(w.t.Context(), signed(w.t, d))
	synctest.Wait()

	return sync.OnceFunc(func() {
		close(rejected)
		synctest.Wait()
	})
}

func (w *world) sayNoLate(n op.Nonce, by string) {
	w.t.Helper()
	a := w.engine.Void(w.t.Context(), n, op.No{By: by, Reason: "still needed"})
	if a.Outcome != job.InFlight || !a.NoFurtherAttempt {
		w.t.Errorf("got %+v, want a no that is too late, but recorded", a)
	}
}

func (w *world) wantVoidedByBob(n op.Nonce) {
	w.t.Helper()
	if v := w.op(n).Voided; v == nil || v.VoidedBy != "bob" || v.Reason != "still needed" || w.host.LaunchCount() != 1 {
		w.t.Errorf("got the void %+v after %d launches, want bob's after one", v, w.host.LaunchCount())
	}
}

// hideLateNoes lets all reads of late noes fail, until the returned function is called.
func (w *world) hideLateNoes() (show func()) {
	w.store.Change(func(f *storetest.Faulty) {
		f.OnRead = func(c storetest.ReadCall) (int, error) {
			if strings.HasPrefix(string(c.Stream), op.LateNoPrefix) {
				return 0, errors.New("timeout")
			}
			return 0, nil
		}
	})
	return func() { w.store.Change(func(f *storetest.Faulty) { f.OnRead = nil }) }
}

func TestLateNoVoidsAnOpThatFailsWithoutEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), order(web3())
		reject := w.announce(d)
		for _, by := range []string{"bob", "bob", "carol"} {
			w.sayNoLate(d.Nonce, by)
		}
		reject()

		w.wantVoidedByBob(d.Nonce)
		if got := w.types(op.LateNoStream(d.Nonce)); len(got) != 2 {
			t.Errorf("got %v, want one no for each caller", got)
		}
	})
}

func TestLateNoLetsTheRunningAttemptSucceed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), order(web3())
		held := w.host.HoldLaunches()
		w.engine.RunSignedJob(t.Context(), signed(t, d))
		synctest.Wait()

		w.sayNoLate(d.Nonce, "bob")
		close(held)
		w.wantOutcome(w.engine.Wait(t.Context(), d.Nonce), job.Succeeded)
	})
}

func TestOwnVoidRecordsNoLateNo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), order(web3())
		reject := w.announce(d)
		w.engine.Void(t.Context(), d.Nonce, op.No{By: bin.ByBin, Reason: "expired"})
		w.engine.Void(t.Context(), d.Nonce, op.No{By: "terraform", Reason: "its guest is gone", Own: true})
		reject()

		w.wantOutcome(w.runToEnd(signed(t, d)), job.Succeeded)
	})
}

func TestKeylessOpRecordsNoLateNo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := undertakingOf(op.GuestStart)
		h := newStillHost(u.seen)
		w := newWorld(t, func(c *setup) {
			c.Host = h
			c.Executors = map[op.Class]host.Executor{op.GuestStart: h}
		})
		p := policy()
		p.Benign = []gate.BenignRule{{Callers: []string{"ci"}, Classes: []op.Class{op.GuestStart}, On: gate.On{VMIDs: []string{"105"}}}}
		if _, err := w.book.Enforce(t.Context(), p, op.Digest{}); err != nil {
			t.Fatal(err)
		}

		defer close(h.HoldLaunches())
		n := w.engine.RunSignedJob(t.Context(), job.Submission{Intent: u.doc.Intent(), SubmittedBy: "ci"}).Nonce
		synctest.Wait()

		a := w.engine.Void(t.Context(), n, op.No{By: "bob", Reason: "still needed"})
		if noes := w.types(op.LateNoStream(n)); !a.State.IsAnnounced() || a.NoFurtherAttempt || len(noes) > 0 {
			t.Errorf("got %+v and %v, want an announced op without a late no", a, noes)
		}
	})
}

func TestLaterAttemptChecksForALateNo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), order(web3())
		reject := w.announce(d)
		w.sayNoLate(d.Nonce, "bob")
		show := w.hideLateNoes() // so that the void is missing, as after a crash
		reject()

		w.wantOutcome(w.runToEnd(signed(t, d)), job.Failed)
		show()
		w.runToEnd(signed(t, d))
		synctest.Wait()

		w.wantVoidedByBob(d.Nonce)
		w.wantTypes(d.Nonce, strings.Fields("OpStarted OpLaunching OpFailed OpStarted OpFailed OpStarted OpFailed OpVoided")...)
	})
}

func TestFirstAttemptReadsNoLateNo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.hideLateNoes()
		w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Succeeded)
	})
}

func TestSuccessorCarriesOutALateNo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), order(web3())
		reject := w.announce(d)
		w.sayNoLate(d.Nonce, "bob")
		w.hideLateNoes()
		reject()
		w.stop()

		newWorldOver(w, "node-b", func(c *setup) {
			c.Pending = func(ctx context.Context) ([]op.Nonce, error) { return hosttest.Pending(ctx, w.memory) }
		})
		pass(time.Minute)
		w.wantVoidedByBob(d.Nonce)
	})
}

func TestVoidReadsTheOpAgainAfterItsLateNo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), order(web3())
		reject := w.announce(d)
		w.store.Change(func(f *storetest.Faulty) {
			f.Before = func(c storetest.AppendCall) {
				if c.Events[0].Type == op.TypeLateNo {
					reject()
				}
			}
		})

		w.wantOutcome(w.engine.Void(t.Context(), d.Nonce, op.No{By: "bob", Reason: "still needed"}), job.Voided)
		w.wantVoidedByBob(d.Nonce)
	})
}

func TestUnrecordedLateNoPromisesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), order(web3())
		defer w.announce(d)()
		w.hideLateNoes()

		a := w.engine.Void(t.Context(), d.Nonce, op.No{By: "bob", Reason: "still needed"})
		if a.Outcome != job.Unavailable || a.NoFurtherAttempt || strings.Contains(a.Detail, string(d.Nonce)) {
			t.Errorf("got %+v, want an undecided answer without the whole nonce", a)
		}
	})
}

func TestLateNoWaitsForTheFenceToBeLifted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), order(web3())
		w.host.ProtectWhenFenced()
		w.host.Launcher = timeout
		w.runToEnd(signed(t, d))
		w.sayNoLate(d.Nonce, "bob")
		w.stop()

		w.start(recovering(w))
		pass(time.Minute)
		if got := w.types(d.Nonce.Stream()); slices.Contains(got, op.TypeVoided) || !w.guest().Protection {
			t.Errorf("got %v, want the fence to stand", got)
		}

		pass(hold)
		w.wantVoidedByBob(d.Nonce)
		if w.guest().Protection {
			t.Error("the guest is still protected")
		}
	})
}

func TestLateNoVoidsAnOpThatIsSettledWithoutEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), order(web3())
		w.host.Launcher = timeout
		w.runToEnd(signed(t, d))
		w.sayNoLate(d.Nonce, "bob")

		resolution := settling(w, d.Nonce, as(signedop.VerdictFailed, op.EffectNone), person("alice"))
		w.wantOutcome(w.engine.Resolve(t.Context(), resolution, "alice"), job.Failed)
		w.wantVoidedByBob(d.Nonce)
	})
}

func TestVoidOpRecordsTheNoOfEachOtherCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), order(web3())
		for _, by := range []string{"terraform", "terraform", "bob", "bob", bin.ByBin} {
			w.wantOutcome(w.engine.Void(t.Context(), d.Nonce, op.No{By: by, Reason: "no"}), job.Voided)
		}
		w.engine.Void(t.Context(), d.Nonce, op.No{By: "carol", Reason: "its guest was kept", Own: true})

		noes, err := journal.LoadLateNoes(t.Context(), w.store, d.Nonce)
		if err != nil || len(noes) != 1 || noes[0].By != "bob" {
			t.Errorf("got %+v, %v; want only bob's", noes, err)
		}
	})
}

func TestLateNoInAMovedLedgerPromisesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), order(web3())
		defer w.announce(d)()

		empty := func(uint64) ([]byte, error) { return []byte("{}"), nil }
		if _, err := journal.NewAppender(w.store, op.StoreStream).Append(t.Context(), string(w.store.LedgerID()), "Moved", empty); err != nil {
			t.Fatal(err)
		}

		w.wantOutcome(w.engine.Void(t.Context(), d.Nonce, op.No{By: "bob", Reason: "still needed"}), job.Unavailable)
	})
}
