//go:build slow || long

package service

import (
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// inject activates a fault.
func (w *faultWorld) inject(f cluster.Fault) *cluster.InjectedFault {
	w.t.Helper()
	in, err := w.sim.Inject(f)
	w.must(err)
	return in
}

// check is must for other goroutines.
func (w *faultWorld) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Error(err)
	}
}

// when calls do while a fault holds a request or task, and then releases it.
func (w *faultWorld) when(f cluster.Fault, do func()) {
	w.t.Helper()
	in := w.inject(f)
	done := w.t.Context().Done()
	go func() {
		select {
		case <-in.Reached():
			do()
			in.Release()
		case <-done:
		}
	}()
}

// atDelete calls do when the destroy request has reached a point.
func (w *faultWorld) atDelete(point string, do func()) {
	w.t.Helper()
	w.when(cluster.Fault{Kind: cluster.FaultHold, Method: "DELETE", Path: deletePath, Point: point}, do)
}

// atStage calls do when the task has reached a stage.
func (w *faultWorld) atStage(stage string, do func()) {
	w.t.Helper()
	w.when(cluster.Fault{Kind: cluster.TaskHold, VMID: faultVMID, Stage: stage}, do)
}

const deletePath = "/nodes/*/*/107"

// onDelete injects a fault for the destroy request.
func (w *faultWorld) onDelete(f cluster.Fault) {
	w.t.Helper()
	f.Method, f.Path = "DELETE", deletePath
	w.inject(f)
}

func (w *faultWorld) node(name string, change pvesim.NodeControl) {
	w.check(w.sim.Node(name, change))
}

// holdConfig and holdUsers take a lock as another process would.
func (w *faultWorld) holdConfig(d time.Duration) {
	release, ok := w.sim.HoldConfigLock("pve1", w.guest.Kind, faultVMID)
	w.letGo(release, ok, d)
}

func (w *faultWorld) holdUsers(d time.Duration) {
	release, ok := w.sim.HoldUserConfig()
	w.letGo(release, ok, d)
}

func (w *faultWorld) letGo(release func(), ok bool, d time.Duration) {
	if !ok {
		w.t.Error("can't take the lock")
	}
	timer := time.AfterFunc(d, release)
	w.t.Cleanup(func() { timer.Stop() })
}

// successor creates another guest with the VMID and the same names of disks.
func (w *faultWorld) successor() {
	w.t.Helper()
	_, err := w.sim.AddGuest(pvesim.Guest{
		Kind: w.guest.Kind, VMID: faultVMID, Node: "pve1", Name: "payments-db",
		Disks: []string{"local-lvm:1", "local-lvm:1"}, MACs: []string{""},
	})
	w.check(err)
}
