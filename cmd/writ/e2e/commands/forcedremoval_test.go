//go:build slow || long

package commands_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// forceRemoval lets the tool remove a running container. The stop runs under a standing order, and hangs until it is released.
func forceRemoval(w *servicetest.World) (orders map[op.Class]op.Nonce, release func()) {
	_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.LXC, VMID: 200, Name: "dns", Disks: []string{"local-lvm:1"}, MACs: []string{""}})
	sitetest.NoError(w.T, err)
	w.Sim.PowerGuest(200, true)
	w.Allow(signedop.On{VMIDs: []string{"200"}}, signedop.Only{}, 5, op.GuestStop)
	held, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskHold, TaskType: "vzstop"})
	sitetest.NoError(w.T, err)
	clocktest.Pass(time.Minute)

	w.Call(w.Gateway, "GET", "/nodes/pve1/lxc/200/config")
	r, err := http.NewRequestWithContext(w.T.Context(), http.MethodDelete, w.Gateway+"/api2/json/nodes/pve1/lxc/200?force=1", http.NoBody)
	sitetest.NoError(w.T, err)
	r.Header.Set("Authorization", "PVEAPIToken=terraform@pve!tf=secret")
	w.Send(r) // Call would wait for the stop
	clocktest.Pass(5 * time.Second)

	found, err := w.Service.Desk.Declinable(w.T.Context(), request.Caller{ReadsAll: true, Voids: true}, "dns")
	if err != nil || len(found) != 2 {
		w.T.Fatalf("got %+v, %v; want the stop and the removal", found, err)
	}

	orders = map[op.Class]op.Nonce{found[0].Class: found[0].Nonce, found[1].Class: found[1].Nonce}
	return orders, func() {
		held.Release()
		clocktest.Pass(time.Minute)
	}
}

func TestNoDuringTheStopOfAForcedRemovalEndsTheRemoval(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		orders, release := forceRemoval(w)

		run(w, "decline "+string(orders[op.GuestStop]), 3, "needs this shutdown is declined")
		release()

		run(w, "status "+string(orders[op.GuestDestroy]), 5, "declined by")
		w.WantSound()
	})
}

func TestNoAfterTheStopOfAForcedRemovalEndsOnlyThatRemoval(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		orders, release := forceRemoval(w)
		release()

		run(w, "decline "+string(orders[op.GuestStop]), 3, "needs this shutdown is declined")
		clocktest.Pass(time.Hour)
		run(w, "status "+string(orders[op.GuestDestroy]), 5, "kept")

		w.Call(w.Gateway, "DELETE", "/nodes/pve1/lxc/200?force=1")
		w.Until("the next request", func() bool { return len(w.Requests()) > 0 })
		voidAs(w, "carol", orders[op.GuestStop])
		if len(w.Requests()) == 0 {
			t.Error("the no to the old stop has ended a later removal")
		}
		w.WantSound()
	})
}

func TestNoToAStopSparesTheForcedRemovalOfAnotherGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		orders, release := forceRemoval(w)

		_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.LXC, VMID: 201, Name: "ntp", Disks: []string{"local-lvm:1"}, MACs: []string{""}})
		sitetest.NoError(t, err)
		w.Sim.PowerGuest(201, true)
		w.Call(w.Gateway, "GET", "/nodes/pve1/lxc/201/config")
		upid := w.Call(w.Gateway, "POST", "/nodes/pve1/lxc/201/status/stop").Text()
		stop := w.Requests()[0]
		w.Approved(stop, upid)

		voidAs(w, "carol", stop.Nonce)
		wantOutcome(w, orders[op.GuestDestroy], "")
		release()
	})
}
