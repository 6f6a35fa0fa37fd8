//go:build slow || long

package gateway

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

const (
	container300 = "/nodes/pve1/lxc/300"
	forced300    = container300 + "?force=1"
)

// runContainer adds the running container 300, which the tool has read.
func runContainer(w *servicetest.World) {
	w.T.Helper()
	aMinuteAgo(w, func() {
		mustAddGuest(w, pvesim.Guest{Kind: pvesim.LXC, VMID: 300, Name: "ci", Running: true, Disks: []string{"local-lvm:1"}, MACs: []string{""}})
	})
	w.Call(w.Gateway, "GET", container300+"/config")
}

func wantRecycledWithoutForce(w *servicetest.World, upid string) request.Request {
	w.T.Helper()
	exit, r := w.Ended(upid), newestRequest(w, 300)
	if exit != "OK" || isRunning(w, 300) || configValue(w, 300, "protection") != "1" || documentOf(w, r).Params.Force != nil {
		w.T.Errorf("the task ended with %s; running: %t; the request: %s", exit, isRunning(w, 300), r.Document)
	}
	w.WantSound()
	return r
}

func TestForceStopsContainerWherePolicyLetsStopsPass(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewUndoWorld(t)
		letStopsPass(w, "300")
		w.AllowRemovals(toolToken, "14d")
		runContainer(w)
		r := wantRecycledWithoutForce(w, w.Call(w.Gateway, "DELETE", forced300).Text())
		if r.StandingOrder == "" || !hasChange(w, "/status/stop") {
			t.Errorf("got %s and the changes %q, want the standing order and the stop", r.Document, passedChanges(w))
		}
	})
}

func TestForceStopsContainerUnderStandingOrder(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Allow(signedop.On{VMIDs: []string{"300"}}, signedop.Only{}, 1, op.GuestStop)
		runContainer(w)
		wantRecycledWithoutForce(w, w.Call(w.Gateway, "DELETE", forced300).Text())
	})
}

func TestForceWaitsForApprovalOfStop(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		for _, approved := range []bool{true, false} {
			w := servicetest.NewRecyclingWorld(t)
			runContainer(w)
			upid := w.Call(w.Gateway, "DELETE", forced300).Text()
			restartService(w)
			again, open := w.Call(w.Gateway, "DELETE", forced300), w.Requests()
			if again.Text() != upid || len(open) != 2 || !isRunning(w, 300) {
				t.Fatalf("got %+v and %d requests, want the same task, and a container that runs", again, len(open))
			}
			stop := open[slices.IndexFunc(open, func(r request.Request) bool { return r.Plan.Class == op.GuestStop })]
			if approved {
				w.Sign(stop)
				wantRecycledWithoutForce(w, upid)
				continue
			}
			if _, err := w.Service.Desk.Withdraw(t.Context(), request.Caller{Name: "bob", Voids: true}, stop.Nonce, "in use"); err != nil {
				t.Fatal(err)
			}
			if exit := w.Ended(upid); !strings.Contains(exit, "in use") || !isRunning(w, 300) {
				t.Errorf("after the stop was declined: %s", exit)
			}
		}
	})
}

func TestRefusedForceLeavesContainerRunning(t *testing.T) {
	for want, prepare := range map[string]func(*servicetest.World){
		"is protected":  func(w *servicetest.World) { w.Sim.EditGuest(300, map[string]string{"protection": "1"}) },
		"is replicated": func(w *servicetest.World) { w.Sim.AddReplication(300, "pve2") },
		"may still be running": func(w *servicetest.World) {
			injectFault(w, cluster.Fault{Kind: cluster.TaskFail, VMID: 300, Text: "busy"})
		},
		"VM.PowerMgmt": func(w *servicetest.World) {
			w.Sim.AddRole("Remover", "VM.Allocate", "VM.Audit")
			w.Sim.Grant("/vms/300", "terraform@pve", "Remover", true)
		},
	} {
		t.Run(want, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newCallSite(t, "pve1", "pve2")
				w.Start()
				letStopsPass(w, "300")
				runContainer(w)
				prepare(w)
				if a := w.Call(w.Gateway, "DELETE", forced300); !strings.Contains(a.Status, want) || !isRunning(w, 300) || len(w.Requests()) > 0 {
					t.Errorf("got %+v; running: %t", a, isRunning(w, 300))
				}
			})
		})
	}
}

func TestRequestSaysThatContainerLacksNetworkCard(t *testing.T) {
	for name, c := range map[string]struct{ own, undo bool }{"own": {own: true}, "read": {}, "with undo": {undo: true}} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				var w *servicetest.World
				if c.undo {
					w = servicetest.NewUndoWorld(t)
					w.AllowRemovals(toolToken, "14d")
				} else {
					w = servicetest.NewWorld(t)
					w.Allow(signedop.On{VMIDs: []string{"300-301"}}, signedop.Only{Own: c.own}, 5, op.GuestDestroy)
				}
				at := map[bool]string{true: w.Gateway, false: w.Host}[c.own]
				remove := func(vmid, card string) string {
					const form = "hostname=ci&ostemplate=local:vztmpl/a.tar.gz&rootfs=local-lvm:1&vmid="
					awaitTask(w, at, w.Call(at, "POST", "/nodes/pve1/lxc", form+vmid+card).Text())
					w.Call(w.Gateway, "GET", "/nodes/pve1/lxc/"+vmid+"/config")
					return w.Call(w.Gateway, "DELETE", "/nodes/pve1/lxc/"+vmid).Text()
				}
				if exit := w.Ended(remove("301", "&net0=name%3Deth0,link_down%3D1")); exit != "OK" {
					t.Errorf("with the advised card: %s", exit)
				}
				remove("300", "")
				if r := newestRequest(w, 300); !strings.Contains(string(r.Document), "a disconnected card (link_down=1)") {
					t.Errorf("got %s", r.Document)
				}
			})
		})
	}
}

func TestStandingOrderCoversContainerWithOnlyAUID(t *testing.T) {
	const container = "/nodes/pve1/lxc/300"
	create := func(w *servicetest.World, at string) {
		awaitTask(w, at, w.Call(at, "POST", "/nodes/pve1/lxc", "hostname=ci&ostemplate=local:vztmpl/a.tar.gz&rootfs=local-lvm:1&vmid=300").Text())
		w.Call(at, "GET", container+"/config")
	}

	for name, c := range map[string]struct{ own, undo, replaced bool }{
		"own": {own: true}, "read": {}, "with undo": {undo: true},
		"own, but replaced": {own: true, replaced: true}, "read, but replaced": {replaced: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				var w *servicetest.World
				if c.undo {
					w = servicetest.NewUndoWorld(t)
					w.AllowRemovals(toolToken, "14d")
				} else {
					w = servicetest.NewWorld(t)
					w.Allow(signedop.On{VMIDs: []string{"300"}}, signedop.Only{Own: c.own}, 5, op.GuestDestroy)
				}
				upgradeHost(w)

				create(w, map[bool]string{true: w.Gateway, false: w.Host}[c.own])
				w.Call(w.Gateway, "GET", container+"/config")
				if c.replaced {
					w.Sim.DestroyGuest(300)
					create(w, w.Host)
				}

				a := w.Call(w.Gateway, "DELETE", container)
				if c.replaced {
					if _, there := w.Sim.Guest(300); !there || !strings.HasPrefix(a.Status, "400") {
						t.Errorf("got %+v, want a refusal for the next container", a)
					}
				} else if exit := w.Ended(a.Text()); exit != "OK" {
					t.Errorf("got %s", exit)
				}
				w.WantSound()
			})
		})
	}
}
