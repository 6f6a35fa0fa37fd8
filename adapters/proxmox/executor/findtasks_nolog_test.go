package executor_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func TestTaskWithoutLogIsReadFromTheList(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	succeeded := r.Order(r.Fit(op.SnapshotDelete, pvesim.QEMU)).Play().Upid

	r.Sim.PowerGuest(107, false)
	r.Fault(cluster.Fault{Kind: cluster.TaskHold, Stage: cluster.StageStart})
	running, err := r.Order(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)).Launch(t.Context())
	r.Add(err)
	r.Sim.RemoveTaskLogs("pve1")

	wantPhase := func(upid string, want host.TaskPhase) {
		t.Helper()
		if task, err := r.Host.Task(t.Context(), upid); err != nil || task.Phase != want {
			t.Errorf("got %+v, %v, want phase %d", task, err, want)
		}
	}
	wantPhase(succeeded, host.TaskEnded)
	wantPhase(running, host.TaskActive)

	// The list doesn't tell a killed task from one that has succeeded without its log.
	r.Node("pve1", pvesim.NodeControl{Up: new(false)})
	r.Node("pve1", pvesim.NodeControl{Up: new(true)})
	wantPhase(running, host.TaskForgotten)
}
