//go:build slow || long

package gateway

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

func TestBulkShutdownIncludesGuestsOfDisarmedHA(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		letStopsPass(w, "100-999")
		w.Sim.PowerGuest(105, true)
		w.Sim.SetHA(105, "started")
		alice := pageOf(w, "alice")
		for _, mode := range []string{"freeze", "ignore"} {
			w.Sim.PowerGuest(911, true)
			alice.do("POST", "/cluster/ha/status/disarm-ha", "resource-mode="+mode)
			alice.do("POST", "/nodes/pve1/stopall", "")
			w.Until("the shutdowns", func() bool { return len(w.Sim.Running()) == 0 })
			if isRunning(w, 911) || isRunning(w, 105) != (mode == "freeze") {
				t.Errorf("%s: HA's guest runs: %t, and the other: %t", mode, isRunning(w, 105), isRunning(w, 911))
			}
		}
	})
}

func TestRemovalNeedsPurgeWhileHAIsDisarmed(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Sim.SetHA(105, "stopped")
		w.Call(w.Gateway, "POST", "/cluster/ha/status/disarm-ha", "resource-mode=ignore")
		for _, at := range []string{w.Host, w.Gateway} {
			if a := w.Call(at, "DELETE", "/nodes/pve1/qemu/105"); !strings.Contains(a.Status, "purge") {
				t.Errorf("got %+v", a)
			}
		}
		w.Remove(105)
	})
}

func TestRollbackToMemoryNeedsHAToIgnoreMachine(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const rollback = "/nodes/pve1/qemu/105/snapshot/warm/rollback"
		w := servicetest.NewWorld(t)
		w.Sim.PowerGuest(105, true)
		awaitTask(w, w.Host, w.Call(w.Host, "POST", "/nodes/pve1/qemu/105/snapshot", "snapname=warm&vmstate=1").Text())
		for _, state := range []string{"started", "stopped"} {
			w.Sim.SetHA(105, state)
			w.Sim.PowerGuest(105, state == "started")
			if a := w.Call(w.Gateway, "POST", rollback, "start=1"); !strings.Contains(a.Status, "state to ignored") {
				t.Fatalf("%s: got %+v", state, a)
			}
		}
		w.Sim.SetHA(105, "ignored")
		upid := w.Call(w.Gateway, "POST", rollback, "start=1").Text()
		if exit := w.Approved(newestRequest(w, 105), upid); exit != "OK" || !isRunning(w, 105) {
			t.Errorf("the task ended with %s; running: %t", exit, isRunning(w, 105))
		}
		w.WantSound()
	})
}

func TestHARuleRestartsContainerOnlyIfRebootsPass(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const rules, rule = "/cluster/ha/rules", "rule=move&type=node-affinity&resources=ct:300&nodes=pve2"
		w := servicetest.NewWorld(t, "pve1", "pve2")
		runContainer(w)
		w.Sim.SetHA(300, "started")
		alice := pageOf(w, "alice")
		alice.wantRefused("POST", rules, rule, "it restarts container 300")
		pageWith(w, "eve", "PVEAuditor", "/").wantRefused("POST", rules, rule, "Sys.Console")
		letStopsPass(w, "300")
		alice.do("POST", rules, rule)
		w.Until("the move", func() bool { g, _ := w.Sim.Guest(300); return g.Node == "pve2" })
	})
}
