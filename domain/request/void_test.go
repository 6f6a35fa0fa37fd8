package request_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

// failRead fails the nth read of the ledger from now on, and reports whether that has happened.
func (w *world) failRead(n int64) (failed func() bool) {
	var reads atomic.Int64
	w.store.Change(func(f *storetest.Faulty) {
		f.OnRead = func(storetest.ReadCall) (int, error) {
			if reads.Add(1) == n {
				return 0, errors.New("timeout")
			}
			return 0, nil
		}
	})
	return func() bool { return reads.Load() >= n }
}

func TestVoidOnlySucceedsWithAKeepWhicheverReadFails(t *testing.T) {
	slowtest.OnlyInCI(t)
	for n, more := int64(1), true; more; n++ {
		inBinWorld(t, func(t *testing.T, w *world) {
			r := w.recycle()
			failed := w.failRead(n)

			got := w.desk.Void(t.Context(), r.Nonce, op.No{By: "desk", Reason: "we need it"})
			more = failed()
			if more && got.Outcome == job.Unavailable {
				got = w.desk.Void(t.Context(), r.Nonce, op.No{By: "desk", Reason: "we need it"})
			}

			if wrong := w.falseSuccess(r.Nonce); got.Outcome != job.Voided || wrong != "" {
				t.Errorf("read %d: got %+v: %s", n, got, wrong)
			}
		})
	}
}

func TestVoidOnlySucceedsOnceTheShutdownIsVoid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newStopWorld(t)
		r := w.make(agent, destroyRunning())
		w.store.Change(func(f *storetest.Faulty) {
			f.OnRead = func(c storetest.ReadCall) (int, error) {
				if string(c.Stream) == r.After.Stream() {
					return 0, errors.New("timeout")
				}
				return 0, nil
			}
		})

		got := w.desk.Void(t.Context(), r.Nonce, op.No{By: "desk", Reason: "we need it"})
		if got.Outcome != job.Unavailable || got.Nonce != r.Nonce || got.State != op.StateVoided {
			t.Errorf("while the shutdown is unreadable: got %+v", got)
		}

		w.store.Change(func(f *storetest.Faulty) { f.OnRead = nil })
		got = w.desk.Void(t.Context(), r.Nonce, op.No{By: "desk", Reason: "we need it"})
		if shutdown := w.op(r.After).State; got.Outcome != job.Voided || shutdown != op.StateVoided {
			t.Errorf("got %+v, and the shutdown is %q", got, shutdown)
		}
	})
}

func TestVoidComesTooLateForADestroyedGuest(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		w.passHours(51)

		got := w.desk.Void(t.Context(), r.Nonce, op.No{By: "desk", Reason: "we need it"})
		if got.Outcome == job.Voided || got.State != op.StateSucceeded {
			t.Errorf("got %+v, want the op that has succeeded", got)
		}
		w.wantState(bin.StateGone, "")
	})
}

func TestVoidSucceedsIfTheAttemptInFlightEndsWithoutEffect(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		w.destroyFails(op.EffectNone, true)

		answer := make(chan job.Answer, 1)
		w.host.Do(func(h *hosttest.Host) {
			fail := h.Launcher
			h.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
				go func() { answer <- w.desk.Void(t.Context(), r.Nonce, op.No{By: "desk", Reason: "we need it"}) }()
				_ = clocktest.Clock{}.Wait(t.Context(), time.Millisecond) // the void arrives before the failure
				return fail(h, l)
			}
		})

		w.passHours(51)
		if got := <-answer; got.Outcome != job.Voided {
			t.Errorf("got %+v", got)
		}
		w.wantState(bin.StateKept, "")
	})
}
