package proxmox_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

func TestTasksAfterShowsTasksThatFailedLate(t *testing.T) {
	const (
		storageLock = "can't lock file '/var/lock/pve-manager/pve-storage-local-lvm' - got timeout"
		guestLock   = "can't lock file '/var/lock/qemu-server/lock-107.conf' - got timeout"
		restore     = "POST /nodes/pve1/qemu?vmid=107&force=1&archive="
		restoreCT   = "POST /nodes/pve1/lxc?vmid=107&force=1&restore=1&storage=local-lvm&ostemplate="
		running     = "unable to restore CT 107 - can't overwrite running container"
	)
	for name, c := range map[string]struct {
		kind              pvesim.Kind
		call, stage, text string
		want              int
	}{
		"destroy after the first volume": {pvesim.LXC, "DELETE /nodes/pve1/lxc/107", cluster.StageFree + "1", storageLock, 1},
		"restore after the old disks":    {pvesim.QEMU, restore, cluster.StageAllocate + "0", storageLock, 1},
		"restore before any change":      {pvesim.QEMU, restore, cluster.StageStart, guestLock, 0},
		"restore of a running container": {pvesim.LXC, restoreCT, cluster.StageStart, running, 0},
		"thin pool after its removal": {
			pvesim.QEMU, "DELETE /nodes/pve1/disks/lvmthin/data?volume-group=vg2&cleanup-disks=1",
			cluster.StageCheck, "no such volume group 'vg2'", 1,
		},
		"missing volume group": {
			pvesim.QEMU, "DELETE /nodes/pve1/disks/lvm/vg1", cluster.StageDestroy, "no such volume group 'vg1'", 0,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Pools()
			r.Guest(c.kind)
			method, target, _ := strings.Cut(c.call, " ")
			if c.call == restore || c.call == restoreCT {
				target += r.Backup(107)
			}
			_, mark := after(t, r.Rig, nil)
			failed := r.Fault(cluster.Fault{Kind: cluster.TaskFail, Stage: c.stage, Text: c.text})
			r.AsRoot(method, target)
			if tasks, _ := after(t, r.Rig, mark); len(tasks.List) != c.want || failed.Hits() != 1 {
				t.Errorf("got %+v after %d failures, want %d tasks after one", tasks.List, failed.Hits(), c.want)
			}
		})
	}
}
