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

// killAt runs an op on machine 107, and kills its worker.
func killAt(r *proxmoxtest.ClassRig, class op.Class, stage string) (*proxmoxtest.Order, proxmoxtest.Ending) {
	o := r.Order(r.Fit(class, pvesim.QEMU))
	r.Fault(cluster.Fault{Kind: cluster.TaskKill, Stage: stage})
	return o, o.Play()
}

func TestFindingSaysWhetherTheTaskSucceeded(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	o := r.Order(r.Fit(op.GuestDestroy, pvesim.QEMU))

	for exit, want := range map[string]bool{"OK": true, "WARNINGS: 1": true, "an unknown error": false} {
		f, err := o.X.Probe(t.Context(), o.L, exit, nil)
		if err != nil || f.TaskSucceeded != want {
			t.Errorf("%s: got %+v, %v", exit, f, err)
		}
	}
}

func TestGuestWithoutQuorumRefutesNothing(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	o, ending := killAt(r, op.GuestDestroy, cluster.StageStart)
	if ending.Finding.NotDone == "" {
		t.Fatalf("with quorum: got %+v, want the guest as proof", ending.Finding)
	}

	r.Node("pve1", pvesim.NodeControl{Quorate: new(false)})
	o.Conclude(&ending) // fails the test unless the guest can still be read
	if f := ending.Finding; f.NotDone != "" || f.Looks != host.LooksUntouched {
		t.Errorf("without quorum: got %+v, want a guest that is seen, but proves nothing", f)
	}
}

func TestFindingOnlyUnlocksWhatItsTaskHasLocked(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	o, ending := killAt(r, op.SnapshotRollback, "volume:1")
	if got := ending.Finding.Unlock; got != "qm unlock 107" {
		t.Errorf("after the rollback has died: got %q", got)
	}

	for _, lock := range []string{"", "backup"} {
		r.Sim.EditGuest(107, map[string]string{"lock": lock})
		o.Conclude(&ending)
		if got := ending.Finding.Unlock; got != "" {
			t.Errorf("with the lock %q: got %q", lock, got)
		}
	}
}

// The host refuses qm set for a locked machine.
func TestLockedMachineWithoutIdentityIsUnlockedFirst(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	in := proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)

	for lock, want := range map[string]string{
		"": ": qm set 107 --vmgenid 1", "create": ": qm unlock 107 && qm set 107 --vmgenid 1", "destroyed": ": qm unlock 107 && qm destroy 107",
	} {
		seen := op.Observed{Found: true, Node: "pve1", Type: op.QEMU, VMID: 107, Lock: lock}
		if got := r.Host.LacksIdentity(t.Context(), in, seen); !strings.HasSuffix(got, want) {
			t.Errorf("lock %q: got %q, want it to end with %q", lock, got, want)
		}
	}
}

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
