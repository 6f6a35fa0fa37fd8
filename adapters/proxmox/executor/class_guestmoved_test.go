package executor_test

import (
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

// When HA recovers a guest, its disks stay on the failed node.
func TestProbeAfterHARecovery(t *testing.T) {
	takeOver := func(r *proxmoxtest.ClassRig) {
		disks := slices.DeleteFunc(r.Sim.Volumes(), func(v pvesim.Volume) bool { return v.VMID != 107 || v.Content != "images" })
		r.Add(r.Sim.MoveGuest(107, "pve2"))
		for _, v := range disks {
			r.Sim.DropVolume("pve2", v.VolID)
			r.Add(r.Sim.AddVolume(v))
		}
	}
	for name, order := range map[string]func(*proxmoxtest.ClassRig) *proxmoxtest.Order{
		"destroy": func(r *proxmoxtest.ClassRig) *proxmoxtest.Order {
			r.Guest(pvesim.QEMU)
			return r.Order(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU))
		},
		"restore": func(r *proxmoxtest.ClassRig) *proxmoxtest.Order { return r.Restore(pvesim.QEMU) },
	} {
		t.Run(name, func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				o := order(r)
				r.Fault(cluster.Fault{Kind: cluster.TaskKill, VMID: 107, Stage: cluster.StageStart})
				upid, err := o.Launch(t.Context())
				r.Sim.EditGuest(107, map[string]string{"lock": ""})
				takeOver(r)
				o.Settle(upid, err).Want(t, "none", op.EffectUnknown,
					"they may be on node pve1, where it was: local-lvm:vm-107-disk-0, local-lvm:vm-107-disk-1")
			})
		})
	}
}

func TestMigrationBeforeDestroyLeavesNoDoubt(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Guest(pvesim.QEMU)
	r.Add(r.Sim.MoveGuest(107, "pve2"))
	r.Add(r.Sim.MoveGuest(107, "pve1"))
	r.Shift.Add(int64(3 * time.Second))

	o := r.Order(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU))
	r.Fault(cluster.Fault{Kind: cluster.TaskKill, VMID: 107, Stage: cluster.StageEnd})
	upid, err := o.Launch(t.Context())
	o.Settle(upid, err).Want(t, "none", op.EffectDone)
}

// After a migration to another cluster, only the task shows that the guest wasn't destroyed.
func TestProbeAfterRemoteMigration(t *testing.T) {
	for _, kind := range proxmoxtest.Kinds {
		for name, order := range map[string]func(*proxmoxtest.ClassRig) *proxmoxtest.Order{
			"destroy": func(r *proxmoxtest.ClassRig) *proxmoxtest.Order {
				r.Guest(kind)
				return r.Order(proxmoxtest.GuestIntent(op.GuestDestroy, kind))
			},
			"restore": func(r *proxmoxtest.ClassRig) *proxmoxtest.Order { return r.Restore(kind) },
		} {
			t.Run(name+" of "+string(kind), func(t *testing.T) {
				proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
					o := order(r)
					r.Fault(cluster.Fault{Kind: cluster.TaskKill, VMID: 107, Stage: cluster.StageStart})
					upid, err := o.Launch(t.Context())
					r.Add(r.Sim.MoveGuest(107, "pve2"))
					r.Sim.DestroyGuest(107)
					o.Settle(upid, err).Want(t, "none", op.EffectUnknown)
				})
			})
		}
	}
}
