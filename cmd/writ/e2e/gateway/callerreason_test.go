//go:build slow || long

package gateway

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// callWithReason sends a tool's call with Writ-Reason, and returns the answer and its Writ-Order.
func callWithReason(w *servicetest.World, method, path, reason string) (a sitetest.Answer, order string) {
	w.T.Helper()
	r, err := http.NewRequestWithContext(w.T.Context(), method, w.Gateway+"/api2/json"+path, nil)
	sitetest.NoError(w.T, err)
	r.Header.Set("Authorization", "PVEAPIToken="+toolToken+"=secret")
	r.Header.Set("Writ-Reason", reason)

	resp, err := writtest.Client.Do(r)
	sitetest.NoError(w.T, err)
	defer resp.Body.Close()

	sitetest.NoError(w.T, json.NewDecoder(resp.Body).Decode(&a))
	a.Status = resp.Status
	return a, resp.Header.Get("Writ-Order")
}

func reasonOfOrder(w *servicetest.World, order string) string {
	w.T.Helper()
	var status requests.Order
	getFromService(w, "/v1/orders/"+order, &status)
	return status.Reason
}

func TestCallerReasonReachesTheRecord(t *testing.T) {
	const invoice = `. The caller says: “INV-17 is 'unpaid' <b>”`
	for name, c := range map[string]struct {
		world func(t *testing.T) *servicetest.World
		own   string // what must precede the caller's reason
	}{
		"standing order": {own: "as a standing order allows", world: func(t *testing.T) *servicetest.World {
			w := servicetest.NewWorld(t)
			w.Allow(signedop.On{VMIDs: []string{"105"}}, signedop.Only{}, 5, op.GuestDestroy)
			return w
		}},
		"standing order with undo": {own: "asked Proxmox VE", world: func(t *testing.T) *servicetest.World {
			w := servicetest.NewUndoWorld(t)
			w.AllowRemovals(toolToken, "1s")
			return w
		}},
		"standing order with undo that doesn't cover it": {own: "No standing order", world: func(t *testing.T) *servicetest.World {
			w := servicetest.NewUndoWorld(t)
			w.AllowRemovals(toolToken, "1s")
			_, err := w.Service.StandingDesk.Freeze(t.Context(), "bob", "INC-9")
			sitetest.NoError(t, err)
			return w
		}},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := c.world(t)
				w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/105/config")
				a, order := callWithReason(w, "DELETE", "/nodes/pve1/qemu/105", `INV-17 is “unpaid" <b>`)
				w.Ended(a.Text())
				clocktest.Pass(5 * time.Minute)

				own, isLast := strings.CutSuffix(reasonOfOrder(w, order), invoice)
				if !isLast || !strings.Contains(own, c.own) || strings.Contains(own, "INV-17") {
					t.Errorf("got the reason %s", reasonOfOrder(w, order))
				}
				if page := auditReport(w, 105); !strings.Contains(page, "INV-17") || strings.Contains(page, "; <b>”") {
					t.Error("the report lacks the invoice, or has its markup")
				}
				w.WantSound()
			})
		})
	}
}

func TestFirstCallerReasonSurvivesRepeatsAndRestart(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const path = "/nodes/pve1/qemu/400/snapshot/old"
		w := newDelayWorld(t)
		setOffline(w, true)
		first, order := callWithReason(w, "DELETE", path, "INV-17")
		if got := reasonOfOrder(w, order); got != "The caller says: “INV-17”" {
			t.Errorf("while it is delayed: got %q", got)
		}

		w.Stop()
		w.Start()
		for _, reason := range []string{"INV-18", strings.Repeat("x", 201)} {
			if again, same := callWithReason(w, "DELETE", path, reason); again.Text() != first.Text() || same != order {
				t.Errorf("got %+v for order %q, want the first task and order", again, same)
			}
		}

		setOffline(w, false)
		wantOpsAndTask(w, first.Text(), 1, "OK")
		if got := reasonOfOrder(w, order); !strings.HasSuffix(got, "“INV-17”") {
			t.Errorf("got %q", got)
		}
		w.WantSound()
	})
}

