package request_test

import (
	"errors"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
	"github.com/writ-pve/writ/domain/request"
)

// reuseVMID gives VMID 105 to a new guest.
func (w *world) reuseVMID() {
	w.host.Make(105)
	w.host.Change(105, func(g *op.Observed) { g.Name = "next" })
	clocktest.Pass(time.Minute)
}

func TestRepeatedKeepNamesTheGuestThatHasTheVMIDNow(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.recycle()
		w.keepGuest()
		w.reuseVMID()

		got, err := w.desk.Keep(t.Context(), desk, guest105, "from an old tab")
		if err != nil || got.Status.Name != "next" || got.Document != nil || got.Wait.Why != "from an old tab" {
			t.Errorf("got %+v, %v, want only the next guest and its keep", got, err)
		}
	})
}

func TestKeepOfAnOrdersGuestChangesNothingOnceThatIsGone(t *testing.T) {
	for name, end := range map[string]func(*world){
		"destroyed on its day":  func(w *world) { w.passHours(51) },
		"replaced as it waits":  func(w *world) { w.reuseVMID(); w.passHours(27) },
		"replaced after a keep": (*world).keepGuest,
		"destroyed after a keep": func(w *world) {
			w.keepGuest()
			clocktest.Pass(time.Minute)
			w.run(w.signFile(destroy(105).Intent, 0))
		},
	} {
		for _, nextWaits := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				inBinWorld(t, func(t *testing.T, w *world) {
					w.allowAtOnce()
					old := w.recycle()
					end(w)
					w.reuseVMID()

					spec := deleteVolume(spareDisk)
					if nextWaits {
						spec = destroy(105)
					}
					next, before := w.make(agent, spec), w.guest().Events

					_, err := w.desk.KeepGuestOf(t.Context(), desk, old.Nonce, guest105, "from an old tab")
					if no, ok := errors.AsType[*request.RefusedError](err); !ok || no.Reason != refusal.NotFound {
						t.Errorf("got %v, want to hear that the guest is gone", err)
					}
					if state := w.history(next.Nonce).State; state != request.StateOpen || w.guest().Events != before {
						t.Errorf("the next guest's request is %s, and its stream has %d new events", state, w.guest().Events-before)
					}
				})
			})
		}
	}
}

func TestKeepOfAnOrdersGuestCountsInDoubt(t *testing.T) {
	for name, orderOfRow := range map[string]func(*world, op.Nonce) op.Nonce{
		"it waits":             func(_ *world, n op.Nonce) op.Nonce { return n },
		"the order is unknown": func(*world, op.Nonce) op.Nonce { return "00112233445566778899aabbccddeeff" },
		"a newer order":        func(w *world, n op.Nonce) op.Nonce { w.recycleAgain(); return n },
		"renamed, and removed again": func(w *world, n op.Nonce) op.Nonce {
			w.keepGuest()
			w.host.Change(105, func(g *op.Observed) { g.Name = "renamed" })
			clocktest.Pass(time.Minute)
			w.recycle()
			return n
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				n := orderOfRow(w, w.recycle().Nonce)
				if _, err := w.desk.KeepGuestOf(t.Context(), desk, n, guest105, "we need it"); err != nil {
					t.Fatal(err)
				}
				w.wantState(bin.StateKept, "we need it")
			})
		})
	}
}
