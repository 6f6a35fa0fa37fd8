package executor_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func release93(o *pvesim.Options) { o.Release = "9.3" }

func TestRestoreOfAnotherGuestsBackup(t *testing.T) {
	for _, kind := range proxmoxtest.Kinds {
		t.Run(string(kind)+" without the signed choice", func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true, release93)
			r.Restore(kind).Play().Want(t, "none", op.EffectNone, "backup belongs to another guest")
			if g, _ := r.Sim.Guest(107); g.Lock != "" || g.Name != "web" {
				t.Errorf("guest: got %+v, want it as it was", g)
			}
		})
		t.Run(string(kind)+" with it", func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true, release93)
			r.Guest(kind)
			r.Guest(kind, func(g *pvesim.Guest) { g.VMID, g.Name, g.Disks = 106, "saved", []string{"local-lvm:1"} })
			in := proxmoxtest.RestoreOf(kind, r.Backup(106))
			in.Params.AllowIdentityMismatch = new(true)
			r.Order(in).Play().Want(t, "none", op.EffectDone)
		})
	}
}

func TestRollbackSendsTheChoiceToSetTheClock(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true, release93)
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Snapshots = []string{proxmoxtest.Before} })
	in := proxmoxtest.GuestIntent(op.SnapshotRollback, pvesim.QEMU)
	in.Params.Snapshot, in.Params.SyncTimeOnResume = proxmoxtest.Before, new(false)
	o := r.Order(in)
	if query := o.L.Request.Query; !strings.Contains(query, "sync-time-on-resume=0") {
		t.Errorf("query: got %q, want the signed choice", query)
	}
	o.Play().Want(t, "none", op.EffectDone)
}

// withSetupsRights returns a cluster of 9.3 on which writ only has the rights for one class.
func withSetupsRights(t *testing.T, class op.Class) *proxmoxtest.ClassRig {
	t.Helper()
	r := proxmoxtest.NewClassRig(t, true)
	r.SetUp(map[op.Class]access.Reach{class: {Guests: true}})
	return r
}

// orderRollback adds a guest with a snapshot, and orders its rollback without start.
func orderRollback(r *proxmoxtest.ClassRig, kind pvesim.Kind, running bool) *proxmoxtest.Order {
	r.T.Helper()
	r.Guest(kind, func(g *pvesim.Guest) { g.Snapshots, g.Running = []string{proxmoxtest.Before}, running })

	in := proxmoxtest.GuestIntent(op.SnapshotRollback, kind)
	in.Params.Snapshot = proxmoxtest.Before
	return r.Order(in)
}

func TestRunningGuestIsRolledBackWithSetupsRights(t *testing.T) {
	for _, kind := range proxmoxtest.Kinds {
		t.Run(string(kind), func(t *testing.T) {
			orderRollback(withSetupsRights(t, op.SnapshotRollback), kind, true).Play().Want(t, "none", op.EffectDone)
		})
	}
}

func TestStoppedGuestIsRolledBackWithoutTheRightToStopIt(t *testing.T) {
	for name, takeAway := range map[string]func(*proxmoxtest.ClassRig){
		"the service user lacks it": func(r *proxmoxtest.ClassRig) {
			r.Sim.AddRole("WritService", "VM.Allocate", "VM.Config.Options", "VM.Snapshot.Rollback")
		},
		"its role is missing": func(r *proxmoxtest.ClassRig) { r.AsRoot("DELETE", "/access/roles/WritAttempt-VM.PowerMgmt") },
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true, release93)
			takeAway(r)
			orderRollback(r, pvesim.QEMU, false).Play().Want(t, "none", op.EffectDone)
		})
	}
}

func TestRefusalsBeforeAnyChangeAreDefinite(t *testing.T) {
	for name, lose := range map[string]func(*proxmoxtest.ClassRig){
		"snapshot '" + proxmoxtest.Before + "' does not exist": func(r *proxmoxtest.ClassRig) {
			r.AsRoot("DELETE", "/nodes/pve1/qemu/107/snapshot/"+proxmoxtest.Before)
		},
		"107.conf' does not exist": func(r *proxmoxtest.ClassRig) { r.Add(r.Sim.MoveGuest(107, "pve2")) },
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true, release93)
			e := orderRollback(r, pvesim.QEMU, false).PlayAfter(func() { lose(r) })
			wantDefinite(t, e, name)
		})
	}

	for _, kind := range proxmoxtest.Kinds {
		t.Run(string(kind)+" can't record its VMID", func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true, release93)
			r.Sim.SetOption("next-id", "unique=1")
			o := r.Restore(kind)

			release, _ := r.Sim.HoldUsedVMIDs()
			defer release()
			wantDefinite(t, o.Play(), "unable to record guest ID 107")
		})

		t.Run(string(kind)+" already exists", func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true, release93)
			o := r.Restore(kind)

			text := fmt.Sprintf("unable to restore %s 107 - %[1]s 107 already exists", kind.Word())
			r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Method: "POST", Path: o.L.Request.Path, Status: 500, Reason: text})
			wantDefinite(t, o.Play(), text)
		})
	}
}

