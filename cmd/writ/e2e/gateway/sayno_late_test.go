//go:build slow || long

package gateway

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// approver holds the role, but lacks the scope void.
var approver = request.Caller{Name: "bob", Approves: true, ReadsAll: true}

func allow911(w *servicetest.World, class op.Class) {
	w.Allow(signedop.On{VMIDs: []string{"911"}}, signedop.Only{}, 10, class)
}

// holdTask lets the next task hang.
func holdTask(w *servicetest.World) (release func()) {
	held, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskHold})
	sitetest.NoError(w.T, err)
	return func() {
		held.Release()
		clocktest.Pass(time.Minute)
	}
}

func decline(w *servicetest.World, n op.Nonce) error {
	_, err := w.Service.Desk.Withdraw(w.T.Context(), approver, n, "still needed")
	return err
}

// wantTooLate checks the answer to a no. While an attempt is running, it must say that none will follow.
func wantTooLate(t *testing.T, err error, running bool) {
	t.Helper()
	no, isRefused := errors.AsType[*request.RefusedError](err)
	if !isRefused || no.Reason != "in-flight" || strings.Contains(no.Why, op.NoFurtherAttempt) != running {
		t.Errorf("got %v, want too late (running: %t)", err, running)
	}
}

func TestApproversLateNoStopsTheRepeatOfEveryKindOfOrder(t *testing.T) {
	for class, prepare := range repeatables {
		for _, no := range []string{"decline", "keep"} {
			t.Run(fmt.Sprint(class, "/", no), func(t *testing.T) {
				bubbletest.Run(t, func(t *testing.T) {
					w := servicetest.NewWorld(t)
					call := prepare(w)
					release := holdTask(w)
					injectFault(w, cluster.Fault{Kind: cluster.TaskFail, Stage: call.stage, Text: call.text})
					call.send(w)
					n := lastCall(w)
					w.Sign(w.Requests()[0])
					clocktest.Pass(time.Minute)

					if no == "keep" {
						wantTooLate(t, keep911(w, approver), true)
					} else {
						wantTooLate(t, decline(w, n), true)
					}
					release()
					call.send(w)

					if s := statusAfter(w, 0, n); s.Outcome != request.OutcomeDeclined || countEvents(w, op.TypeLaunching) != 1 {
						t.Errorf("got %+v after %d launches", s, countEvents(w, op.TypeLaunching))
					}
					w.WantSound()
				})
			})
		}
	}
}

func TestLateNoStopsTheServicesOwnRetry(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		w.Conf.Host.Proxmox.User = simcluster.ServiceUser
		w.Conf.Host.Proxmox.PasswordFile = writtest.File(t, "password", simcluster.AddServiceUser(w.Sim))
		w.Start()

		repeatables[op.GuestDestroy](w).send(w)
		injectFault(w, cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointArrival, Method: "POST", Path: "/access/users/*/token/*"})
		w.Sign(w.Requests()[0])
		w.Until("the announcement", func() bool { return countEvents(w, op.TypeLaunching) > 0 })

		wantTooLate(t, keep911(w, bob), true)

		s := statusAfter(w, 3*time.Minute, lastCall(w))
		if _, exists := w.Sim.Guest(911); !exists || s.EndedBy != bob.Name {
			t.Errorf("the guest exists: %t, and its order is %+v", exists, s)
		}
	})
}

// The op is voided in the tool's name, and a tool's own void doesn't stop its next call.
func TestLateNoCountsAfterTheToolsOwn(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		allow911(w, op.GuestDestroy)
		call := repeatables[op.GuestDestroy](w)
		release := holdTask(w)
		injectFault(w, cluster.Fault{Kind: cluster.TaskFail, Stage: call.stage, Text: call.text})
		w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/911/config")
		upid := sendWithoutWaiting(w, call.method, call.path)
		clocktest.Pass(time.Minute)

		w.Call(w.Gateway, "DELETE", "/nodes/pve1/tasks/"+upid)
		wantTooLate(t, decline(w, lastCall(w)), true)
		release()
		call.send(w)

		if _, exists := w.Sim.Guest(911); !exists || countEvents(w, op.TypeLateNo) != 2 {
			t.Errorf("the guest exists: %t, after %d noes", exists, countEvents(w, op.TypeLateNo))
		}
	})
}