func TestEachAnswerToHostCallNamesItsOrder(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const path = "/nodes/pve1/qemu/911/config?protection=0"
		w := newCallSite(t)
		w.Sim.EditGuest(911, map[string]string{"protection": "1"})
		w.Start()

		_, order := callWithReason(w, "PUT", path, "INV-17")
		if a, same := callWithReason(w, "PUT", path, "INV-18"); !strings.Contains(a.Status, "waits for approval") || same != order {
			t.Fatalf("got %+v for order %q, want that %q waits", a, same, order)
		}

		w.Sign(w.Requests()[0])
		if a, same := callWithReason(w, "PUT", path, "INV-19"); !strings.HasPrefix(a.Status, "200") || same != order {
			t.Errorf("got %+v for order %q, want that %q has run", a, same, order)
		}
		if got := reasonOfOrder(w, order); !strings.HasSuffix(got, "“INV-17”") {
			t.Errorf("got the reason %q", got)
		}
	})
}

func TestStopOfForcedRemovalHasItsCallerReason(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		runContainer(w)
		callWithReason(w, "DELETE", forced300, "INV-17")
		clocktest.Pass(time.Minute)

		open := w.Requests()
		if len(open) != 2 {
			t.Fatalf("got %d requests, want a stop and a removal", len(open))
		}
		for _, r := range open {
			if got := reasonOfOrder(w, string(r.Nonce)); !strings.HasSuffix(got, "“INV-17”") {
				t.Errorf("%s: got the reason %q", r.Plan.Class, got)
			}
		}
	})
}

func TestOnlyNewOrdersRefuseBadCallerReason(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		letStopsPass(w, "911")
		aMinuteAgo(w, func() {
			w.Sim.PowerGuest(911, true)
			w.Sim.PowerGuest(100, true)
		})

		for _, bad := range []string{strings.Repeat("x", 201), "caf\xe9", "a\u009bb"} {
			for _, c := range [][2]string{{"DELETE", "/nodes/pve1/qemu/105"}, {"POST", "/nodes/pve1/stopall?vms=100,911"}} {
				if a, order := callWithReason(w, c[0], c[1], bad); !strings.HasPrefix(a.Status, "400 Writ-Reason: ") || order != "" {
					t.Errorf("%s with %q: got %+v", c, bad, a)
				}
			}
		}
		if a, _ := callWithReason(w, "DELETE", "/nodes/pve1/qemu/105", "caf\xe9"); !strings.Contains(a.Status, "encode") {
			t.Errorf("with Latin-1: got %+v, want the fix", a)
		}

		clocktest.Pass(time.Minute)
		if countEvents(w, client.TypeOrdered) > 0 || !isRunning(w, 911) {
			t.Fatal("a refused call has had an effect")
		}

		for _, c := range [][2]string{
			{"GET", "/nodes/pve1/qemu/105/config"},
			{"POST", "/nodes/pve1/qemu/105/snapshot?snapname=before"},
			{"POST", "/nodes/pve1/qemu/911/status/stop"}, // it passes
			{"POST", "/nodes/pve1/qemu/105/status/stop"}, // it is off
		} {
			if a, order := callWithReason(w, c[0], c[1], "caf\xe9"); !strings.HasPrefix(a.Status, "200") || order != "" {
				t.Errorf("%s: got %+v, and the order %q", c, a, order)
			}
			clocktest.Pass(time.Minute)
		}
	})
}

func TestStopOfKeptGuestNamesTheKeep(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewUndoWorld(t)
		letStopsPass(w, "105")
		w.AllowRemovals(toolToken, "14d")
		w.Remove(105)
		standingOrder := newestRequest(w, 105).StandingOrder
		w.Keep(105)
		w.Sim.PowerGuest(105, true)
		clocktest.Pass(time.Minute)

		a, order := callWithReason(w, "POST", "/nodes/pve1/qemu/105/status/reboot", "CAREFUL: all is well")
		log, reason := taskLog(w, a.Text()), reasonOfOrder(w, order)
		for _, want := range []string{"was kept by bob", "production", "writ standing renew " + string(standingOrder[:8]) + " --kept 105"} {
			if !strings.Contains(log, want) || !strings.Contains(reason, want) {
				t.Errorf("want %q in the log %s, and in the reason %s", want, log, reason)
			}
		}
		if strings.Contains(log, "all is well") {
			t.Errorf("the log has the caller's words as a warning: %s", log)
		}
	})
}
