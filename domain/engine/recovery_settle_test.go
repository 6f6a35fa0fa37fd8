package engine_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// withLostCall returns a service without recovery, and an op whose call got no answer.
func withLostCall(t *testing.T) (*world, op.Nonce) {
	w := newWorld(t)
	w.host.Launcher = timeout
	w.host.Finding = found(op.EffectUnknown, "a person has changed its notes")

	d := order(web3())
	w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)
	return w, d.Nonce
}

func TestNoneIsRefusedIfTheFreshLookFindsATask(t *testing.T) {
	for name, c := range map[string]struct {
		listedFrom int // the first search that finds the task; 0 if none does
		exact      bool
		want       job.Outcome
	}{
		"no task":                    {0, true, job.Failed},
		"its own task":               {1, true, job.Conflict},
		"a task that may be its own": {1, false, job.Conflict},
		"a task that is listed late": {2, true, job.Conflict},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, n := withLostCall(t)
				searches := 0
				w.host.Searcher = func(*hosttest.Host, *op.Launching) host.TaskSearch {
					s := host.TaskSearch{Exact: c.exact, Complete: true}
					if searches++; c.listedFrom > 0 && searches >= c.listedFrom {
						s.UPIDs = []string{"UPID:ended:"}
					}
					return s
				}

				w.wantOutcome(settleAsFailed(w, n, op.EffectNone), c.want)
			})
		})
	}
}

func TestCanceledLookSettlesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, n := withLostCall(t)
		before := w.engine.Advise(new(w.op(n))).Cause
		w.host.HoldSearches = make(chan struct{})

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		w.wantOutcome(w.engine.Resolve(ctx, settling(w, n, as("failed", op.EffectUnknown), person("alice")), "test"), job.Unavailable)

		o := w.op(n)
		if after := w.engine.Advise(&o).Cause; !o.State.InFlight() || after != before {
			t.Errorf("got %s with the cause %s, want the op in flight with the cause %s", o.State, after, before)
		}
	})
}

func TestOldCopyThatShowsDuringTheLookSettlesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, n := withLostCall(t)
		w.stop()

		var isBack atomic.Bool
		w.host.HoldSearches = make(chan struct{})
		w.start(recovering(w), func(c *setup) {
			c.RollbackDetection.Foreign = func(context.Context) ([]string, error) {
				if isBack.Load() {
					return []string{"w-of-a-newer-copy-1"}, nil
				}
				return nil, errors.New("connection refused")
			}
		})
		pass(time.Second)

		answered := make(chan job.Answer)
		go func() { answered <- settleAsFailed(w, n, op.EffectUnknown) }()
		synctest.Wait()
		isBack.Store(true)
		pass(time.Minute)
		close(w.host.HoldSearches)

		w.wantOutcome(<-answered, job.Unavailable)
		if state := w.op(n).State; !state.InFlight() {
			t.Errorf("got %s", state)
		}
	})
}

// An instance may lose its term before it has found out whose token it has met.
func TestUnexplainedTokenCountsAsAnOldCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newWorld(t)
		a.stop()
		a.start(sharing(a), func(c *setup) { c.Timing.AppendRetry, c.Timing.AppendRetryMax = time.Hour, time.Hour })
		pass(2 * lease)
		b := newWorldOver(a, "node-b", sharing(a))
		pass(time.Second)

		a.host.Launcher = func(*hosttest.Host, *op.Launching) (string, error) {
			a.store.Cut()
			return "", &host.OtherCopyError{Why: "the host has a token of attempt 1 of this op already"}
		}
		d := order(web3())
		go a.engine.RunSignedJob(t.Context(), signed(t, d))
		pass(3 * lease)
		a.store.Heal()
		pass(lease)

		if advice := a.engine.Advise(new(b.op(d.Nonce))); a.engine.Leadership().Leads || advice.Cause != job.CauseOldCopy {
			t.Errorf("got %+v and the cause %s", a.engine.Leadership(), advice.Cause)
		}
	})
}

func TestNextAttemptInheritsNoDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		task("failed", false)(w)
		w.host.Finding = &host.Finding{Evidence: op.Evidence{Effect: op.EffectUnknown}, Looks: host.LooksDamaged}
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)

		// Another instance ends the attempt, and begins the next one. So this instance still remembers the first.
		o := w.op(d.Nonce)
		ended, next := o.Running.Header, o.Running.Header
		next.Attempt, next.OpID = 2, op.OpID(d.Nonce, 2, o.Started.Claim)
		started, launching := *o.Started, *o.Launching
		started.Header, launching.Header = next, next

		recs, _, err := journal.ProposeAll(o, []op.Event{
			&op.Failed{Header: ended, Kind: op.KindTaskFailed, Effect: op.EffectNone, Message: "untouched"}, &started, &launching,
		})
		if err != nil {
			t.Fatal(err)
		}
		journal.AppendRecord(t.Context(), w.store, d.Nonce.Stream(), recs...)
		w.host.Finding = found(op.EffectUnknown, "a person has changed its notes")

		if advice := w.engine.Advise(new(w.op(d.Nonce))); advice.Cause != job.CauseUnchecked {
			t.Errorf("got %+v, want nothing known about the second attempt", advice)
		}
		w.wantOutcome(settleAsFailed(w, d.Nonce, op.EffectUnknown), job.Failed)
		if failed := w.op(d.Nonce).Failed; failed.Attempt != 2 || failed.ShowsDamage() {
			t.Errorf("got %+v, want no trace of the first attempt's damage", failed)
		}
	})
}

func TestSettlingNamesTheLeftoverLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		task("unexpected status", false)(w)
		w.host.Finding = &host.Finding{Evidence: op.Evidence{Effect: op.EffectUnknown}, MayStillAct: true, Unlock: "qm unlock 105"}
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)

		next := w.engine.Advise(new(w.op(d.Nonce))).Next
		if _, afterSettling, _ := strings.Cut(next, "settle"); !strings.Contains(afterSettling, "qm unlock 105") {
			t.Errorf("got the next step %q, want the unlock after the settling", next)
		}
		if a := settleAsFailed(w, d.Nonce, op.EffectUnknown); !strings.Contains(a.Detail, "qm unlock 105") {
			t.Errorf("got %s: %s", a.Outcome, a.Detail)
		}
	})
}