func TestNoEndsTheRepeatThatIsBeingChecked(t *testing.T) {
	for _, no := range []string{"decline", "void"} {
		bubbletest.Run(t, func(t *testing.T) {
			w := servicetest.NewWorld(t)
			allow911(w, op.GuestDestroy)
			call := repeatables[op.GuestDestroy](w)
			first := call.fail(w)
			slowDown(w, "*")
			sendWithoutWaiting(w, call.method, call.path)

			if no == "decline" {
				sitetest.NoError(t, decline(w, first))
			} else if a := w.Service.Desk.Void(t.Context(), first, op.No{By: "bob", Reason: "still needed"}); a.Outcome != job.Voided {
				t.Errorf("got %+v", a)
			}

			if s := statusAfter(w, time.Minute, lastCall(w)); s.Nonce == first || s.Outcome != request.OutcomeDeclined {
				t.Errorf("after a %s, the repeat is %+v", no, s)
			}
			w.WantSound()
		})
	}
}

func TestDeclineIsTooLateOnceTheRepeatHasBegun(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		allow911(w, op.SnapshotRollback)
		call := repeatables[op.SnapshotRollback](w)
		first := call.fail(w)
		release := holdTask(w)
		sendWithoutWaiting(w, call.method, call.path)
		clocktest.Pass(time.Minute)

		wantTooLate(t, decline(w, first), true)
		release()
		wantTooLate(t, decline(w, first), false)
		w.WantSound()
	})
}

func TestNoIsTooLateForARequestThatAStandingOrderHasTakenOver(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		call := repeatables[op.GuestDestroy](w)
		call.send(w)
		n := w.Requests()[0].Nonce
		allow911(w, op.GuestDestroy)
		release := holdTask(w)
		sendWithoutWaiting(w, call.method, call.path)
		clocktest.Pass(time.Minute)

		wantTooLate(t, decline(w, n), true)
		wantTooLate(t, keep911(w, bob), true)
		release()
		wantTooLate(t, decline(w, n), false)
	})
}

func TestExpiredFailureNeitherWarnsNorBlocksARequestersKeep(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		n := repeatables[op.GuestDestroy](w).fail(w)
		w.Stop()
		clocktest.Pass(48 * time.Hour)
		w.Start()

		folded := statusAfter(w, time.Minute, n)
		stored, isStored := w.Service.Desk.Stored(t.Context(), []op.Nonce{n})[n]
		if folded.Remedy != "" || stored.Status.Remedy != "" || !isStored {
			t.Errorf("got %q and %q (stored: %t), want no warning", folded.Remedy, stored.Status.Remedy, isStored)
		}
		if advice := folded.ToRetry + stored.Status.ToRetry; advice != "" {
			t.Errorf("got the advice %q, want none", advice)
		}

		requester := request.Caller{Name: "eve", ReadsAll: true}
		_, err := w.Service.Desk.Make(t.Context(), requester, request.Spec{
			Intent: op.Intent{Class: op.GuestDestroy, Target: folded.Target}, Reason: "unused",
		})
		sitetest.NoError(t, err)
		sitetest.NoError(t, keep911(w, requester))
	})
}

