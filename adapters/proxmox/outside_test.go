package proxmox_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/fault"
	"github.com/writ-pve/writ/domain/outside"
)

// after returns what has ended on a node since a mark, and the new mark.
func after(t *testing.T, r *proxmoxtest.Rig, mark *outside.Mark) (outside.Tasks, *outside.Mark) {
	t.Helper()
	tasks, err := r.Host.TasksAfter(t.Context(), "pve1", mark)
	if err != nil {
		t.Fatal(err)
	}
	return tasks, &tasks.Last
}

func TestTasksAfterShowsWhatWasDestroyed(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	add := func(vmid int, change func(*pvesim.Guest)) {
		t.Helper()
		g := pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Node: "pve1", Name: "web", Disks: []string{"local-lvm:1"}, MACs: []string{""}}
		if change != nil {
			change(&g)
		}
		if _, err := r.Sim.AddGuest(g); err != nil {
			t.Fatal(err)
		}
	}
	add(200, nil)
	add(201, func(g *pvesim.Guest) { g.Kind = pvesim.LXC })
	add(202, func(g *pvesim.Guest) { g.Lock = "backup" })
	add(203, nil)
	backup, err := r.Sim.AddBackup(203, "local")
	if err != nil {
		t.Fatal(err)
	}
	iso := pvesim.Volume{VolID: "local:iso/debian.iso", Node: "pve1", Content: "iso", Format: "iso"}
	if err := r.Sim.AddVolume(iso); err != nil {
		t.Fatal(err)
	}
	tasks, mark := after(t, r, nil)
	if len(tasks.List) > 0 || tasks.Forgot {
		t.Errorf("at the beginning: got %+v, want nothing", tasks)
	}
	content := "/nodes/pve1/storage/%s/content/%s"
	for _, call := range []string{
		"DELETE /nodes/pve1/qemu/200",
		"DELETE /nodes/pve1/lxc/201",
		"DELETE /nodes/pve1/qemu/202", // its task fails, as it is locked
		"POST /nodes/pve1/qemu?vmid=203&force=1&archive=" + backup.VolID,
		"DELETE " + fmt.Sprintf(content, "local", iso.VolID),
		"DELETE " + fmt.Sprintf(content, "local", backup.VolID),
		"DELETE /nodes/pve1/storage/local/prunebackups?prune-backups=keep-last=1",
		"POST /nodes/pve1/qemu/203/status/start",
	} {
		method, target, _ := strings.Cut(call, " ")
		r.AsRoot(method, target)
	}
	tasks, mark = after(t, r, mark)
	var got []string
	for _, task := range tasks.List {
		if task.User != "root@pam!old" || task.Began.IsZero() || task.Ended.Before(task.Began) || task.Failed != "" {
			t.Errorf("got %+v", task)
		}
		got = append(got, fmt.Sprint(task.Target, task.Restores))
	}
	want := []string{"qemu 200 (node pve1) false", "lxc 201 (node pve1) false", "qemu 203 (node pve1) true", fmt.Sprintf("volume %s (node pve1) false", backup.VolID)}
	if !slices.Equal(got, want) || tasks.Read != 8 || tasks.Forgot {
		t.Errorf("got %q of %d tasks, want %q of 8", got, tasks.Read, want)
	}

	r.Fault(fault.Fault{Kind: fault.TaskKill, TaskType: "qmdestroy", Stage: "free:0"})
	r.AsRoot("POST", "/nodes/pve1/qemu/203/status/stop")
	r.AsRoot("DELETE", "/nodes/pve1/qemu/203")
	if tasks, _ = after(t, r, mark); len(tasks.List) != 1 || tasks.List[0].Failed != "unexpected status" {
		t.Errorf("after a killed destroy: got %+v", tasks)
	}
	if tasks, again := after(t, r, &tasks.Last); tasks.Read != 0 || *again != tasks.Last {
		t.Errorf("without a new task: got %+v", tasks)
	}
	r.Sim.RotateTasks("pve1")
	if tasks, _ = after(t, r, mark); !tasks.Forgot || !tasks.From.IsZero() || tasks.Last.UPID != "" {
		t.Errorf("with an empty list: got %+v, want a gap", tasks)
	}
	mark = &outside.Mark{UPID: mark.UPID, Ended: time.Unix(1, 0)}
	r.AsRoot("DELETE", "/nodes/pve1/qemu/202")
	if tasks, _ = after(t, r, mark); !tasks.Forgot || tasks.From.IsZero() || tasks.Read != 1 {
		t.Errorf("with a short list: got %+v, want a gap", tasks)
	}
}

func TestPresentGuestsShowsUnfinishedOnes(t *testing.T) {
	r := proxmoxtest.NewRig(t)
	for i, lock := range []string{"", "create", "backup", "clone"} {
		if _, err := r.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 200 + i, Node: "pve1", Lock: lock}); err != nil {
			t.Fatal(err)
		}
	}
	all, err := r.Host.PresentGuests(t.Context())
	all = slices.DeleteFunc(all, func(g outside.Guest) bool { return !g.Unfinished })
	if err != nil || len(all) != 2 || all[0].VMID != 201 || all[1].VMID != 203 {
		t.Errorf("got %+v, %v, want guests 201 and 203", all, err)
	}
}

// The host leaves out other users' tasks without an error.
func TestNodesOnRequiresTheRightToSeeAllTasks(t *testing.T) {
	r := proxmoxtest.NewRig(t)
	if on, err := r.Host.NodesOn(t.Context()); err != nil || !on["pve1"] || !on["pve2"] {
		t.Errorf("got %v, %v, want both nodes", on, err)
	}
	r.Sim.Revoke("/", "svc@pve")
	if _, err := r.Host.NodesOn(t.Context()); err == nil || !strings.Contains(err.Error(), "Sys.Audit on /nodes") {
		t.Errorf("without the right: got %v", err)
	}
}
