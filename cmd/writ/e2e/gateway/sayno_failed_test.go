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
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// A repeatable is a call that takes data from guest 911. Its task can fail without effect at one stage.
type repeatable struct{ method, path, form, stage, text string }

var repeatables = map[op.Class]func(w *servicetest.World) repeatable{
	op.GuestDestroy: func(*servicetest.World) repeatable {
		return repeatable{"DELETE", "/nodes/pve1/qemu/911", "", cluster.StageLock, "can't lock file"}
	},
	op.RestoreOverwrite: func(w *servicetest.World) repeatable {
		return repeatable{"POST", "/nodes/pve1/qemu", "vmid=911&force=1&archive=" + backUp(w, 911).VolID, "header", "connection refused"}
	},
	op.SnapshotRollback: func(w *servicetest.World) repeatable {
		w.Sim.AddSnapshot(911, "old", "")
		const locked = "can't lock file '/var/lock/qemu-server/lock-911.conf' - got timeout"
		return repeatable{"POST", "/nodes/pve1/qemu/911/snapshot/old/rollback", "", cluster.StageLock, locked}
	},
	op.BackupDelete: func(w *servicetest.World) repeatable {
		return repeatable{"DELETE", "/nodes/pve1/storage/local/content/" + backUp(w, 911).VolID, "", cluster.StageLock, "can't lock file"}
	},
}

func (c repeatable) send(w *servicetest.World) {
	w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/911/config")
	w.Call(w.Gateway, c.method, c.path, strings.Fields(c.form)...)
	clocktest.Pass(time.Minute)
}

// fail sends the call, approves it if it needs that, and returns its order once that has failed.
func (c repeatable) fail(w *servicetest.World) op.Nonce {
	w.T.Helper()
	injectFault(w, cluster.Fault{Kind: cluster.TaskFail, Stage: c.stage, Text: c.text})
	c.send(w)
	for _, r := range w.Requests() {
		w.Sign(r)
	}
	clocktest.Pass(time.Minute)

	s, err := w.Service.Desk.Status(w.T.Context(), bob, lastCall(w))
	if err != nil || s.Effect != op.EffectNone || !strings.Contains(s.Remedy, fmt.Sprintf("writ decline %.8s", string(s.Nonce))) {
		w.T.Fatalf("got %+v, %v; want a failure without effect, and how to stop a repeat", s, err)
	}

	step, repeater := "make a new request", "its requester"
	if s.StandingOrder != "" {
		step, repeater = "repeat the call", "its caller"
	}
	if !strings.Contains(s.Remedy, repeater) {
		w.T.Errorf("got the warning %q, want it to name %s", s.Remedy, repeater)
	}
	if !strings.Contains(s.ToRetry, step) {
		w.T.Errorf("got the advice %q, want %q", s.ToRetry, step)
	}
	return s.Nonce
}

func keep911(w *servicetest.World, by request.Caller) error {
	_, err := w.Service.Desk.Keep(w.T.Context(), by, op.Guest{Type: op.QEMU, VMID: 911}, "still needed")
	return err
}

func TestNoStopsTheRepeatOfEveryKindOfFailedOrder(t *testing.T) {
	holder, stranger := request.Caller{Name: "bob", Approves: true}, request.Caller{Name: "eve", Approves: true, ReadsAll: true}
	for class, prepare := range repeatables {
		for _, no := range []string{"decline", "keep"} {
			for _, by := range []request.Caller{holder, stranger} {
				t.Run(fmt.Sprint(class, "/", no, "/", by.Name), func(t *testing.T) {
					bubbletest.Run(t, func(t *testing.T) {
						w := servicetest.NewWorld(t)
						call := prepare(w)
						n := call.fail(w)

						var err error
						if no == "keep" {
							err = keep911(w, by)
						} else {
							_, err = w.Service.Desk.Withdraw(t.Context(), by, n, "still needed")
						}
						call.send(w)

						mayStop, ran := by.Name == holder.Name, countEvents(w, op.TypeSucceeded) > 0
						if (err == nil) != mayStop || ran == mayStop {
							t.Errorf("the no got %v, and the repeat ran: %t", err, ran)
						}
						w.WantSound()
					})
				})
			}
		}
	}
}

func TestCallGoesToPeopleAfterANoToItsExpiredAttempt(t *testing.T) {
	for _, standing := range []bool{true, false} {
		bubbletest.Run(t, func(t *testing.T) {
			w := servicetest.NewWorld(t)
			allow := func() {
				w.Allow(signedop.On{VMIDs: []string{"911"}}, signedop.Only{}, 10, op.GuestDestroy)
			}
			if standing {
				allow()
			}
			call := repeatables[op.GuestDestroy](w)
			if o := endedOp(w, call.fail(w)); (o.Started.Standing != nil) != standing {
				t.Fatalf("got the claim %+v", o.Started)
			}

			w.Stop()
			clocktest.Pass(29 * 24 * time.Hour)
			w.Start()
			sitetest.NoError(t, keep911(w, bob))

			clocktest.Pass(2 * time.Hour)
			allow()
			call.send(w)
			if _, exists := w.Sim.Guest(911); !exists || len(w.Requests()) != 1 {
				t.Errorf("standing: %t; the guest exists: %t, and has %d requests", standing, exists, len(w.Requests()))
			}
		})
	}
}

func TestKeepOfDestroyedGuestDoesNotSucceedThroughAnOlderFailure(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		repeatables[op.SnapshotRollback](w).fail(w)
		w.Destroy("911")
		clocktest.Pass(time.Minute)

		if err := keep911(w, bob); !errors.Is(err, request.ErrNotFound) {
			t.Errorf("got %v, want nothing to keep", err)
		}
	})
}

func TestDeclineIsTooLateAfterTheToolsRetryHasDestroyedTheGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Allow(signedop.On{VMIDs: []string{"911"}}, signedop.Only{}, 10, op.GuestDestroy)
		call := repeatables[op.GuestDestroy](w)
		n := call.fail(w)
		call.send(w)

		for range 2 {
			_, err := w.Service.Desk.Withdraw(t.Context(), bob, n, "still needed")
			if err == nil || !strings.Contains(err.Error(), lastCall(w).Short()) {
				t.Errorf("got %v, want the order that has destroyed the guest", err)
			}
		}
		if countEvents(w, op.TypeVoided) != 1 {
			t.Error("the failed order isn't void")
		}
		w.WantSound()
	})
}
