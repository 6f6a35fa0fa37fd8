//go:build slow || long

package gateway

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/op"
)

const (
	vzdumpPath = "/nodes/pve1/vzdump"
	backupNow  = "storage=nas&vmid=911&mode=snapshot&compress=zstd&notes-template=%7B%7Bguestname%7D%7D&remove="
)

// newBackupUser returns a person who may back up guests, but not change a storage, which keeps the last two backups.
func newBackupUser(t *testing.T) page {
	t.Helper()
	w := newCallSite(t)
	w.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "dir", Path: "/mnt/nas", Content: []string{"backup"}, PruneBackups: "keep-last=2"})
	w.Start()
	dave := pageWith(w, "dave", "PVEVMAdmin", "/vms")
	w.Sim.Grant("/storage", "dave@pve", "PVEDatastoreUser", true)
	return dave
}

func TestBackupThatMustPruneWaitsForApproval(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		dave := newBackupUser(t)
		w := dave.w
		oldest := addBackups(w, 911, "nas", 1)
		w.Behind.Store(int64(time.Minute))
		dave.finish(dave.call("POST", vzdumpPath, backupNow+"1").Text())
		w.Behind.Store(0)
		if countBackups(w, 911) != 2 {
			t.Fatalf("below the limit: got %d backups, want 2", countBackups(w, 911))
		}

		r := dave.asks("POST", vzdumpPath, backupNow+"1")
		c, err := documentOf(w, r).Params.ParseCall()
		if err != nil || "nas:backup/"+c.Old.Get(op.OldAtRisk) != oldest || c.Form.Get("lockwait") != "0" {
			t.Fatalf("got %+v, %v, want only %s at risk, and no wait for other backups", c, err, oldest)
		}
		w.Sign(r)
		dave.call("POST", vzdumpPath, backupNow+"1")
		if o := endedOp(w, r.Nonce); o.Succeeded == nil || countBackups(w, 911) != 2 || hasVolume(w, oldest) {
			t.Errorf("got %+v and %d backups, want the oldest replaced", o.Failed, countBackups(w, 911))
		}
		w.WantSound()
	})
}

func TestApprovedBackupPrunesOnlyWhatApproversSaw(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		dave := newBackupUser(t)
		w := dave.w
		addBackups(w, 911, "nas", 2)
		r := dave.asks("POST", vzdumpPath, backupNow+"1")
		w.Sign(r)
		if _, err := w.Sim.AddBackup(911, "nas"); err != nil {
			t.Fatal(err)
		}
		if again := dave.asks("POST", vzdumpPath, backupNow+"1"); again.Nonce == r.Nonce || countBackups(w, 911) != 3 {
			t.Errorf("got %d backups, want all 3, and a new request", countBackups(w, 911))
		}
	})
}

func TestBackupWithoutPruneIsLeftToTheHost(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		dave := newBackupUser(t)
		addBackups(dave.w, 911, "nas", 2)
		if a := dave.call("POST", vzdumpPath, backupNow+"0"); a.Success != 1 || len(dave.w.Requests()) > 0 || countBackups(dave.w, 911) != 2 {
			t.Errorf("got %s, want the host's own task, and no request", a.Body)
		}
	})
}

func TestFailedBackupNamesCauseFromItsLog(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		dave := newBackupUser(t)
		w := dave.w
		addBackups(w, 911, "nas", 2)
		r := dave.asks("POST", vzdumpPath, backupNow+"1")
		w.Sign(r)
		injectFault(w, cluster.Fault{Kind: cluster.TaskFail, TaskType: "vzdump", Stage: "archive", Text: "no space left"})
		dave.call("POST", vzdumpPath, backupNow+"1")
		if o := endedOp(w, r.Nonce); o.Failed == nil || !strings.Contains(o.Failed.Message, "no space left") {
			t.Errorf("got %s, %+v, want it failed, with the cause", o.State, o.Failed)
		}
	})
}