func wantDefinite(t *testing.T, e proxmoxtest.Ending, text string) {
	t.Helper()
	proxmoxtest.WantKind(t, e.Err, "definite")
	if !strings.Contains(fmt.Sprint(e.Err), text) {
		t.Errorf("got %v, want %q", e.Err, text)
	}
}

// A rollback's task reads the configuration again after it has rolled the volumes back.
func TestRollbacksRefusalsProveNothingAtTheEndOfItsTask(t *testing.T) {
	for _, text := range []string{
		"snapshot '" + proxmoxtest.Before + "' does not exist", "Configuration file 'nodes/pve1/qemu-server/107.conf' does not exist",
	} {
		r := proxmoxtest.NewClassRig(t, true, release93)
		o := orderRollback(r, pvesim.QEMU, false)

		r.Fault(cluster.Fault{Kind: cluster.TaskFail, TaskType: "qmrollback", Stage: cluster.StageFinish, Text: text})
		o.Play().Want(t, "none", op.EffectPartial)
	}
}

// ownRestore adds a container with a volume on thick LVM, and returns the restore of its own backup.
func ownRestore(r *proxmoxtest.ClassRig) op.Intent {
	r.T.Helper()
	r.Sim.AddStorage(pvesim.Storage{ID: "san", Type: "lvm", Content: []string{"images", "rootdir"}})
	r.Guest(pvesim.LXC, func(g *pvesim.Guest) { g.Disks = []string{"local-lvm:1", "local-lvm:1", "san:1"} })
	return proxmoxtest.RestoreOf(pvesim.LXC, r.Backup(107))
}

const volumeOnSAN = "san:vm-107-disk-0"

func TestProtectionStopsContainersRestoreUnderItsLock(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true, release93)
	protect := func() { r.Sim.EditGuest(107, map[string]string{"protection": "1"}) }

	r.Order(ownRestore(r)).PlayAt(cluster.StageCheck, protect).Want(t, "none", op.EffectNone, "protection mode enabled")
}

func TestLockTimeoutOnlyProvesNoLossIfVolumesAreThere(t *testing.T) {
	const timeout = "can't lock file '/run/lock/lxc/pve-config-107.lock' - got timeout"
	for stage, says := range map[string]string{
		cluster.StageFree + "0": "nothing is lost",
		cluster.StageStub:       "the guest that was there is lost",
	} {
		t.Run(stage, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true, release93)
			o := r.Order(ownRestore(r))

			r.Fault(cluster.Fault{Kind: cluster.TaskFail, TaskType: "vzrestore", Stage: stage, Text: timeout})
			o.Play().Want(t, "none", op.EffectPartial, says, "pct unlock 107")
		})
	}
}

func TestContainerWithMissingVolumeIsOnlyRestoredOnNodeOf93(t *testing.T) {
	nodeAnswers := func(status int, body string) func(*proxmoxtest.ClassRig) {
		return func(r *proxmoxtest.ClassRig) {
			r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/nodes/pve1/status", Status: status, Body: body, Times: -1})
		}
	}

	for name, c := range map[string]struct {
		change  func(*proxmoxtest.ClassRig)
		refusal string
	}{
		"9.3":                 {func(*proxmoxtest.ClassRig) {}, ""},
		"only its node lags":  {nodeAnswers(http.StatusOK, `{"data":{"pveversion":"pve-manager/9.2.11/14a22df3"}}`), "may fail to delete"},
		"an unknown version":  {nodeAnswers(http.StatusOK, `{"data":{}}`), "may fail to delete"},
		"no answer":           {nodeAnswers(596, ""), "may fail to delete"},
		"a name for new ones": {func(r *proxmoxtest.ClassRig) { r.Sim.DropVolume("pve1", "local-lvm:vm-107-disk-1") }, "if it gets that name"},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true, release93)
			in := ownRestore(r)
			r.Sim.DropVolume("pve1", volumeOnSAN)
			c.change(r)

			obstacles := fmt.Sprint(r.Plan(in).Obstacles)
			if strings.Contains(obstacles, "is missing") != (c.refusal != "") || !strings.Contains(obstacles, c.refusal) {
				t.Fatalf("got the obstacles %s, want %q", obstacles, c.refusal)
			}
			if c.refusal == "" {
				r.Order(in).Play().Want(t, "none", op.EffectDone, "WARNINGS: 1")
			}
		})
	}
}

