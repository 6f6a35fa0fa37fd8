//go:build slow || long

package gateway

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

func TestStopAllWithoutListPicksGuestsAsTheHostDoes(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		letStopsPass(w, "100-199")
		for _, vmid := range []int{100, 105, 911} {
			w.Sim.PowerGuest(vmid, true)
		}
		w.Sim.SetHA(100, "started")
		dave := pageWith(w, "ui-dave", "PVEVMUser", "/vms/105")
		dave.wantRefused("POST", "/nodes/pve1/stopall", "", "Permission check failed (/, VM.PowerMgmt")
		dave.wantRefused("POST", "/nodes/pve1/suspendall", "vms=911", "Permission check failed")
		alice := pageOf(w, "ui-alice")
		alice.wantRefused("POST", "/nodes/pve1/suspendall", "vms=911", "guest 911 can't be stopped without approval")
		alice.call("POST", "/nodes/pve1/stopall", "")
		w.Until("the shutdown of 105, and a request", func() bool { return !isRunning(w, 105) && len(w.Requests()) > 0 })
		if open := w.Requests(); len(open) != 1 || open[0].Plan.Target.Guest.VMID != 911 || !isRunning(w, 911) {
			t.Errorf("got %d requests, want one for 911", len(open))
		}
		if !isRunning(w, 100) {
			t.Error("the guest that HA manages was shut down")
		}
	})
}

func TestStopAllSparesGuestThatHasJustLeftHA(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.PowerGuest(911, true)
		alice := pageOf(w, "ui-alice")
		answerAlways(w, "GET", "/cluster/resources", `[{"type":"qemu","vmid":911,"node":"pve1","hastate":"started"}]`)
		awaitTask(w, w.Host, alice.call("POST", "/nodes/pve1/stopall", "").Text())
		if !isRunning(w, 911) {
			t.Error("the guest was shut down without approval")
		}
	})
}

func TestOnlyForwardedRestoreCanBeCanceled(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		archive := url.QueryEscape(backUp(w, 911).VolID)
		alice := pageOf(w, "ui-alice")
		direct := alice
		direct.at = w.Host
		injectFault(w, cluster.Fault{Kind: cluster.TaskHold, TaskType: "qmrestore", Stage: cluster.StageExtract, Times: -1})
		restore := func(p page, more string) (task string) {
			upid := p.call("POST", "/nodes/pve1/qemu", "storage=local-lvm&archive="+archive+more).Text()
			return "/nodes/pve1/tasks/" + url.PathEscape(upid)
		}
		alice.wantRefused("DELETE", restore(direct, "&vmid=911&force=1"), "", "left half done")
		injectFault(w, cluster.Fault{Kind: cluster.TaskHold, TaskType: "qmrestore", VMID: 321, Times: -1})
		alice.wantRefused("DELETE", restore(alice, "&vmid=321&live-restore=1"), "", "left half done")
		task := restore(alice, "&vmid=320")
		alice.do("DELETE", task, "")
		w.Until("the end of the restore", func() bool { return strings.Contains(alice.call("GET", task+"/status", "").Body, `"stopped"`) })
	})
}

func TestCallIsJudgedAgainOnceItsObstacleIsGone(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		const iso = "local:iso/tools.iso"
		addFile(w, iso)
		alice := pageOf(w, "ui-alice")
		alice.do("PUT", config911, "ide2="+url.QueryEscape(iso+",media=cdrom"))
		const path = "/nodes/pve1/storage/local/content/" + iso
		log := strings.Join(alice.log(alice.call("DELETE", path, "").Text()), "\n")
		if !strings.Contains(log, "911") || len(w.Requests()) != 0 {
			t.Fatalf("while the image is in the drive, got %q and %d requests", log, len(w.Requests()))
		}
		alice.do("PUT", config911, "ide2="+url.QueryEscape("none,media=cdrom"))
		if alice.do("DELETE", path, ""); hasVolume(w, iso) {
			t.Error("the image is still there")
		}
	})
}

func TestClickRunsApprovedOpOnceItsObstacleIsGone(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.PowerGuest(911, true)
		alice := pageOf(w, "ui-alice")
		const path = "/nodes/pve1/qemu/911/status/shutdown"
		alice.call("POST", path, "")
		r := w.Requests()[0]
		w.Sim.EditGuest(911, map[string]string{"lock": "backup"})
		if w.Sign(r); endedOp(w, r.Nonce).Failed == nil {
			t.Fatal("the op ran although the guest is locked")
		}
		w.Sim.EditGuest(911, map[string]string{"lock": ""})
		if a := alice.call("POST", path, ""); a.Success != 1 {
			t.Fatalf("got %s", a.Message)
		}
		w.Until("the shutdown", func() bool { return !isRunning(w, 911) })
	})
}

func TestRefusalForUnlistedStorageNamesSetup(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.AddStorage(pvesim.Storage{ID: "later", Type: "dir", Path: "/mnt/later", Content: []string{"iso"}})
		addFile(w, "later:iso/tools.iso")
		alice := pageOf(w, "ui-alice")
		upid := alice.call("DELETE", "/nodes/pve1/storage/later/content/later:iso/tools.iso", "").Text()
		if log := strings.Join(alice.log(upid), "\n"); !strings.Contains(log, "writ setup") {
			t.Errorf("got %q", log)
		}
	})
}

const cephPool = "/nodes/pve1/ceph/pool/rbd"

// answerAlways makes the simulator accept a call that it doesn't know.
func answerAlways(w *servicetest.World, method, path, data string) {
	injectFault(w, cluster.Fault{
		Kind: cluster.FaultAnswer, Method: method, Path: path, Status: 200, Body: `{"success":1,"data":` + data + `}`, Times: -1,
	})
}

func TestFewerCopiesOfCephPoolCanBeApproved(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		w.Sim.AddCephPool("rbd")
		w.Start()
		alice := pageOf(w, "alice")
		const form = "name=rbd&size=2&min_size=2&pg_autoscale_mode=on&crush_rule=replicated_rule&pg_num=128"
		r := alice.asks("PUT", cephPool, form)
		if old := documentOf(w, r).Params.Old; !strings.HasSuffix(old, "min_size=2&size=3") {
			t.Errorf("people sign the old values %q", old)
		}
		w.Sign(r)
		if alice.do("PUT", cephPool, form); countSent(w, "PUT", cephPool) != 1 {
			t.Error("the call wasn't sent once")
		}
		w.WantSound()
	})
}

func TestReplicationOfGuestInRecycleBinStays(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t, "pve1", "pve2")
		w.Start()
		w.Remove(105)
		pageOf(w, "alice").wantRefused("DELETE", "/cluster/replication/"+w.Sim.AddReplication(105, "pve2"), "", "is in the recycle bin")
	})
}

// addBackups adds backups of a guest from the last few hours.
func addBackups(w *servicetest.World, vmid int, storage string, n int) (oldest string) {
	w.T.Helper()
	defer w.Behind.Store(0)
	for hours := 1; hours <= n; hours++ {
		w.Behind.Store(int64(hours) * int64(time.Hour))
		v, err := w.Sim.AddBackup(vmid, storage)
		if err != nil {
			w.T.Fatal(err)
		}
		oldest = v.VolID
	}
	return oldest
}
