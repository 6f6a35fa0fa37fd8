//go:build slow || long

package gateway

import (
	"fmt"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
)

// approves clicks a power button of a machine, and signs the request.
func (p page) approves(vmid int, button, form string) op.Nonce {
	p.w.T.Helper()
	p.call("POST", fmt.Sprintf("/nodes/pve1/qemu/%d/status/%s", vmid, button), form)
	r := p.w.Requests()[0]
	p.w.Sign(r)
	clocktest.Pass(5 * time.Second)
	return r.Nonce
}

func TestKeepAndStopWaitForNoOtherGuestsShutdown(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Remove(105)
		w.Stop()

		const first, last = 110, 114 // the shutdowns take one place and three spare ones, so the last is queued
		for vmid := first; vmid <= last; vmid++ {
			mustAddGuest(w, pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: "deaf", Disks: []string{"local-lvm:1"}, Running: true, Deaf: true})
		}
		w.Conf.Limits.Parallel = 1
		w.Start()

		alice := pageOf(w, "ui-alice")
		var queued op.Nonce
		for vmid := first; vmid <= last; vmid++ {
			queued = alice.approves(vmid, "shutdown", "timeout=600")
		}
		if state, tasks := recordedOp(w, queued).State, len(w.Sim.Running()); state != op.StateStarted || tasks != 4 {
			t.Fatalf("the last shutdown is %s beside %d tasks, want it queued behind four", state, tasks)
		}

		began := time.Now()
		w.Keep(105)
		if g, _ := w.Sim.Guest(105); g.Protection || time.Since(began) > 5*time.Second {
			t.Errorf("%s after its keep, the guest's protection is %t", time.Since(began), g.Protection)
		}

		stop := alice.approves(last, "stop", "overrule-shutdown=1")
		if state := recordedOp(w, stop).State; state != op.StateSucceeded || isRunning(w, last) {
			t.Errorf("the stop is %s", state)
		}

		clocktest.Pass(15 * time.Minute)
		if o := recordedOp(w, queued); o.State != op.StateFailedClean || o.Launching != nil {
			t.Errorf("the overtaken shutdown is %s, want it to end without a call", o.State)
		}
		w.WantSound()
	})
}

func TestStopWorksAfterPeopleHaveStoppedAHungReboot(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		mustAddGuest(w, pvesim.Guest{Kind: pvesim.QEMU, VMID: 110, Name: "hung", Disks: []string{"local-lvm:1"}, Running: true})
		w.Start()
		alice := pageOf(w, "ui-alice")

		injectFault(w, cluster.Fault{Kind: cluster.TaskHold, TaskType: "qmreboot", Stage: cluster.StageStop})
		reboot := alice.approves(110, "reboot", "")
		alice.call("DELETE", "/nodes/pve1/tasks/"+recordedOp(w, reboot).Running.UPID, "")
		clocktest.Pass(10 * time.Second)
		if o := recordedOp(w, reboot); o.State != op.StateFailed || o.Failed.Effect != op.EffectPartial {
			t.Fatalf("the reboot is %s: %+v", o.State, o.Failed)
		}

		if state := recordedOp(w, alice.approves(110, "stop", "")).State; state != op.StateSucceeded {
			t.Errorf("the stop is %s", state)
		}
		w.WantSound()
	})
}
