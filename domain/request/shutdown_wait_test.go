package request_test

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// removeRunning requests the removal of the running guest 105, with its shutdown.
func (w *world) removeRunning() request.Request {
	w.t.Helper()
	w.policy.Roles["operator"].Allow[0].Classes = []op.Class{op.GuestShutdown, op.GuestDestroy}
	w.enforce(w.service)
	w.runs(105, 4711)
	return w.make(agent, destroyRunning())
}

func TestRemovalEndsIfItsGuestIsDestroyedBeforeTheShutdown(t *testing.T) {
	for name, restarts := range map[string]bool{"while writ is running": false, "while writ is down": true} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				r := w.removeRunning()
				w.passMinutes(2)

				w.host.Do(func(h *hosttest.Host) { delete(h.Guests, 105) })
				if restarts {
					w.restart()
				}
				w.passMinutes(3)

				w.wantState(bin.StateGone, "")
				if got := w.op(r.Nonce).State; got != op.StateVoided {
					t.Errorf("the removal is %s, want it voided", got)
				}

				w.host.Make(105)
				w.runs(105, 4711)
				w.approveAs("alice", w.withShutdown(r)[1])
				w.passMinutes(1)
				if got := w.host.LaunchCount(); got != 0 {
					t.Errorf("the next guest with the VMID got %d calls", got)
				}
			})
		})
	}
}

func TestRemovalThatAwaitsItsShutdownDoesNotPollTheGuest(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.removeRunning()
		w.passMinutes(2)

		w.host.Do(func(h *hosttest.Host) { h.Reads = 0 })
		w.passMinutes(10)

		w.host.Do(func(h *hosttest.Host) {
			if h.Reads > 0 {
				t.Errorf("got %d reads of an unchanged guest", h.Reads)
			}
		})
	})
}

func TestUnreadableGuestDoesNotHideThatItsShutdownNeedsApproval(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.removeRunning()

		w.host.SetUnreachable(errors.New("no route to host"))
		clocktest.Pass(time.Minute)
		if err := w.desk.Reconcile(t.Context()); err == nil {
			t.Fatal("no read has failed")
		}

		if got := w.status(r.Nonce).WaitsFor; got != request.NeedApproval {
			t.Errorf("the removal waits for %q, want an approval", got)
		}
	})
}

func TestGuestIsReadAgainIfItsShutdownEndsDuringARead(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.removeRunning()
		held := w.host.HoldLaunches()
		launch := sync.OnceFunc(func() { close(held) })
		defer launch()
		if err := w.approveTogether(t.Context(), w.withShutdown(r)...); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()

		w.host.Do(func(h *hosttest.Host) {
			h.AfterNextRead = func() {
				launch()
				clocktest.Pass(2 * time.Second)
				if got := w.op(r.After).State; got != op.StateSucceeded {
					t.Errorf("the shutdown is %s at the end of the read", got)
				}
			}
		})
		w.reconcileFor(10 * time.Second)

		w.wantState(bin.StateWaiting, "")
	})
}
