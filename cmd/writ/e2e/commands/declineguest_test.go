//go:build slow || long

package commands_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

func wantOutcome(w *servicetest.World, n op.Nonce, want request.Outcome) {
	w.T.Helper()
	if s, err := w.Service.Desk.Status(w.T.Context(), request.Caller{ReadsAll: true}, n); s.Outcome != want {
		w.T.Errorf("order %s is %s, want %s: %v", n.Short(), s.Word(), want, err)
	}
}

func TestDeclineByNameSkipsAnotherGuestsEndedOrder(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addShop(w, 200)
		addShop(w, 201)
		others, own := failCleanly(w, 200), failCleanly(w, 201)

		open := askRemoval(w, op.QEMU, 201).Nonce
		run(w, "decline shop", 0, "Skipped: "+string(others[:8]))
		wantOutcome(w, open, request.OutcomeDeclined)
		wantOutcome(w, own, request.OutcomeDeclined)

		release := approveAndHold(w, askRemoval(w, op.QEMU, 201))
		run(w, "decline shop --json", 3, `"skipped":[{"order":"`+string(others))
		release()
		wantOutcome(w, others, request.OutcomeFailed)
	})
}

func TestDeclineByNameSkipsAStrandedGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewUndoWorld(t)
		addShop(w, 200)
		addShop(w, 201)
		stranded := failCleanly(w, 200)
		wantOutcome(w, stranded, request.OutcomeFailed)
		open := askRemoval(w, op.QEMU, 201).Nonce

		run(w, "decline shop", 0, "Skipped: "+string(stranded[:8]))
		wantOutcome(w, open, request.OutcomeKept)
	})
}

func TestOldShutdownMakesNoDeclineLate(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addShop(w, 200)
		w.Sim.PowerGuest(200, true)
		w.Allow(signedop.On{VMIDs: []string{"200"}}, signedop.Only{}, 5, op.GuestShutdown)
		_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, TaskType: "qmshutdown", Text: "VM quit/powerdown failed - got timeout"})
		sitetest.NoError(t, err)
		callOnShop(w, "POST", "/status/shutdown")
		run(w, "ops ls --all --json", 0, `"effect":"partial"`)

		w.Sim.PowerGuest(200, false)
		open := askRemoval(w, op.QEMU, 200).Nonce
		run(w, "decline shop", 0, string(open[:8]))
	})
}

// callOnShop sends the tool's call about guest 200, and lets its task end.
func callOnShop(w *servicetest.World, method, path string) {
	w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/200/config")
	w.Call(w.Gateway, method, "/nodes/pve1/qemu/200"+path)
	clocktest.Pass(time.Minute)
}

func TestDeclineIgnoresTheOrdersOfAFormerGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addShop(w, 200)
		failCleanly(w, 200)

		w.Call(w.Host, "DELETE", "/nodes/pve1/qemu/200")
		clocktest.Pass(time.Minute)
		addShop(w, 200)

		run(w, "decline 200", 2, "no open order")
	})
}

func TestDeclineIgnoresACallWhoseRepeatHasSucceeded(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addShop(w, 200)
		w.Sim.AddSnapshot(200, "clean", "")
		w.Allow(signedop.On{VMIDs: []string{"200"}}, signedop.Only{}, 5, op.SnapshotRollback)
		const locked = "can't lock file '/var/lock/qemu-server/lock-200.conf' - got timeout"
		_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, Stage: cluster.StageLock, Text: locked})
		sitetest.NoError(t, err)

		callOnShop(w, "POST", "/snapshot/clean/rollback")
		callOnShop(w, "POST", "/snapshot/clean/rollback")

		run(w, "decline shop", 2, "no open order")
	})
}

func TestNoWithoutAKeepNamesTheFreeze(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addShop(w, 200)
		for line, code := range map[string]int{"decline shop": 2, "keep shop": 1, "keep typo": 1, "keep shop 911": 1} {
			run(w, line, code, "writ freeze")
		}

		for _, line := range []string{"decline shop --json", "keep shop --json"} {
			askRemoval(w, op.QEMU, 200)
			run(w, line, 0, "writ freeze")
		}
	})
}

func TestDeclineByIDAfterAToolsShutdownNamesTheFreeze(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addShop(w, 200)
		w.Sim.PowerGuest(200, true)
		w.Allow(signedop.On{VMIDs: []string{"200"}}, signedop.Only{}, 5, op.GuestShutdown, op.GuestDestroy)
		callOnShop(w, "POST", "/status/shutdown")

		id := get[ops.OpList](w, "/v1/ops?guest=200").Ops[0].Nonce
		run(w, "decline "+id, 3, "writ freeze")
		run(w, "decline --json "+id, 3, "writ freeze")
	})
}
