//go:build slow || long

package gateway

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// newDelayWorld has a guest on a NAS, whose snapshot a standing order lets the tool delete.
func newDelayWorld(t *testing.T) *servicetest.World {
	t.Helper()
	w := servicetest.NewWorld(t, "pve1", "pve2", "pve3")
	w.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "rbd", Shared: true, Content: []string{"images"}})
	for vmid, node := range map[int]string{400: "pve1", 401: "pve2"} {
		if _, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Node: node, Name: "db", Disks: []string{"nas:1"}}); err != nil {
			t.Fatal(err)
		}
	}
	w.Sim.AddSnapshot(400, "old", "")
	w.Allow(signedop.On{VMIDs: []string{"400"}}, signedop.Only{}, 5, op.SnapshotDelete, op.SnapshotRollback)
	w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/400/config")
	return w
}

func setOffline(w *servicetest.World, off bool) {
	w.Sim.EditStorage("nas", func(s *pvesim.Storage) { s.Offline = off })
}

func sendPrune(w *servicetest.World) string {
	return w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/400/snapshot/old").Text()
}

const rollback400 = "/nodes/pve1/qemu/400/snapshot/old/rollback"

func sendRollback(w *servicetest.World) string { return w.Call(w.Gateway, "POST", rollback400).Text() }

func countEvents(w *servicetest.World, eventType string) (n int) {
	for e, err := range w.Service.Store.ReadAll(w.T.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err == nil && e.Type == eventType {
			n++
		}
	}
	return n
}

// wantOpsAndTask waits a minute without polling, and then checks the ops that have run, and the task.
func wantOpsAndTask(w *servicetest.World, upid string, ops int, exit string) {
	w.T.Helper()
	clocktest.Pass(time.Minute)
	if ran, got := countEvents(w, op.TypeLaunching), w.Task(upid); ran != ops || !strings.Contains(got, exit) {
		w.T.Errorf("got %d ops and the task %q, want %d and %q", ran, got, ops, exit)
	}
}

func TestDelayedCallNamesItsCauseAndGoesOn(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newDelayWorld(t)
		setOffline(w, true)
		upid := sendPrune(w)
		wantOpsAndTask(w, upid, 0, "running")
		log := string(w.Call(w.Gateway, "GET", "/nodes/pve1/tasks/"+upid+"/log").Data)
		if reasons := countEvents(w, client.TypeDelayed); reasons != 1 || !strings.Contains(log, "nas") || !strings.Contains(log, " since ") {
			t.Errorf("got %d recorded reasons and the log %s", reasons, log)
		}
		w.Stop()
		setOffline(w, false)
		w.Start()
		wantOpsAndTask(w, upid, 1, "OK")
	})
}

func TestDelayedCallNeverRunsAsASurprise(t *testing.T) {
	for name, c := range map[string]struct {
		then func(w *servicetest.World, upid string)
		exit string
	}{
		"its time is up": {func(w *servicetest.World, upid string) {
			for range 13 {
				wantOpsAndTask(w, upid, 0, "running")
			}
			clocktest.Pass(time.Minute)
		}, "after 15 minutes"},
		"its tool stopped polling": {func(*servicetest.World, string) { clocktest.Pass(2 * time.Minute) }, "storage 'nas'"},
		"its tool only polled the order": {func(w *servicetest.World, _ string) {
			for range 4 {
				statusesOfCalls(w)
				clocktest.Pass(30 * time.Second)
			}
		}, "only polling its task counts"},
		"its tool stopped polling during a restart": {func(w *servicetest.World, _ string) {
			w.Stop()
			setOffline(w, false)
			clocktest.Pass(2 * time.Minute)
			w.Start()
			clocktest.Pass(2 * time.Minute)
		}, "after a restart because its caller stopped waiting"},
		"writ was down": {func(w *servicetest.World, _ string) {
			w.Stop()
			clocktest.Pass(client.CallTimeout)
			w.Start()
		}, "gave up"},
		"its task was stopped":  {func(w *servicetest.World, upid string) { w.Call(w.Gateway, "DELETE", "/nodes/pve1/tasks/"+upid) }, "stopped the task"},
		"its guest was started": {func(w *servicetest.World, _ string) { w.Sim.PowerGuest(400, true) }, "has been started"},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newDelayWorld(t)
				setOffline(w, true)
				upid := sendRollback(w)
				wantOpsAndTask(w, upid, 0, "running")
				c.then(w, upid)
				setOffline(w, false)
				wantOpsAndTask(w, upid, 0, c.exit)

				setOffline(w, true) // a repeated call has its own 15 minutes
				upid = sendRollback(w)
				wantOpsAndTask(w, upid, 0, "running")
				setOffline(w, false)
				wantOpsAndTask(w, upid, 1, "OK")
			})
		})
	}
}

func TestRequestNeverRunsUnderAnEarlierStandingOrder(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newDelayWorld(t)
		setSecondNode(w, false)
		upid := sendRollback(w)
		wantOpsAndTask(w, upid, 0, "running")
		setSecondNode(w, true)
		wantOpsAndTask(w, upid, 0, "running")
		wantOpsAndTask(w, sendRollback(w), 0, "running")
		w.Sign(w.Requests()[0])
		wantOpsAndTask(w, upid, 1, "OK")
	})
}

func TestRefusedForceStopsNothingWhenTheQuotaIsFull(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t, "pve1", "pve2")
		w.Conf.Limits.WaitingRequestsPerCaller = 1
		w.Start()
		letStopsPass(w, "300")
		runContainer(w)
		w.Remove(911)
		if a := w.Call(w.Gateway, "DELETE", forced300); !strings.Contains(a.Status, "no more are allowed") || !isRunning(w, 300) {
			t.Errorf("got %+v; running: %t", a, isRunning(w, 300))
		}
	})
}