func TestOwnFailedBackupNamesCauseFromItsLog(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		w.Start()
		w.Sim.PowerGuest(911, true)
		injectFault(w, cluster.Fault{Kind: cluster.TaskFail, TaskType: "vzdump", Stage: "mark", Text: "no space left"})
		upid := w.Call(w.Gateway, "POST", vzdumpPath, "vmid=911", "storage=local", "mode=stop").Text()
		if exit := w.Approved(w.Requests()[0], upid); !strings.Contains(exit, "no space left") {
			t.Errorf("got %q, want the cause", exit)
		}
	})
}

func TestRequesterReadsWarningOfRestore(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		archive := backUp(w, 911).VolID
		w.Call(w.Host, "PUT", config911, "scsi5=local-lvm:2")
		upid := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", "vmid=911", "force=1", "archive="+archive).Text()
		if log := taskLog(w, upid); !strings.Contains(log, "scsi5 (2 GiB) will be detached") || !strings.Contains(log, "free VMID") {
			t.Errorf("got the task's log %q, want the disk and the advice", log)
		}
	})
}

func TestRequestWithoutGuestSaysNoGuestWaits(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		w.Start()
		if r := pageOf(w, "alice").asks("POST", "/nodes/pve1/status", "command=reboot"); r.GuestWaits || r.GuestInBin {
			t.Errorf("got guest_waits %t and guest_in_bin %t, want neither", r.GuestWaits, r.GuestInBin)
		}
	})
}

func TestBackupWithoutModeTakesThatOfItsNode(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const job = "schedule=21:00&storage=local&vmid=105&id="
		w := servicetest.NewWorld(t, "pve1", "pve2")
		w.Sim.SetBackupDefaults("pve1", map[string]string{"mode": "stop"})
		w.Sim.PowerGuest(105, true)
		alice := pageOf(w, "alice")
		alice.wantRefused("POST", "/cluster/backup", job+"any", "the default of node pve1 may stop guests")
		alice.do("POST", "/cluster/backup", job+"elsewhere&node=pve2")
		alice.do("POST", "/cluster/backup", job+"nightly&mode=snapshot")
		alice.wantRefused("PUT", nightlyJob, "delete=mode", "use mode=snapshot")
		alice.wantRefused("POST", "/nodes/pve1/vzdump", "all=1&storage=local", "use mode=snapshot")
		w.Call(w.Gateway, "POST", "/nodes/pve1/vzdump", "vmid=105&storage=local")
		if r := newestRequest(w, 105); r.Plan.Class != "backup-offline" {
			t.Errorf("got %s", r.Document)
		}
	})
}

func TestHostJudgesNotificationModeOfBackupThatPasses(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const backup, form = "/nodes/pve1/vzdump", "vmid=105&storage=local&mode=snapshot&notification-mode="
		w := servicetest.NewWorld(t)
		alice := pageOf(w, "alice")
		alice.wantRefused("POST", backup, form+"none", "Parameter verification failed")
		upgradeHost(w)
		alice.do("POST", backup, form+"none")
		alice.wantRefused("POST", backup, form+"newer", "Parameter verification failed")
	})
}

func TestRecordShowsDroppedRetention(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		dave := newBackupUser(t)

		for sent, want := range map[string]string{
			"prune-backups=keep-last%3D1": "prune-backups=keep-all=1 prune-backups (dropped by writ)=keep-last=1",
			"prune-backups=keep-all%3D1":  "prune-backups=keep-all=1",
			"remove=1":                    "remove=0 remove (dropped by writ)=1",
			"remove=0":                    "remove=0",
		} {
			dave.call("POST", vzdumpPath, "storage=local&vmid=911&mode=snapshot&"+sent)

			all := passedChanges(dave.w)
			wantAllIn(t, all[len(all)-1], "mode=snapshot "+want+" storage=local")
		}
	})
}
