//go:build slow || long

package gateway

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

const config105 = "/nodes/pve1/qemu/105/config"

// mustCall sends a call that has to succeed.
func mustCall(w *servicetest.World, at, method, path string, form ...string) {
	w.T.Helper()
	if a := w.Call(at, method, path, form...); a.Status != "200 OK" {
		w.T.Fatalf("%s %s: %s", method, path, a.Status)
	}
}

func addPool(w *servicetest.World, name string) {
	w.T.Helper()
	mustCall(w, w.Host, "POST", "/pools", "poolid="+name)
}

func TestChangeAtTheHostStrandsAGuestWithinTwoMinutes(t *testing.T) {
	for name, call := range map[string][2]string{
		"name":       {config105, "name=other"},
		"memory":     {config105, "memory=7168"},
		"processors": {config105, "cores=3"},
		"tags":       {config105, "tags=wanted"},
		"disk size":  {"/nodes/pve1/qemu/105/resize", "disk=scsi0&size=%2B1G"},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewRecyclingWorld(t)
				w.Remove(105)
				mustCall(w, w.Host, "PUT", call[0], call[1])

				clocktest.Pass(2 * time.Minute)
				if g := sitetest.LoadWait(t, w.Service.Store, 105); g.Cause != bin.StrandedChanged {
					t.Errorf("the guest is %s", g.State)
				}
			})
		})
	}
}

func TestChangesAtTheGatewayAreCheckedAtOnce(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		addPool(w, "lab")
		w.Remove(105)
		clocktest.Pass(3 * time.Second)

		mustCall(w, w.Gateway, "PUT", "/pools", "poolid=lab&vms=911,105")
		clocktest.Pass(3 * time.Second)
		if g := sitetest.LoadWait(t, w.Service.Store, 105); g.Facts().Pool != "lab" || g.State != bin.StateWaiting {
			t.Errorf("the guest is %s in pool %q", g.State, g.Facts().Pool)
		}

		pageOf(w, "alice").do("PUT", config105, "ostype=l26") // which the cluster's list doesn't show
		clocktest.Pass(3 * time.Second)
		if g := sitetest.LoadWait(t, w.Service.Store, 105); g.Cause != bin.StrandedChanged {
			t.Errorf("the guest is %s", g.State)
		}
	})
}

func TestBackupsAndOutagesOfANodeCauseNoChecks(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t, "pve1", "pve2")
		w.Behind.Store(int64(time.Minute))
		_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 120, Node: "pve2", Name: "far", Disks: []string{"local-lvm:1"}, MACs: []string{""}})
		sitetest.NoError(t, err)
		w.Behind.Store(0)
		w.Start()
		w.Call(w.Gateway, "GET", "/nodes/pve2/qemu/120/config")
		w.Ended(w.Call(w.Gateway, "DELETE", "/nodes/pve2/qemu/120").Text())
		before := sitetest.LoadWait(t, w.Service.Store, 120)
		w.Calls.Take()

		mustCall(w, w.Host, "POST", "/nodes/pve2/vzdump", "vmid=120&storage=local")
		clocktest.Pass(time.Minute)
		sitetest.NoError(t, w.Sim.Node("pve2", pvesim.NodeControl{Up: new(false)}))
		clocktest.Pass(7 * time.Minute) // its rows are unknown after five
		sitetest.NoError(t, w.Sim.Node("pve2", pvesim.NodeControl{Up: new(true)}))
		clocktest.Pass(2 * time.Minute)

		g := sitetest.LoadWait(t, w.Service.Store, 120)
		if reads := takeCalls(w, "/qemu/120/status/current"); g.State != bin.StateWaiting || g.Events != before.Events || reads > 0 {
			t.Errorf("the guest is %s, after %d more events and %d reads", g.State, g.Events-before.Events, reads)
		}
	})
}

// newTeamWorld returns a world in which each team approves for its pool. Guest 911 is in the pool of sales, and a tool's call waits for
// that team. The operators don't approve destroys here, but their standing order covers the other pool.
func newTeamWorld(t *testing.T) (w *servicetest.World, upid string) {
	t.Helper()
	w = servicetest.NewSite(t)
	team := func(role, pool string) string {
		return role + ": {holders: [bob], quorum: 1, max_lifetime: 1h, allow: [{classes: [guest-destroy], on: {pools: [" + pool + "]}}]}, "
	}
	editPolicy(w, strings.NewReplacer("roles: {", "roles: {"+team("a-sales", "shop")+team("b-support", "desk"),
		"on: {vmids: [100-9999]}", "on: {pools: [desk]}").Replace)
	addPool(w, "shop")
	addPool(w, "desk")
	mustCall(w, w.Host, "PUT", "/pools", "poolid=shop&vms=911")
	w.Start()
	w.Allow(signedop.On{Pools: []string{"desk"}}, signedop.Only{}, 5, op.GuestDestroy)
	clocktest.Pass(time.Second)

	w.Call(w.Gateway, "GET", config911)
	upid = w.Call(w.Gateway, "DELETE", destroy911).Text()
	if again := w.Call(w.Gateway, "DELETE", destroy911).Text(); again != upid { // the gateway now remembers that the request fits
		t.Fatalf("without a change: got %s, want %s", again, upid)
	}
	mustCall(w, w.Host, "PUT", "/pools", "poolid=desk&vms=911&allow-move=1")
	return w, upid
}

