package request_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

var objector = request.Caller{Name: "erin", Voids: true, ReadsAll: true}

// halfDestroy returns an order that has failed half-way. Later destroys succeed.
func halfDestroy(w *world) op.Nonce {
	w.destroyFails(op.EffectPartial, false)
	r := w.approveBoth(w.request())
	w.reconcileFor(time.Minute)

	w.host.Do(func(h *hosttest.Host) { h.Finding, h.Launcher = nil, nil })
	return r.Nonce
}

// waysToSayNo return the text of their answer, and whether it is undecided.
var waysToSayNo = map[string]func(*world, op.Nonce) (string, bool){
	"decline": func(w *world, n op.Nonce) (string, bool) {
		_, err := w.desk.Withdraw(w.t.Context(), objector, n, "still needed")
		return fmt.Sprint(err), errors.As(err, new(*request.UnavailableError))
	},
	"void": func(w *world, n op.Nonce) (string, bool) {
		a := w.desk.Void(w.t.Context(), n, op.No{By: objector.Name, Reason: "still needed"})
		return a.Detail + a.Achieved, a.Outcome == job.Unavailable
	},
}

func TestNoToASpentOrderEndsItsRepeatsOrIsUndecided(t *testing.T) {
	for way, sayNo := range waysToSayNo {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			n := halfDestroy(w)
			w.repeats = []op.Nonce{w.request().Nonce}

			w.unlisted = errors.New("timeout")
			if said, undecided := sayNo(w, n); !undecided {
				t.Errorf("%s without the list of repeats: %s", way, said)
			}

			w.unlisted = nil
			if said, undecided := sayNo(w, n); undecided || w.op(w.repeats[0]).State != op.StateVoided {
				t.Errorf("%s has left the repeat: %s", way, said)
			}
		})
	}
}

func TestNoSparesTheCallsAfterARepeatThatSucceeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		n := halfDestroy(w)
		later := w.request()
		w.repeats = []op.Nonce{w.approveBoth(w.request()).Nonce, later.Nonce}
		clocktest.Pass(time.Minute)

		a := w.desk.Void(t.Context(), n, op.No{By: objector.Name, Reason: "still needed"})
		if state := w.op(later.Nonce).State; a.Outcome != job.Succeeded || state != op.Absent {
			t.Errorf("got %+v, and the later call is %s", a, state)
		}
	})
}

func TestOrderIsUnreadableWithoutItsLateNoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		n := halfDestroy(w)
		w.store.Change(func(f *storetest.Faulty) {
			f.OnRead = func(c storetest.ReadCall) (int, error) {
				if string(c.Stream) == op.LateNoStream(n) {
					return 0, errors.New("timeout")
				}
				return 0, nil
			}
		})

		if _, err := (request.Loader{Store: w.store}).Load(t.Context(), n); err == nil {
			t.Error("the order reads as if it had no late no")
		}
	})
}

// The engine alone records the no, as if the service had crashed before the keep.
func TestLateNoKeepsAHalfDestroyedGuest(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		w.destroyFails(op.EffectPartial, true)
		w.passHours(54)

		w.engine.Void(t.Context(), r.Nonce, op.No{By: objector.Name, Reason: "still needed"})
		w.restart()
		w.passHours(3)

		w.wantState(bin.StateKept, "still needed")
	})
}

func TestRepeatedKeepRecordsNoLateNo(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		for _, name := range []string{"erin", "frank"} {
			if _, err := w.desk.Keep(t.Context(), request.Caller{Name: name, Voids: true}, op.Guest{Type: op.QEMU, VMID: 105}, ""); err != nil {
				t.Fatal(err)
			}
		}

		if noes, err := journal.LoadLateNoes(t.Context(), w.memory, r.Nonce); err != nil || len(noes) > 0 {
			t.Errorf("got %+v, %v", noes, err)
		}
	})
}

func TestNoToAShutdownEndsItsRemovalOrIsUndecided(t *testing.T) {
	for way, sayNo := range waysToSayNo {
		for _, state := range []op.State{op.StateLaunching, op.StateSucceeded} {
			synctest.Test(t, func(t *testing.T) {
				w := newStopWorld(t)
				r, release := shutDownUntil(w, state)

				w.unlisted = errors.New("the view is being built")
				if said, undecided := sayNo(w, r.After); !undecided {
					t.Errorf("%s, %s, without the list: %s", way, state, said)
				}

				w.unlisted = nil
				said, undecided := sayNo(w, r.After)
				release()
				w.reconcileFor(time.Minute)

				void := w.op(r.Nonce).Voided
				if undecided || !strings.Contains(said, r.Nonce.Short()) || void == nil || void.VoidedBy != objector.Name {
					t.Errorf("%s, %s: got the void %+v after: %s", way, state, void, said)
				}
			})
		}
	}
}

// shutDownUntil returns an approved removal whose shutdown is launching or has succeeded.
func shutDownUntil(w *world, state op.State) (_ request.Request, release func()) {
	spec := destroyRunning()
	if state == op.StateSucceeded {
		spec.In, release = aDay, func() {}
	} else {
		held := w.host.HoldLaunches()
		release = func() { close(held) }
	}

	r, err := w.desk.Make(w.t.Context(), agent, spec)
	if err == nil {
		err = w.approveTogether(w.t.Context(), w.withShutdown(r)...)
	}
	clocktest.Pass(5 * time.Second)

	if got := w.op(r.After).State; err != nil || got != state {
		w.t.Fatalf("the shutdown is %s: %v", got, err)
	}
	return r, release
}
