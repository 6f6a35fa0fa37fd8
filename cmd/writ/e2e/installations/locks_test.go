//go:build slow || long

package installations

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
)

func TestBackupRaisesNoAlarmForADay(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		w.setUndo(briefUndo)
		var all []*trial
		for i, destroy := range []string{plainRequest, plainRequest, shutdownRequest} {
			all = append(all, newTrial(w, combination{keepByNumber, destroy, whileLocked, true}, firstTrialVMID+i))
			all[i].reachMoment()
		}
		due, kept := all[0], all[1]
		kept.sayNo()
		clocktest.Pass(10 * time.Minute)
		w.mustRun("status")
		for _, in := range w.instances {
			var s struct {
				OverdueAt time.Time `json:"overdue_at"`
			}
			if w.get(in, "/v1/orders/"+due.nonce, &s); time.Until(s.OverdueAt).Round(time.Hour) != 24*time.Hour {
				w.T.Errorf("at instance %s, the removal is overdue from %s", in.name, s.OverdueAt)
			}
		}
		w.stopAll()
		w.stayOff(24 * time.Hour)
		w.start(w.at)
		clocktest.Pass(3 * time.Minute)
		if a := w.execute(alice, "status"); !strings.Contains(a.text, "was kept, but") {
			w.T.Errorf("a day later: %s", a.text)
		}
	})
}

func TestRemovalThatMustFailLeavesItsGuestRunning(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		set := func(key, value string) func(int) {
			return func(vmid int) { w.Sim.EditGuest(vmid, map[string]string{key: value}) }
		}
		snapshot := func(vmid int) { w.Sim.AddSnapshot(vmid, "hourly", "") }
		for i, c := range []struct {
			name   string
			undo   time.Duration
			change func(vmid int)
			fails  bool
		}{
			{"snapshot", 0, snapshot, true},
			{"protection", 0, set("protection", "1"), true},
			{"stricter policy", 0, func(int) { w.setUndo(briefUndo) }, true},
			{"memory", 0, set("memory", "4096"), false},
			{"snapshot", briefUndo, snapshot, false},
			{"protection", briefUndo, set("protection", "1"), true},
			{"memory", briefUndo, set("memory", "4096"), true},
		} {
			w.setUndo(c.undo)
			x := newTrial(w, combination{silence, shutdownRequest, whileLocked, c.undo > 0}, firstTrialVMID+i)
			x.reachMoment()
			c.change(x.guest.VMID)
			w.repair(nil)
			clocktest.Pass(time.Minute + 2*c.undo)
			g, _ := w.Sim.Guest(x.guest.VMID)
			s, _ := w.statusAt(w.at, x.nonce)
			got, want := fmt.Sprintf("%s, running: %t", s.Outcome, g.Running), "succeeded, running: false"
			if c.fails {
				want = "canceled, running: true"
			}
			if got != want {
				w.T.Errorf("%s, with a bin of %s: got %s, want %s: %s", c.name, c.undo, got, want, s.Why)
			}
		}
		w.mustRun("audit verify")
	})
}