// wantSupportAsked repeats the tool's call, which must wait for the other team.
func wantSupportAsked(w *servicetest.World) {
	w.T.Helper()
	upid := w.Call(w.Gateway, "DELETE", destroy911).Text()
	open := w.Requests()
	if len(open) != 1 || open[0].Status.Role != "b-support" {
		w.T.Fatalf("got %d open requests, and the task says %q", len(open), w.Task(upid))
	}
	if exit := w.Approved(open[0], upid); exit != "OK" {
		w.T.Errorf("the task says %q", exit)
	}
}

func TestRepeatedCallAsksTheRoleThatCoversItsTargetNow(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, first := newTeamWorld(t)
		wantSupportAsked(w)
		if exit := w.Task(first); !strings.Contains(exit, "another role must be asked") {
			t.Errorf("the first task says %q", exit)
		}
	})
}

func TestRefusalByTheGateDoesNotAnswerTheNextCall(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, first := newTeamWorld(t)
		injectFault(w, cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: "/pools", Status: http.StatusBadGateway})
		w.Sign(w.Requests()[0]) // it counts, because the host doesn't answer its check
		if exit := w.Task(first); !strings.Contains(exit, "the gate refuses it") {
			t.Fatalf("the first task says %q", exit)
		}
		wantSupportAsked(w)
	})
}

func TestReplacementSaysThatItDropsTheApprovals(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		runNo(w, "request", "911", "--reason", "OPS-7")
		first := w.Requests()[0]
		w.Sign(first)

		if code, said := runNo(w, "request", "911", "--reason", "OPS-7"); code != console.ExitPrecondition || !strings.Contains(said, string(first.Nonce[:8])) {
			t.Errorf("the same again: got exit code %d and\n%s", code, said)
		}
		if _, said := runNo(w, "request", "911", "--reason", "OPS-7", "--valid-for", "17m"); !strings.Contains(said, "approvals that it had are dropped") {
			t.Errorf("with another validity:\n%s", said)
		}
	})
}

func TestErrorsWithoutAGuestPointToTheRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		const subnet = "/cluster/sdn/vnets/lab/subnets/lab-10.9.0.0-24"
		hints := func(method, path string, status int) bool {
			injectFault(w, cluster.Fault{
				Kind: cluster.FaultAnswer, Method: method, Path: path, Status: status, Reason: "no", Body: `{"data":null,"message":"no\n"}`,
			})
			return strings.Contains(w.Call(w.Gateway, method, path).Status, "no; guests that you have removed still wait in the recycle bin")
		}
		if hints("DELETE", subnet, http.StatusInternalServerError) {
			t.Error("a caller without hidden guests gets the hint")
		}

		w.Remove(105)
		for _, c := range []struct {
			method, path string
			status       int
			want         bool
		}{
			{"DELETE", subnet, http.StatusInternalServerError, true},
			{"PUT", "/cluster/ha/rules/apart", http.StatusBadRequest, true},
			{"DELETE", subnet, http.StatusForbidden, false},
			{"DELETE", "/cluster/sdn/zones/lab", http.StatusInternalServerError, false},
		} {
			if got := hints(c.method, c.path, c.status); got != c.want {
				t.Errorf("%+v: got %t", c, got)
			}
		}
	})
}

func TestErrorOfAPoolSaysWhatTakingItsWaitingGuestsOutDoes(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		addPool(w, "lab")
		mustCall(w, w.Host, "PUT", "/pools", "poolid=lab&vms=105")
		w.Remove(105)

		for who, got := range map[string]string{
			"the tool": w.Call(w.Gateway, "DELETE", "/pools?poolid=lab").Status,
			"a person": pageOf(w, "alice").call("DELETE", "/pools?poolid=lab", "").Message,
		} {
			if !strings.Contains(got, "If you take waiting guests out of the pool, writ won't destroy") || strings.Contains(got, "writ keep") {
				t.Errorf("%s gets %q", who, got)
			}
		}
	})
}