func TestContainersStubNeedsAHostname(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true, release93)
	in := ownRestore(r)
	r.Fault(cluster.Fault{Kind: cluster.VolumeStuck, Volume: volumeOnSAN, Times: -1})
	r.Fault(cluster.Fault{Kind: cluster.TaskFail, TaskType: "vzrestore", Stage: cluster.StageExtract})

	const advice = "pct set 107 --hostname"
	r.Order(in).Play().Want(t, "none", op.EffectPartial, "a stub", advice, volumeOnSAN)
	if obstacles := fmt.Sprint(r.Plan(in).Obstacles); !strings.Contains(obstacles, "pct unlock 107 && "+advice) {
		t.Errorf("got the obstacles %s, want the same advice", obstacles)
	}

	r.Sim.EditGuest(107, map[string]string{"lock": "", "hostname": "stub"})
	if obstacles := r.Plan(in).Obstacles; len(obstacles) > 0 {
		t.Errorf("after the advice: got the obstacles %s", obstacles)
	}
}

func TestContainersDestroyNamesTheVolumeThatOnlyCausedAWarning(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true, release93)
	ownRestore(r)
	r.Fault(cluster.Fault{Kind: cluster.VolumeStuck, Volume: volumeOnSAN, Times: -1})

	e := r.Order(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.LXC)).Play()
	if e.Task.ExitStatus != "WARNINGS: 1" || fmt.Sprint(e.Finding.Residue) != "["+volumeOnSAN+"]" {
		t.Errorf("got %q and %+v, want a warning, and the volume that stays", e.Task.ExitStatus, e.Finding)
	}
}

func TestBackupAtFullRetentionRunsWithSetupsRights(t *testing.T) {
	for name, listFails := range map[string]bool{"listed": false, "the list fails": true} {
		t.Run(name, func(t *testing.T) {
			r := withSetupsRights(t, op.BackupCreate)
			r.AsRoot("PUT", "/storage/local?prune-backups=keep-last%3D1")
			r.Guest(pvesim.QEMU)
			r.Volume(pvesim.Volume{VolID: "local:backup/vzdump-qemu-107-2020_01_01-00_00_00.vma", VMID: 107, Size: 1, Content: "backup"})
			if listFails {
				r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/nodes/pve1/storage/local/content", Status: 596})
			}

			in := op.Intent{Class: op.BackupCreate, Target: proxmoxtest.Target(op.QEMU, 107), Params: op.Params{Storage: "local"}}
			r.Order(in).Play().Want(t, "none", op.EffectDone)
			if got := r.Backups(); got != 2 {
				t.Errorf("got %d backups, want the old one and the new one", got)
			}
		})
	}
}

// orderFolderDeletion orders the deletion of a folder whose container is gone, on a storage for containers alone.
func orderFolderDeletion(r *proxmoxtest.ClassRig) *proxmoxtest.Order {
	r.T.Helper()
	const folder = "tank:300/subvol-300-disk-0.subvol"
	r.Sim.AddStorage(pvesim.Storage{ID: "tank", Type: "dir", Path: "/tank", Content: []string{"rootdir"}})
	r.Volume(pvesim.Volume{VolID: folder, VMID: 300, Size: 1 << 20, Content: "rootdir", Format: "subvol"})
	return r.Order(proxmoxtest.DeletionOf(folder))
}

func TestDeletionOfLeftoverFolderEnds(t *testing.T) {
	orderFolderDeletion(withSetupsRights(t, op.VolumeDelete)).Play().Want(t, "none", op.EffectDone)
}

func TestUnlistedFolderProvesNothing(t *testing.T) {
	for name, c := range map[string]struct{ content, exit string }{
		"the storage has lost the content": {"iso", "OK"},
		"the task has failed":              {"rootdir", "can't remove the folder"},
	} {
		t.Run(name, func(t *testing.T) {
			r := withSetupsRights(t, op.VolumeDelete)
			o := orderFolderDeletion(r)
			r.Sim.DropVolume("pve1", o.L.Target.Volume)
			r.AsRoot("PUT", "/storage/tank?content="+c.content)

			f, err := o.X.Probe(t.Context(), o.L, c.exit, nil)
			if _, hidden := errors.AsType[*host.HiddenError](err); !hidden || !strings.Contains(err.Error(), "add that content") {
				t.Errorf("got %+v, %v; want that the storage hides it", f, err)
			}
		})
	}
}
