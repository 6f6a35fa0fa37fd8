//go:build slow || long

package gateway

import (
	"cmp"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

var bob = request.Caller{Name: "bob", Voids: true, ReadsAll: true}

// lastCall returns the nonce of the gateway's newest order.
func lastCall(w *servicetest.World) op.Nonce {
	var last client.Ordered
	for e, err := range w.Service.Store.ReadAll(w.T.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err == nil && e.Type == client.TypeOrdered && op.Unmarshal(e.Data, &last) != nil {
			w.T.Fatalf("can't decode %s", e.Data)
		}
	}
	return last.Nonce
}

// slowDown lets each listing of a storage take two seconds.
func slowDown(w *servicetest.World, storage string) {
	injectFault(w, cluster.Fault{
		Kind: cluster.FaultHold, Point: cluster.PointReply, Path: "/nodes/*/storage/" + storage + "/content", Delay: 2 * time.Second, Times: -1,
	})
}

// sendWithoutWaiting restarts the service, so that it answers a call after a second, and returns that call's task.
func sendWithoutWaiting(w *servicetest.World, method, path string) string {
	w.Stop()
	w.Patience = time.Second
	w.Start()
	r, err := http.NewRequestWithContext(w.T.Context(), method, w.Gateway+"/api2/json"+path, nil)
	if err != nil {
		w.T.Fatal(err)
	}
	r.Header.Set("Authorization", "PVEAPIToken="+toolToken+"=secret")
	return w.Send(r).Text()
}

func TestNoWhileTheRequestIsWrittenLeavesTheGuestAlone(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		slowDown(w, "local") // only the plan lists backups
		upid := sendWithoutWaiting(w, "DELETE", "/nodes/pve1/qemu/911")
		if r, err := w.Service.Desk.Withdraw(t.Context(), bob, lastCall(w), ""); err != nil || r.Document != nil {
			t.Fatalf("got %+v, %v", r, err)
		}
		wantOpsAndTask(w, upid, 0, "refused by bob")
		w.WantSound()
	})
}

func TestNoWorksUntilTheOpIsAnnounced(t *testing.T) {
	moments := map[string]func(w *servicetest.World){
		"first try": func(w *servicetest.World) { slowDown(w, "nas") },
		"claimed":   func(w *servicetest.World) { slowDown(w, "nas") },
		"delayed":   func(w *servicetest.World) { setOffline(w, true) },
		"requested": func(w *servicetest.World) { setSecondNode(w, false) },
	}
	ways := map[string]func(w *servicetest.World, upid string) error{
		"decline": func(w *servicetest.World, _ string) error {
			approver := request.Caller{Name: "bob", Approves: true, ReadsAll: true}
			_, err := w.Service.Desk.Withdraw(w.T.Context(), approver, lastCall(w), "")
			return err
		},
		"keep": func(w *servicetest.World, _ string) error {
			_, err := w.Service.Desk.Keep(w.T.Context(), bob, op.Guest{Type: op.QEMU, VMID: 400}, "")
			return err
		},
		"stop": func(w *servicetest.World, upid string) error {
			return op.Because(pageWith(w, "admin", "Administrator", "/").call("DELETE", "/nodes/pve1/tasks/"+upid, "").Message).Err()
		},
	}
	for moment, hold := range moments {
		for way, sayNo := range ways {
			t.Run(moment+"/"+way, func(t *testing.T) {
				bubbletest.Run(t, func(t *testing.T) {
					w := newDelayWorld(t)
					hold(w)
					upid := sendWithoutWaiting(w, "POST", rollback400)
					for i := 0; moment == "claimed" && countEvents(w, op.TypeStarted) == 0 && i < 20; i++ {
						clocktest.Pass(time.Second)
					}
					want := map[string]request.Phase{"claimed": request.PhaseRunning, "requested": request.PhaseWaiting}[moment]
					if s := statusAfter(w, 0, lastCall(w)); s.Phase != cmp.Or(want, request.PhasePreparing) {
						t.Fatalf("before the no: %+v", s)
					}
					if err := sayNo(w, upid); err != nil {
						t.Fatal(err)
					}
					setOffline(w, false)
					setSecondNode(w, true)
					wantOpsAndTask(w, upid, 0, "refused by")
					if a := w.Call(w.Gateway, "POST", rollback400); !strings.Contains(a.Status, "refused by") {
						t.Errorf("a repeat gets %+v", a)
					}
					w.WantSound()
				})
			})
		}
	}
}

func TestOnlyApproversDeclineACall(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newDelayWorld(t)
		setOffline(w, true)
		sendRollback(w)
		for _, stranger := range []request.Caller{{Name: "bob", ReadsAll: true}, {Name: "eve", ReadsAll: true, Approves: true}} {
			if _, err := w.Service.Desk.Withdraw(t.Context(), stranger, lastCall(w), ""); err == nil {
				t.Fatalf("%+v has declined the call", stranger)
			}
		}
	})
}

func TestDelayedCallLivesOnRepeatsAndClicks(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newDelayWorld(t)
		setOffline(w, true)
		alice := pageOf(w, "alice")
		alice.call("DELETE", "/nodes/pve1/qemu/400/snapshot/old", "")
		upid := sendRollback(w)
		for range 5 {
			clocktest.Pass(100 * time.Second)
			sendRollback(w)
		}
		if alice.row(upid) == nil || countEvents(w, client.TypeRefused) > 0 {
			t.Error("a call has ended, or people can't see it")
		}
		setOffline(w, false)
		wantOpsAndTask(w, upid, 1, "OK")
	})
}

// A keep says whether its guest is safe, even if it only repeats an earlier keep.
func TestRepeatedKeepIsTooLateForAnAnnouncedDestroy(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		approveDestroy := func(after time.Duration) op.Nonce {
			spec := sitetest.Destroy105()
			spec.Intent.Target.Guest.VMID, spec.In = 911, after
			r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, spec)
			sitetest.NoError(t, err)
			w.Sign(r)
			clocktest.Pass(time.Second)
			return r.Nonce
		}
		approveDestroy(time.Hour)
		w.Keep(911)
		release, _ := w.Sim.HoldConfigLock("pve1", pvesim.QEMU, 911)
		n := approveDestroy(0)
		time.AfterFunc(time.Second, release)
		_, err := w.Service.Desk.Keep(t.Context(), bob, op.Guest{Type: op.QEMU, VMID: 911}, "")
		if s := statusAfter(w, time.Minute, n); s.Outcome != request.OutcomeSucceeded || !errors.As(err, new(*request.RefusedError)) {
			t.Errorf("the destroy is %s, and the keep got %v", s.Word(), err)
		}
	})
}
