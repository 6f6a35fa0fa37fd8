package gateway

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/slowtest"
)

// newDelayWorld has a guest on a NAS, whose snapshot a standing order lets the tool delete.
func newDelayWorld(t *testing.T) *gatewayWorld {
	t.Helper()
	w := newGatewayWorld(t, "pve1", "pve2", "pve3")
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

func (w *gatewayWorld) setOffline(off bool) {
	w.Sim.EditStorage("nas", func(s *pvesim.Storage) { s.Offline = off })
}

func (w *gatewayWorld) prune() string {
	return w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/400/snapshot/old").Text()
}

func (w *gatewayWorld) count(eventType string) (n int) {
	for e, err := range w.Service.Store.ReadAll(w.T.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err == nil && e.Type == eventType {
			n++
		}
	}
	return n
}

// wantOpsAndTask waits a minute without polling, and then checks the ops that have run, and the task.
func (w *gatewayWorld) wantOpsAndTask(upid string, ops int, exit string) {
	w.T.Helper()
	clocktest.Pass(time.Minute)
	if ran, got := w.count(op.TypeLaunching), w.Task(upid); ran != ops || !strings.Contains(got, exit) {
		w.T.Errorf("got %d ops and the task %q, want %d and %q", ran, got, ops, exit)
	}
}

func TestDelayedCallNamesItsCauseAndGoesOn(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newDelayWorld(t)
		w.setOffline(true)
		upid := w.prune()
		w.wantOpsAndTask(upid, 0, "running")
		log := string(w.Call(w.Gateway, "GET", "/nodes/pve1/tasks/"+upid+"/log").Data)
		if reasons := w.count(client.TypeDelayed); reasons != 1 || !strings.Contains(log, "nas") || !strings.Contains(log, " since ") {
			t.Errorf("got %d recorded reasons and the log %s", reasons, log)
		}
		w.Stop()
		w.setOffline(false)
		w.Start()
		w.wantOpsAndTask(upid, 1, "OK")
	})
}

func TestDelayedCallNeverRunsAsASurprise(t *testing.T) {
	slowtest.OnlyInCI(t)
	for name, c := range map[string]struct {
		then func(w *gatewayWorld, upid string)
		exit string
	}{
		"its time is up": {func(*gatewayWorld, string) { clocktest.Pass(client.CallTimeout) }, "storage 'nas'"},
		"writ was down": {func(w *gatewayWorld, _ string) {
			w.Stop()
			clocktest.Pass(client.CallTimeout)
			w.Start()
		}, "gave up"},
		"its task was stopped":  {func(w *gatewayWorld, upid string) { w.Call(w.Gateway, "DELETE", "/nodes/pve1/tasks/"+upid) }, "stopped the task"},
		"its guest was started": {func(w *gatewayWorld, _ string) { w.Sim.PowerGuest(400, true) }, "has been started"},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newDelayWorld(t)
				rollBack := func() string { return w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/400/snapshot/old/rollback").Text() }
				w.setOffline(true)
				upid := rollBack()
				w.wantOpsAndTask(upid, 0, "running")
				c.then(w, upid)
				w.setOffline(false)
				w.wantOpsAndTask(upid, 0, c.exit)

				w.setOffline(true) // a repeated call has its own 15 minutes
				upid = rollBack()
				w.wantOpsAndTask(upid, 0, "running")
				w.setOffline(false)
				w.wantOpsAndTask(upid, 1, "OK")
			})
		})
	}
}

func TestCallGoesOnWhenTheNodeIsBack(t *testing.T) {
	slowtest.OnlyInCI(t)
	for _, polls := range []int{0, 20} {
		bubbletest.Run(t, func(t *testing.T) {
			w := newDelayWorld(t)
			setSecondNode(w.World, false)
			upid := w.prune()
			clocktest.Pass(time.Minute)
			for range polls {
				w.wantOpsAndTask(upid, 0, "running")
			}
			if len(w.Requests()) != 1 || w.count(op.TypeRefused) > 0 {
				t.Fatalf("got the requests %+v, and %d refusals", w.Requests(), w.count(op.TypeRefused))
			}
			setSecondNode(w.World, true)
			w.wantOpsAndTask(upid, 1, "OK")
		})
	}
}

func TestRefusedForceStopsNothingWhenTheQuotaIsFull(t *testing.T) {
	slowtest.OnlyInCI(t)
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t, "pve1", "pve2")
		w.Conf.Limits.WaitingRequestsPerCaller = 1
		w.Start()
		w.letStopsPass("300")
		w.runContainer()
		w.Remove(911)
		if a := w.Call(w.Gateway, "DELETE", forced300); !strings.Contains(a.Status, "no more are allowed") || !w.running(300) {
			t.Errorf("got %+v; running: %t", a, w.running(300))
		}
	})
}
