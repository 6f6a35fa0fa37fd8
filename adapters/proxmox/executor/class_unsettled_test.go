package executor_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

// These errors usually come before any change, but the host raises them later, too.
func TestLateErrorOfRestoreIsNoProof(t *testing.T) {
	for name, c := range map[string]struct {
		kind        pvesim.Kind
		stage, text string
	}{
		"the rights for a network": {pvesim.QEMU, cluster.StageConfig, "Permission check failed (/sdn/zones/localnetwork/vmbr0, SDN.Use)"},
		"a new disk is missing":    {pvesim.QEMU, cluster.StageExtract, "volume 'local-lvm:vm-107-disk-0' does not exist"},
		"the archive is missing":   {pvesim.LXC, cluster.StageExtract, "volume 'local:backup/a.tar' does not exist"},
	} {
		t.Run(name, func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				o := r.Restore(c.kind)
				r.Fault(cluster.Fault{Kind: cluster.TaskFail, VMID: 107, Stage: c.stage, Text: c.text})
				o.Play().Want(t, "none", op.EffectPartial, c.text, "the guest that was there is lost")
			})
		})
	}
}

func TestLateErrorOfRollbackIsNoProof(t *testing.T) {
	for kind, text := range map[pvesim.Kind]string{
		pvesim.QEMU: "can't rollback, 's' is not most recent snapshot on 'tank:vm-107-disk-1'",
		pvesim.LXC:  "can't rollback, snapshot 's' does not exist on 'tank:subvol-107-disk-1'",
	} {
		proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
			o := r.Order(r.Live(op.SnapshotRollback, kind))
			r.Fault(cluster.Fault{Kind: cluster.TaskFail, VMID: 107, Stage: cluster.StageVolume + "1", Text: text})
			o.Play().Want(t, "none", op.EffectPartial, "locked (rollback)")
		})
	}
}

func TestMachineInRestoreIsNotSettled(t *testing.T) {
	for name, vmid := range map[string]string{"under a new VMID": "108", "over a guest": "107"} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Guest(pvesim.QEMU)
			held := r.Fault(cluster.Fault{Kind: cluster.TaskHold, TaskType: "qmrestore", Stage: cluster.StageExtract})
			r.AsRoot("POST", "/nodes/pve1/qemu?force=1&storage=local-lvm&vmid="+vmid+"&archive="+r.Backup(107))
			if got := string(r.AsRoot("GET", "/nodes/pve1/qemu/"+vmid+"/config")); strings.Contains(got, "lock") ||
				!strings.Contains(got, "128") {
				t.Fatalf("the host has %s, want a stub without a lock", got)
			}
			disk := op.Intent{Class: op.VolumeDelete, Target: op.Target{Node: "pve1", Volume: "local-lvm:vm-" + vmid + "-disk-0"}}
			if _, got := r.Look(disk); !strings.Contains(got, "is being restored") {
				t.Errorf("deleting its disk: got %q, want the restore as an obstacle", got)
			}
			if v, err := r.Host.ReadVolumeUsers(t.Context(), "pve1", disk.Target.Volume); err != nil || !v.OtherUsers {
				t.Errorf("users of its disk: got %+v, %v; want one that is not a guest", v, err)
			}
			destroy := proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)
			if vmid == "108" {
				destroy.Target = proxmoxtest.Target(op.QEMU, 108)
			}
			if got := r.Plan(destroy).Obstacles.String(); !strings.Contains(got, "If it is being restored") {
				t.Errorf("destroying it: got %q, want an obstacle", got)
			}
			held.Release()
			if _, got := r.Look(disk); strings.Contains(got, "is being restored") {
				t.Errorf("after the restore: got %q", got)
			}
		})
	}
}

func TestUnfinishedBackupIsNoBackup(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Sim.AddStorage(pvesim.Storage{ID: "pbs", Type: "pbs", Content: []string{"backup"}})
	r.Guest(pvesim.QEMU)
	held := r.Fault(cluster.Fault{Kind: cluster.TaskHold, TaskType: "vzdump", Stage: cluster.StageStore})
	r.AsRoot("POST", "/nodes/pve1/vzdump?vmid=107&storage=pbs")
	rows, err := r.Host.ListVolumes(t.Context(), "pve1", "pbs")
	if err != nil || len(rows) != 1 || *rows[0].Size != 1 {
		t.Fatalf("the host lists %+v, %v, want one backup of size 1", rows, err)
	}
	for _, finished := range []bool{false, true} {
		_, obstacles := r.Look(proxmoxtest.RestoreOf(pvesim.QEMU, rows[0].VolID))
		if strings.Contains(obstacles, "is not finished") == finished {
			t.Errorf("finished: %t; restoring it: got %q", finished, obstacles)
		}
		plan := r.Plan(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU))
		if strings.Contains(fmt.Sprintf("%+v", plan), rows[0].VolID) != finished {
			t.Errorf("finished: %t; the plan of a destroy: got %+v", finished, plan)
		}
		held.Release()
	}
}
