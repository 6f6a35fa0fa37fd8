package executor_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

func TestFailedOpIsNotCreditedWithLaterEffect(t *testing.T) {
	wipe := func(r *proxmoxtest.ClassRig) op.Intent {
		r.Pools()
		return proxmoxtest.WipeOf(proxmoxtest.DirPool, proxmoxtest.WithCleanup)
	}
	destroy := func(r *proxmoxtest.ClassRig) op.Intent { return r.Fit(op.GuestDestroy, pvesim.QEMU) }
	deletion := func(r *proxmoxtest.ClassRig) op.Intent {
		r.Volume(pvesim.Volume{VolID: "local:iso/stays.iso", Content: "iso", Format: "iso"})
		return proxmoxtest.BackupDeletionOf(r.OldBackup().L.Target.Volume)
	}

	for name, c := range map[string]struct {
		intent     func(*proxmoxtest.ClassRig) op.Intent
		task, text string
		want       op.Effect
	}{
		"busy mount":       {wipe, "dirremove", "command 'systemctl stop mnt-pve-big.mount' failed: exit code 1", op.EffectNone},
		"refused deletion": {deletion, "imgdel", "proxmox-backup-client failed: Error: cannot remove protected snapshot", op.EffectNone},
		"wipe":             {wipe, "dirremove", "an unknown error", op.EffectUnknown},
		"destroy":          {destroy, "qmdestroy", "an unknown error", op.EffectUnknown},
		"deletion":         {deletion, "imgdel", "an unknown error", op.EffectUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				first := r.Order(c.intent(r))
				r.Fault(cluster.Fault{Kind: cluster.TaskFail, TaskType: c.task, Text: c.text})
				ending := first.Play()

				r.AsRoot(first.L.Request.Method, first.L.Request.Path)

				first.Conclude(&ending)
				ending.Want(t, "none", c.want)
			})
		})
	}
}
