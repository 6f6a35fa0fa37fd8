package executor_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A listed worker that never started has done nothing. A restore leaves its lock, with advice on how to remove it.
func TestAWorkerThatNeverBeganHasNoEffect(t *testing.T) {
	for _, kind := range proxmoxtest.Kinds {
		for name, noLog := range map[string]bool{"with an empty log": false, "without a log": true} {
			t.Run(string(kind)+" "+name, func(t *testing.T) {
				proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
					r.Guest(kind)
					o := r.Order(op.Intent{Class: op.GuestDestroy, Target: proxmoxtest.Target(op.GuestType(kind), 107)})
					r.Fault(cluster.Fault{Kind: cluster.FaultNoWorker, Method: "DELETE", Path: "/nodes/*/*/107", NoLog: noLog})
					o.Play().Want(t, "definite", op.EffectNone, "start worker failed")
				})
			})
		}
		t.Run(string(kind)+" restored over", func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				o := r.Restore(kind)
				r.Fault(cluster.Fault{Kind: cluster.FaultNoWorker, Method: "POST", Path: "/nodes/*/*"})
				tool := map[pvesim.Kind]string{pvesim.QEMU: "qm", pvesim.LXC: "pct"}[kind]
				o.Play().Want(t, "definite", op.EffectNone, "locked (create)", tool+" unlock 107")
			})
		})
	}
}

// Another task besides the one that never started means that the request was delivered twice.
func TestAWorkerThatNeverBeganBesideOneThatDid(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	a, l := r.Attempt(1)
	r.Fault(cluster.Fault{
		Kind: cluster.FaultAnswer, Method: "DELETE", Path: "/nodes/pve1/qemu/107", After: true,
		Status: 500, Reason: "got no worker upid - start worker failed",
	})
	_, err := r.Exec.Launch(t.Context(), a, l)
	if err == nil || host.IsDefinite(err) || !strings.Contains(err.Error(), "delivered more than once") {
		t.Errorf("got %v (definite: %t), want an error that proves nothing: the guest was destroyed", err, host.IsDefinite(err))
	}
}

// Without the answer, the cluster's log shows that the listed task did nothing.
func TestAWorkerThatNeverBeganWhoseAnswerIsLost(t *testing.T) {
	for _, kind := range proxmoxtest.Kinds {
		t.Run(string(kind), func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				r.Guest(kind)
				o := r.Order(op.Intent{Class: op.GuestDestroy, Target: proxmoxtest.Target(op.GuestType(kind), 107)})
				r.Fault(cluster.Fault{Kind: cluster.FaultNoWorker, Method: "DELETE", Path: "/nodes/*/*/107"})
				r.Fault(cluster.Fault{Kind: cluster.FaultCut, Method: "DELETE", Path: "/nodes/*/*/107", After: true})
				if e := o.Play(); e.Effect != op.EffectNone || !e.Finding.NeverStarted || !e.Adopted {
					t.Errorf("got %+v, want a task that never started", e)
				}
			})
		})
	}
}
