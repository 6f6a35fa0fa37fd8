//go:build slow || long

package installations

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// killAfter calls begin, and kills the service once the host has acted on a matching request.
func (w *world) killAfter(method, path string, begin func()) {
	held, err := w.Sim.Inject(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointReply, Method: method, Path: path})
	w.must(err)
	begin()

	select {
	case <-held.Reached():
	case <-time.After(5 * time.Minute):
		w.T.Fatalf("the host got no %s %s", method, path)
	}
	w.kill(w.at)
	held.Remove()
	w.stayOff(3 * time.Minute) // a successor doesn't claim a write that was planned so long ago
}

func TestRemovedProtectionSavesGuestWhileWritIsDown(t *testing.T) {
	for name, c := range map[string]struct {
		protection   string // after the crash
		crashesTwice bool
	}{
		"untouched":    {protection: "1"},
		"deleted":      {},
		"turned off":   {protection: "0"},
		"second crash": {crashesTwice: true},
	} {
		t.Run(name, func(t *testing.T) {
			inOwnProcess(t, 1, func(w *world) {
				w.setUndo(briefUndo)
				x := newTrial(w, combination{destroy: plainRequest}, firstTrialVMID)
				// Only an older task proves that the node's list of tasks reaches back far enough.
				w.must(w.call(tool, "POST", x.guest.path()+"/snapshot", "snapname=old", nil))
				clocktest.Pass(3 * time.Minute)
				x.order()
				clocktest.Pass(10 * time.Second)

				w.killAfter("POST", "/access/users/*/token/*", x.approve)
				w.Sim.EditGuest(x.guest.VMID, map[string]string{"protection": c.protection})
				if c.crashesTwice {
					w.killAfter("PUT", x.guest.path()+"/config", func() { w.start(w.at) })
				}
				w.start(w.at)
				clocktest.Pass(time.Minute)

				store := w.at.Service.Store
				o, err := journal.LoadOp(w.T.Context(), store, store.LedgerID(), op.Nonce(x.nonce))
				if err != nil || o.Fenced == nil || (c.crashesTwice && o.Fenced.Protection != nil) {
					w.T.Fatalf("the case has missed its moment: got the fence %+v, %v", o.Fenced, err)
				}
				clocktest.Pass(10 * time.Minute)

				g, exists := w.Sim.Guest(x.guest.VMID)
				status := strings.Join(strings.Fields(w.run(alice, "status", x.nonce).text), " ")
				isStranded := g.Protection && strings.Contains(status, "stranded") && strings.Contains(status, bin.HiddenKeep)
				if wanted := c.protection != "1"; exists != wanted || isStranded != wanted {
					w.T.Errorf("the guest exists: %t, is protected: %t, and has the status: %s", exists, g.Protection, status)
				}
				w.mustRun("audit verify")
			})
		})
	}
}
