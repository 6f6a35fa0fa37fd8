package proxmox_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

// eachInHA runs a test for the ops that HA's guests allow, each on a stopped guest.
func eachInHA(t *testing.T, test func(t *testing.T, r *proxmoxtest.ClassRig, in op.Intent), change ...func(*pvesim.Options)) {
	t.Helper()
	for _, class := range []op.Class{op.SnapshotRollback, op.RestoreOverwrite, op.GuestDestroy} {
		for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
			t.Run(string(class)+" "+string(kind), func(t *testing.T) {
				r := proxmoxtest.NewClassRig(t, true, change...)
				in := r.Fit(class, kind)
				r.Sim.PowerGuest(107, false)
				if class == op.GuestDestroy {
					in.Params.Purge = new(true)
				}
				test(t, r, in)
			})
		}
	}
}

func wantOneObstacle(t *testing.T, got []string, says string) {
	t.Helper()
	if len(got) != 1 || !strings.Contains(got[0], says) {
		t.Errorf("got %q, want one obstacle that says %q", got, says)
	}
}

func TestGuestThatHAKeepsStoppedIsRolledBackRestoredAndRemoved(t *testing.T) {
	eachInHA(t, func(t *testing.T, r *proxmoxtest.ClassRig, in op.Intent) {
		r.Sim.SetHA(107, "started")
		wantOneObstacle(t, r.Obstacles(in), "stop it first")
		for _, state := range []string{"ignored", "disabled", "stopped"} {
			r.Sim.SetHA(107, state)
			if got := r.Obstacles(in); len(got) > 0 {
				t.Errorf("%s: got %q, want no obstacle", state, got)
			}
		}
		o := r.Order(in)
		if got := o.L.Observed.HAState; got != "stopped" {
			t.Errorf("recorded HA state: got %q, want stopped", got)
		}
		if end := o.Play(); end.Effect != op.EffectDone {
			t.Errorf("got %s (%v; %s), want done", end.Effect, end.Err, end.Reasons())
		}
	})
}

// The task hastart has ended, and the guest's status still says stopped, for itself and for HA.
func TestStartThatHAHasNotCarriedOutIsAnObstacle(t *testing.T) {
	eachInHA(t, func(t *testing.T, r *proxmoxtest.ClassRig, in op.Intent) {
		r.Sim.SetHA(107, "stopped")
		r.AsRoot("POST", "/nodes/pve1/"+string(in.Target.Guest.Type)+"/107/status/start")
		wantOneObstacle(t, r.Obstacles(in), "may start it at any moment")
	}, func(o *pvesim.Options) { o.Pace.HA = time.Hour })
}

func TestRunningGuestThatHAIsStoppingIsAnObstacle(t *testing.T) {
	eachInHA(t, func(t *testing.T, r *proxmoxtest.ClassRig, in op.Intent) {
		r.Sim.PowerGuest(107, true)
		r.Sim.SetHA(107, "stopped")
		if got := strings.Join(r.Obstacles(in), "; "); !strings.Contains(got, "ha: ") {
			t.Errorf("got %q, want HA as an obstacle", got)
		}
	})
}

func TestRemovalOfHAResourceNeedsPurgeAndStop(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	in := r.Fit(op.GuestDestroy, pvesim.LXC)
	for _, state := range []string{"stopped", "ignored"} {
		r.Sim.SetHA(107, state)
		r.Sim.PowerGuest(107, false)
		in.Params = op.Params{}
		wantOneObstacle(t, r.Obstacles(in), "remove it with purge")
		r.Sim.PowerGuest(107, true)
		in.Params = op.Params{Purge: new(true), Force: new(true)}
		wantOneObstacle(t, r.Obstacles(in), "stop it first")
	}
}

func TestHAStateIsOnlyRecordedWhereItDecides(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	in := r.Fit(op.BackupCreate, pvesim.QEMU)
	r.Sim.SetHA(107, "stopped")
	if got := r.Order(in).L.Observed.HAState; got != "" {
		t.Errorf("got %q, want none", got)
	}
}
