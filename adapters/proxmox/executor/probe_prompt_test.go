package executor_test

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

const lockFileTimeout = "can't lock file '/var/lock/qemu-server/lock-107.conf' - got timeout"

// failUntouched runs an op whose task fails before it changes anything.
func failUntouched(r *proxmoxtest.ClassRig, in op.Intent, text string) (*proxmoxtest.Order, proxmoxtest.Ending) {
	o := r.Order(in)
	r.Fault(cluster.Fault{Kind: cluster.TaskFail, Stage: cluster.StageStart, Text: text})
	return o, o.Play()
}

// lookAfter probes again, as if so much time had passed since the last look.
func lookAfter(r *proxmoxtest.ClassRig, o *proxmoxtest.Order, e *proxmoxtest.Ending, passed time.Duration) {
	r.Shift.Add(int64(passed))
	o.L.At = o.L.At.Add(-passed)
	o.Conclude(e)
}

// newStillRig returns a rig whose nodes' clocks only move with its Shift, so that a slow machine can't make a look late.
func newStillRig(t *testing.T, ownToken bool) *proxmoxtest.ClassRig {
	start := time.Now()
	return proxmoxtest.NewClassRig(t, ownToken, func(o *pvesim.Options) {
		shifted := o.Now
		o.Now = func() time.Time { return start.Add(time.Until(shifted()).Round(time.Second)) }
	})
}

func TestUntouchedTargetOnlyProvesNoEffectPromptly(t *testing.T) {
	slowtest.OnlyInCI(t)
	const early, late = "VM is locked (backup)", "an unknown error"
	guest := func(r *proxmoxtest.ClassRig, class op.Class) op.Intent {
		in := r.Fit(class, pvesim.QEMU)
		r.Sim.PowerGuest(107, false)
		return in
	}
	image := func(r *proxmoxtest.ClassRig, _ op.Class) op.Intent {
		r.Volume(pvesim.Volume{VolID: "local:iso/old.iso", Content: "iso", Format: "iso"})
		return proxmoxtest.DeletionOf("local:iso/old.iso")
	}

	for name, c := range map[string]struct {
		class  op.Class
		intent func(*proxmoxtest.ClassRig, op.Class) op.Intent
		text   string
		limit  time.Duration // 0 if the time doesn't matter
	}{
		"destroy":                 {op.GuestDestroy, guest, late, 15 * time.Second},
		"restore":                 {op.RestoreOverwrite, guest, late, 15 * time.Second},
		"volume":                  {op.VolumeDelete, image, late, 15 * time.Second},
		"backup":                  {op.BackupDelete, (*proxmoxtest.ClassRig).OneOf, late, 15 * time.Second},
		"rollback":                {op.SnapshotRollback, guest, lockFileTimeout, 4 * time.Second},
		"rollback of a locked VM": {op.SnapshotRollback, guest, early, 0},
		"deletion of a snapshot":  {op.SnapshotDelete, guest, late, 0},
		"error before any effect": {op.GuestDestroy, guest, early, 0},
	} {
		for _, ownToken := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/own token %t", name, ownToken), func(t *testing.T) {
				r := newStillRig(t, ownToken)
				o, ending := failUntouched(r, c.intent(r, c.class), c.text)
				if c.class == op.RestoreOverwrite {
					r.Sim.EditGuest(107, map[string]string{"lock": ""})
				}

				lookAfter(r, o, &ending, cmp.Or(c.limit, time.Hour)-time.Second)
				ending.Want(t, "none", op.EffectNone)
				if c.limit == 0 {
					return
				}

				lookAfter(r, o, &ending, time.Second)
				wantLate(t, ending.Finding)
				lookAfter(r, o, &ending, -time.Minute) // the clock was set back
				wantLate(t, ending.Finding)
			})
		}
	}
}

func wantLate(t *testing.T, f host.Finding) {
	t.Helper()
	if f.Evidence.Effect != op.EffectUnknown || !f.MayBeRepaired || f.MayStillAct {
		t.Errorf("got %+v, want an unknown effect that ends the op", f)
	}
}

func TestLookIsLateIfTheTaskIsNotListed(t *testing.T) {
	proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
		o, ending := failUntouched(r, r.Fit(op.GuestDestroy, pvesim.QEMU), "an unknown error")
		r.Sim.RotateTasks("pve1")

		o.Conclude(&ending)
		wantLate(t, ending.Finding)
	})
}

func TestOnlyTimeoutOnTheGuestsLockAllowsAPromptLook(t *testing.T) {
	for text, want := range map[string]op.Effect{
		lockFileTimeout: op.EffectNone,

		"command 'lvconvert' failed: got timeout": op.EffectUnknown,
		"received interrupt":                      op.EffectUnknown,
		"an unknown error":                        op.EffectUnknown,
		"can't lock file '/var/lock/qemu-server/lock-108.conf' - got timeout":         op.EffectUnknown,
		"can't lock file '/var/lock/pve-manager/pve-storage-local-lvm' - got timeout": op.EffectUnknown,
	} {
		t.Run(text, func(t *testing.T) {
			r := newStillRig(t, true)
			in := r.Fit(op.SnapshotRollback, pvesim.QEMU)
			r.Sim.PowerGuest(107, false)
			o, ending := failUntouched(r, in, text)

			r.Node("pve1", pvesim.NodeControl{Up: new(false)}) // which rules out leftover processes
			r.Node("pve1", pvesim.NodeControl{Up: new(true)})

			o.Conclude(&ending)
			ending.Want(t, "none", want)
			if ending.Finding.MayBeRepaired != (want == op.EffectUnknown) {
				t.Errorf("got %+v, want the op to end", ending.Finding)
			}
		})
	}
}

// With a shared token, the task of another op on the same target looks like the attempt's.
func TestSharedTokenDoesNotMixUpFailures(t *testing.T) {
	r := newStillRig(t, false)
	in := r.Fit(op.GuestDestroy, pvesim.QEMU)
	first, firstEnding := failUntouched(r, in, "an unknown error")
	lookAfter(r, first, &firstEnding, 8*time.Second)

	r.Asked = len(r.Sim.Requests())
	second, secondEnding := failUntouched(r, in, "an unknown error")
	lookAfter(r, second, &secondEnding, 8*time.Second)
	secondEnding.Want(t, "none", op.EffectNone)

	first.L.At = first.L.At.Add(-8 * time.Second)
	first.Conclude(&firstEnding)
	wantLate(t, firstEnding.Finding)
}
