package proxmox_test

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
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
	want := []string{
		"qemu 200 (node pve1) false", "lxc 201 (node pve1) false", "qemu 203 (node pve1) true",
		fmt.Sprintf("volume %s (node pve1) false", backup.VolID),
	}
	if !slices.Equal(got, want) || tasks.Read != 8 || tasks.Forgot {
		t.Errorf("got %q of %d tasks, want %q of 8", got, tasks.Read, want)
	}

	r.Fault(cluster.Fault{Kind: cluster.TaskKill, TaskType: "qmdestroy", Stage: "free:0"})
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

// lostVolumes returns the volumes that the tasks of a node have deleted.
func lostVolumes(t *testing.T, r *proxmoxtest.Rig, node string) (lost []string) {
	t.Helper()
	tasks, err := r.Host.TasksAfter(t.Context(), node, &outside.Mark{})
	if err != nil {
		t.Fatal(err)
	}
	for _, task := range tasks.List {
		if task.Target.Volume != "" {
			lost = append(lost, task.Target.Volume)
		}
	}
	return lost
}

func TestDeletingAMissingVolumeLosesNothing(t *testing.T) {
	for typ, name := range map[string]string{
		"dir": "300/vm-300-disk-0.qcow2", "nfs": "backup/vzdump-qemu-300-2026_01_02-03_04_05.vma.zst",
		"lvmthin": "vm-300-disk-0", "lvm": "vm-300-disk-0",
		"pbs": "backup/vm/300/2026-01-02T03:04:05Z", "btrfs": "300/vm-300-disk-0.raw", "rbd": "vm-300-disk-0",
	} {
		t.Run(typ, func(t *testing.T) {
			r := proxmoxtest.NewAttemptRig(t)
			r.Sim.AddStorage(pvesim.Storage{ID: "st", Type: typ, Content: []string{"images", "backup"}})
			path := "/nodes/pve1/storage/st/content/st:" + name
			r.AsRoot("DELETE", path)
			if lost := lostVolumes(t, r, "pve1"); lost != nil {
				t.Errorf("without the volume: got %q, want no loss", lost)
			}
			if err := r.Sim.AddVolume(pvesim.Volume{VolID: "st:" + name, Node: "pve1", VMID: 300, Size: 512}); err != nil {
				t.Fatal(err)
			}
			r.AsRoot("DELETE", path)
			if lost := lostVolumes(t, r, "pve1"); !slices.Equal(lost, []string{"st:" + name}) {
				t.Errorf("with the volume: got %q, want it lost", lost)
			}
		})
	}
}

func TestDeletionThatBackupServerRefusesLosesNothing(t *testing.T) {
	for text, losses := range map[string]int{
		`cannot remove protected snapshot`:                                                              0,
		`permission check failed - missing Datastore.Modify|Datastore.Prune`:                            0,
		`unable to open snapshot directory "/a/vm/300" for locking - ENOENT: No such file or directory`: 0,
		`unable to acquire lock on snapshot directory "/a/vm/300" - possibly running or in use`:         0,
		`datastore 'a' is in read-only maintenance mode: `:                                              0,
		`connection reset`: 1,

		// Version 4.
		`failed to delete snapshot - cannot remove protected snapshot`:                                                0,
		`failed to delete snapshot - while destroying snapshot "/a/vm/300": unable to acquire snapshot lock "/run/a"`: 0,
		`datastore 'a' is unavailable: read-only maintenance mode: new disks`:                                         0,
		`failed to delete snapshot - removing backup snapshot "/a/vm/300" failed - Input/output error`:                1,
	} {
		r := proxmoxtest.NewAttemptRig(t)
		r.Sim.AddStorage(pvesim.Storage{ID: "st", Type: "pbs", Content: []string{"backup"}})
		r.Fault(cluster.Fault{Kind: cluster.TaskFail, TaskType: "imgdel", Text: "proxmox-backup-client failed: Error: " + text})

		r.AsRoot("DELETE", "/nodes/pve1/storage/st/content/st:backup/vm/300/2026-01-02T03:04:05Z")
		if lost := lostVolumes(t, r, "pve1"); len(lost) != losses {
			t.Errorf("%s: got %q, want %d losses", text, lost, losses)
		}
	}
}

// The logs on ZFS are all the same.
func TestDeletingAMissingDatasetLosesNothing(t *testing.T) {
	const volid = "st:vm-107-disk-7"
	create := func(r *proxmoxtest.ClassRig) { r.Volume(pvesim.Volume{VolID: volid, VMID: 107}) }
	nothing := func(*proxmoxtest.ClassRig) {}
	for name, c := range map[string]struct {
		before, since func(*proxmoxtest.ClassRig) // the list
		age           time.Duration
		lost          bool
	}{
		"it never existed":              {nothing, nothing, 5 * time.Minute, false},
		"its guest has other disks":     {func(r *proxmoxtest.ClassRig) { r.Guest(pvesim.QEMU) }, nothing, 5 * time.Minute, false},
		"it was listed":                 {create, nothing, 5 * time.Minute, true},
		"the list may be from after it": {nothing, create, time.Second, true},
		"the list is old":               {nothing, create, time.Hour, true},
		"its guest has got it since then": {nothing, func(r *proxmoxtest.ClassRig) {
			r.Guest(pvesim.QEMU)
			create(r)
			r.Sim.EditGuest(107, map[string]string{"unused0": volid})
		}, 5 * time.Minute, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Sim.AddStorage(pvesim.Storage{ID: "st", Type: "zfspool", Content: []string{"images"}})
			c.before(r)
			after(t, r.Rig, nil)
			c.since(r)
			r.Shift.Store(int64(c.age))
			r.AsRoot("DELETE", "/nodes/pve1/storage/st/content/"+volid)
			if lost := lostVolumes(t, r.Rig, "pve1"); (lost != nil) != c.lost {
				t.Errorf("got %q, want a loss: %t", lost, c.lost)
			}
		})
	}
}

func TestAbortedMigrationLosesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		running bool
		fault   cluster.FaultKind
	}{
		"cancelled": {false, cluster.TaskHold}, "failed": {false, cluster.TaskFail},
		"cancelled while the guest runs": {true, cluster.TaskHold},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewAttemptRig(t)
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Running, g.Disks = c.running, []string{"local:1", "local-lvm:1"} })
			const migrate = "/nodes/pve1/qemu/107/migrate?target=pve2&online=1&with-local-disks=1"
			r.Fault(cluster.Fault{Kind: c.fault, TaskType: "qmigrate", Stage: cluster.StageAct, Text: "no space left"})
			r.AsRoot("POST", migrate)
			for _, running := range r.Sim.Running() {
				r.AsRoot("DELETE", "/nodes/pve1/tasks/"+running.UPID)
			}
			if rows, err := r.Host.ListTasks(t.Context(), "pve2", url.Values{"typefilter": {"imgdel"}}); err != nil || len(rows) != 2 {
				t.Fatalf("the clean-up: got %+v, %v, want two tasks", rows, err)
			}
			if lost := lostVolumes(t, r, "pve2"); lost != nil {
				t.Errorf("got %q, want no loss", lost)
			}

			// What root deletes around that time still counts.
			const other = "local-lvm:vm-107-disk-7"
			if err := r.Sim.AddVolume(pvesim.Volume{VolID: other, Node: "pve2", VMID: 107, Size: 512}); err != nil {
				t.Fatal(err)
			}
			ticket, csrf := r.Sim.Ticket("root@pam")
			free := func(node, volid string) {
				r.Sim.Do(t.Context(), pvesim.Request{
					Method: "DELETE", Path: "/api2/json/nodes/" + node + "/storage/local-lvm/content/" + volid,
					Header: http.Header{"Cookie": {"PVEAuthCookie=" + ticket}, "Csrfpreventiontoken": {csrf}},
				})
			}
			free("pve2", other)
			if lost := lostVolumes(t, r, "pve2"); !slices.Equal(lost, []string{other}) {
				t.Errorf("another volume on the target: got %q, want it lost", lost)
			}
			const own = "local-lvm:vm-107-disk-0"
			r.AsRoot("POST", migrate)
			free("pve2", own)
			if lost := lostVolumes(t, r, "pve2"); len(lost) == 0 || lost[len(lost)-1] != own {
				t.Errorf("the guest's disk after a second migration: got %q, want it lost", lost)
			}

			tasks := string(r.AsRoot("GET", "/nodes/pve1/tasks?typefilter=qmigrate&source=all"))
			r.Fault(cluster.Fault{
				Kind: cluster.FaultAnswer, Path: "/nodes/pve1/tasks", Status: 200, Times: -1,
				Body: strings.ReplaceAll(tasks, `"OK"`, `"WARNINGS: 1"`),
			})
			if lost := lostVolumes(t, r, "pve2"); !slices.Contains(lost, own) {
				t.Errorf("the guest's disk after a second migration with warnings: got %q, want it lost", lost)
			}
		})
	}
}

func TestKilledMigrationLosesNothing(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	r.Fault(cluster.Fault{Kind: cluster.TaskFail, TaskType: "qmigrate", Stage: cluster.StageAct, Text: "received interrupt"})
	r.Fault(cluster.Fault{Kind: cluster.TaskKill, TaskType: "qmigrate", Stage: cluster.StageCleanup})
	r.AsRoot("POST", "/nodes/pve1/qemu/107/migrate?target=pve2")
	rows, err := r.Host.ListTasks(t.Context(), "pve2", url.Values{"typefilter": {"imgdel"}})
	if err != nil || len(rows) != 1 || rows[0].Status != "broken pipe " {
		t.Fatalf("the clean-up: got %+v, %v, want one task with a broken pipe", rows, err)
	}
	if lost := lostVolumes(t, r, "pve2"); lost != nil {
		t.Errorf("got %q, want no loss", lost)
	}

	migrations, err := r.Host.ListTasks(t.Context(), "pve1", url.Values{"typefilter": {"qmigrate"}})
	if err != nil {
		t.Fatal(err)
	}
	r.Sim.ForgetTask(migrations[0].UPID)
	if lost := lostVolumes(t, r, "pve2"); len(lost) != 1 {
		t.Errorf("without a migration that explains it: got %q, want a loss", lost)
	}
}
