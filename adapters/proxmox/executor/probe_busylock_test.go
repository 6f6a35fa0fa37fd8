package executor_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

func TestTimeoutOnLockFileIsNoKilledTask(t *testing.T) {
	const busy = "can't lock file '/var/lock/pve-manager/pve-storage-local-lvm' - got timeout"

	for _, c := range []struct {
		class op.Class
		text  string
		want  op.Effect
	}{
		{op.GuestDestroy, busy, op.EffectNone},
		{op.SnapshotDelete, busy, op.EffectNone},
		{op.GuestStop, "can't lock file '/run/lock/lxc/other.lock' - got timeout", op.EffectPartial}, // it may have begun to stop
		{op.RestoreOverwrite, "unable to restore CT 107 - " + busy, op.EffectNone},
	} {
		t.Run(string(c.class), func(t *testing.T) {
			r := newStillRig(t, true)
			o := r.Order(r.Fit(c.class, pvesim.LXC))
			r.Fault(cluster.Fault{Kind: cluster.TaskFail, Stage: cluster.StageStart, Text: c.text})
			ending := o.Play()
			if c.class == op.RestoreOverwrite {
				r.Sim.EditGuest(107, map[string]string{"lock": ""})
				o.Conclude(&ending)
			}

			ending.Want(t, "none", c.want)
			if ending.Finding.MayStillAct {
				t.Errorf("got %+v, want no process that may be left", ending.Finding)
			}
		})
	}
}