// With other options, a repeat doesn't join the running order. It waits for the target instead.
func TestLateNoEndsTheRepeatThatWaitsBehindTheAttempt(t *testing.T) {
	for _, no := range []string{"decline", "void", "keep"} {
		t.Run(no, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewWorld(t)
				allow911(w, op.SnapshotRollback)
				call := repeatables[op.SnapshotRollback](w)
				release := holdTask(w)
				injectFault(w, cluster.Fault{Kind: cluster.TaskFail, Stage: call.stage, Text: call.text})
				w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/911/config")
				sendWithoutWaiting(w, call.method, call.path)
				clocktest.Pass(10 * time.Second)
				first := lastCall(w)
				sendWithoutWaiting(w, call.method, call.path+"?start=1")
				clocktest.Pass(10 * time.Second)

				switch no {
				case "decline":
					wantTooLate(t, decline(w, first), true)
				case "keep":
					wantTooLate(t, keep911(w, bob), true)
				case "void":
					if a := w.Service.Desk.Void(t.Context(), first, op.No{By: "bob", Reason: "still needed"}); !a.NoFurtherAttempt {
						t.Errorf("got %+v", a)
					}
				}
				release()

				if s := statusAfter(w, time.Minute, lastCall(w)); s.Nonce == first || s.Outcome != request.OutcomeDeclined {
					t.Errorf("the repeat is %s: %s", s.Word(), s.Why)
				}
				w.WantSound()
			})
		})
	}
}

func TestDeclineOfASucceededOrderLeavesTheNextCallAlone(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		call := repeatables[op.SnapshotRollback](w)
		call.send(w)
		first := lastCall(w)
		w.Sign(w.Requests()[0])
		clocktest.Pass(time.Minute)
		call.send(w)

		wantTooLate(t, decline(w, first), false)
		if s := statusAfter(w, 0, lastCall(w)); s.Phase != request.PhaseWaiting {
			t.Errorf("the next call is %s: %s", s.Word(), s.Why)
		}
	})
}

func TestCollectorsGetWhoSaidNoLateAndWhy(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		upTo := w.Collect()
		w.Start()
		defer holdTask(w)()
		repeatables[op.GuestDestroy](w).send(w)
		w.Sign(w.Requests()[0])
		clocktest.Pass(time.Minute)

		wantTooLate(t, decline(w, lastCall(w)), true)

		events := upTo(op.TypeLateNo)
		if e := events[len(events)-1]; e.User != "bob" || e.Reason != "still needed" || e.GuestName == "" {
			t.Errorf("got %+v, want the caller, the reason and the guest's name", e)
		}
	})
}

// newFencingWorld has a service user, so that writ can fence a lost call.
func newFencingWorld(t *testing.T) *servicetest.World {
	t.Helper()
	w := servicetest.NewSite(t)
	addPastTask(w)
	w.Sim.PowerGuest(911, false)
	w.Pace = journal.DefaultIntervals() // its fences stand for minutes
	w.Conf.Host.Proxmox.User = simcluster.ServiceUser
	w.Conf.Host.Proxmox.PasswordFile = writtest.File(t, "password", simcluster.AddServiceUser(w.Sim))
	w.Start()
	return w
}

func TestLateNoKeepsAWaitingGuestOnceItsFenceIsLifted(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const path = "/nodes/pve1/qemu/911"
		w := newFencingWorld(t)

		w.Call(w.Gateway, "GET", path+"/config") // WantSound expects a client
		injectFault(w, cluster.Fault{Kind: cluster.FaultCut, Method: "DELETE", Path: path})
		destroy := op.Intent{Class: op.GuestDestroy, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 911}}}
		spec := request.Spec{Intent: destroy, Reason: "unused", In: 20 * time.Second}
		r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "eve"}, spec)
		sitetest.NoError(t, err)
		w.Sign(r)
		w.Until("the lost request", func() bool { return countSent(w, "DELETE", path) > 0 })

		wantTooLate(t, keep911(w, bob), true)
		restartService(w) // so that only the ledger knows of the keep

		s := statusAfter(w, 2*time.Minute, r.Nonce)
		if s.Effect != op.EffectNone || configValue(w, 911, "protection") != "1" {
			t.Errorf("got %+v, want a failure behind a fence", s)
		}

		s = statusAfter(w, 10*time.Minute, r.Nonce)
		if s.Guest != bin.StateKept || s.KeptBy != bob.Name || configValue(w, 911, "protection") == "1" {
			t.Errorf("got %+v, want bob's keep of an unprotected guest", s)
		}
		w.WantSound()
	})
}
