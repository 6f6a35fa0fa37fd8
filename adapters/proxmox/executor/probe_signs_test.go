package executor_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func TestSnapshotDeletionShowsItsProgressWithoutItsTask(t *testing.T) {
	for failsAt, want := range map[string]host.Appearance{"volume:1": host.LooksDamaged, "": host.LooksDone} {
		r := proxmoxtest.NewClassRig(t, true)
		deletion := r.Order(r.Fit(op.SnapshotDelete, pvesim.QEMU))
		if failsAt != "" {
			r.Fault(cluster.Fault{Kind: cluster.TaskFail, Stage: failsAt})
		}
		ending := deletion.Play()

		ending.Task = host.Task{Phase: host.TaskForgotten}
		deletion.Conclude(&ending)

		if got := ending.Finding.Looks; got != want {
			t.Errorf("failing at %q: got the appearance %d, want %d", failsAt, got, want)
		}
	}
}
