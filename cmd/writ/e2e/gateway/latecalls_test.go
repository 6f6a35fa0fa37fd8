//go:build slow || long

package gateway

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func setSecondNode(w *servicetest.World, up bool) {
	if err := w.Sim.Node("pve2", pvesim.NodeControl{Up: &up}); err != nil {
		w.T.Fatal(err)
	}
}

func TestLateCallSparesNewerSnapshotWithItsName(t *testing.T) {
	for name, hold := range map[string]func(w *servicetest.World, held bool){
		"storage is off": setOffline,
		"node is off":    func(w *servicetest.World, held bool) { setSecondNode(w, !held) },
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newDelayWorld(t)
				hold(w, true)
				upid := sendPrune(w)
				wantOpsAndTask(w, upid, 0, "running")
				w.Sim.DropSnapshot(400, "old")
				w.Sim.AddSnapshot(400, "old", "")
				hold(w, false)
				wantOpsAndTask(w, upid, 0, "")
			})
		})
	}
}

func TestLateCallSparesNewerDisk(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newDelayWorld(t)
		w.Allow(signedop.On{VMIDs: []string{"400"}}, signedop.Only{}, 5, op.GuestDestroy)
		setOffline(w, true)
		upid := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/400?destroy-unreferenced-disks=1").Text()
		wantOpsAndTask(w, upid, 0, "running")
		w.Stop()
		setOffline(w, false)
		w.Call(w.Host, "PUT", "/nodes/pve1/qemu/400/config", "scsi5=local-lvm:2")
		w.Start()
		wantOpsAndTask(w, upid, 0, "since this call")
	})
}

func TestDelayNamesOtherGuestsOnlyToAuditors(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		alice, owner := pageOf(w, "alice"), pageWith(w, "owner", "PVEVMAdmin", "/vms/911")
		injectFault(w, cluster.Fault{
			Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/pve1/storage/local-lvm/content", Status: 500, Times: -1,
			Reason: "storage 'local-lvm': can't open vm-100-disk-0",
		})
		upid := owner.call("DELETE", "/nodes/pve1/qemu/911", "").Text()
		for _, pause := range []time.Duration{15 * time.Second, time.Minute, client.CallTimeout} {
			clocktest.Pass(pause)
			got := strings.Join(owner.log(upid), "\n")
			for _, path := range []string{"/nodes/pve1/tasks/" + upid + "/status", "/cluster/tasks"} {
				got += fmt.Sprintf("\n%s", owner.call("GET", path, "").Body)
			}
			if strings.Contains(got, "vm-100") || !strings.Contains(got, "writ status") || !strings.Contains(got, "local-lvm") {
				t.Errorf("after %s, a limited user reads %s", pause, got)
			}
			if got := strings.Join(alice.log(upid), "\n"); !strings.Contains(got, "vm-100") {
				t.Errorf("after %s, an administrator reads %s", pause, got)
			}
		}
	})
}

func TestBulkTaskSaysWhatItWaitsFor(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		aMinuteAgo(w, func() { w.Sim.PowerGuest(911, true) })
		injectFault(w, cluster.Fault{Kind: cluster.TaskHold, TaskType: "qmshutdown"})
		upid := w.Call(w.Gateway, "POST", "/nodes/pve1/stopall", "vms=911").Text()
		w.Sign(w.Requests()[0])
		clocktest.Pass(time.Minute)
		if log := taskLog(w, upid); !strings.Contains(log, "guest 911: waiting for Proxmox VE to finish it since") {
			t.Errorf("got the log %s", log)
		}
	})
}

func TestBulkShutdownNamesGuestThatItCannotRead(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.PowerGuest(105, true)
		w.Sim.PowerGuest(911, true)
		injectFault(w, cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/pve1/qemu/105/**", Status: 500, Reason: "timeout", Times: -1})
		a := w.Call(w.Gateway, "POST", "/nodes/pve1/stopall", "vms=105,911")
		if len(w.Requests()) != 1 || !strings.HasPrefix(a.Status, "500") || !strings.Contains(a.Status, "guest 105") {
			t.Errorf("got %+v and %d requests", a, len(w.Requests()))
		}
	})
}

func TestPartialPruneIsNoRefusal(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBackupSite(t)
		w.Conf.Limits.OpenRequestsPerCaller = 1
		w.Start()
		addBackups(w, 911, "local", 3)
		a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/storage/local/prunebackups?prune-backups="+url.QueryEscape("keep-last=1"))
		clocktest.Pass(time.Minute)
		open := w.Requests()
		if len(open) != 1 || a.Text() == "" {
			t.Fatalf("got %s and %d requests, want a task and one request", a.Status, len(open))
		}

		w.Sign(open[0])
		if exit := w.Ended(a.Text()); exit != "2 of 3 backups were not deleted" {
			t.Errorf("the task ends with %q, although only some backups are deleted", exit)
		}
	})
}

func TestForceIsNotRefusedBecauseOfItsOwnStop(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t, "pve1", "pve2")
		w.Conf.Limits.OpenRequestsPerCaller = 1
		w.Start()
		runContainer(w)
		if a := w.Call(w.Gateway, "DELETE", forced300); a.Text() == "" || len(w.Requests()) != 2 {
			t.Errorf("got %+v and %d open requests", a, len(w.Requests()))
		}
	})
}

func TestKeepByStartNamesStoppedRotations(t *testing.T) {
	for _, atGateway := range []bool{true, false} {
		bubbletest.Run(t, func(t *testing.T) {
			w := servicetest.NewRecyclingWorld(t)
			w.Stop()
			await := w.Hook(config.Notify{Name: "team"})
			awaitWithoutKeeps := w.Hook(config.Notify{Name: "bin", Of: []notice.Kind{notice.GuestRecycled}})
			w.Start()
			w.Allow(signedop.On{VMIDs: []string{"105"}}, signedop.Only{Snapshots: []string{"auto*"}}, 5, op.SnapshotDelete)
			alice := pageOf(w, "alice")
			upid := alice.remove(105)
			if atGateway {
				alice.do("POST", "/nodes/pve1/qemu/105/status/start", "")
			} else {
				w.Sim.PowerGuest(105, true)
			}
			clocktest.Pass(10 * time.Minute)
			if log := strings.Join(alice.log(upid), "\n"); !strings.Contains(log, "--kept 105") {
				t.Errorf("got the log %s", log)
			}
			await("--kept 105")
			awaitWithoutKeeps("--kept 105")
		})
	}
}

func TestStandingOrderNamesOtherGuestsOnlyToAuditors(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newDelayWorld(t)
		w.Allow(signedop.On{VMIDs: []string{"400"}}, signedop.Only{}, 5, op.GuestDestroy)
		w.Sim.EditGuest(401, map[string]string{"scsi5": "nas:vm-400-disk-0"})
		w.Sim.Grant("/vms", "terraform@pve", "NoAccess", true)
		w.Sim.Grant("/vms/400", "terraform@pve", "PVEVMAdmin", true)
		if got := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/400").Status; strings.Contains(got, "qemu/401") || !strings.Contains(got, "in use") {
			t.Errorf("a limited tool reads %q", got)
		}
	})
}

func TestLateCallSparesNewerVolumeWithItsName(t *testing.T) {
	for replaced, ops := range map[bool]int{false: 1, true: 0} {
		bubbletest.Run(t, func(t *testing.T) {
			w := servicetest.NewRecyclingWorld(t)
			const content, disk = "/nodes/pve1/storage/local-lvm/content", "vm-777-disk-0"
			create := func() {
				v := pvesim.Volume{Node: "pve1", VolID: "local-lvm:" + disk, VMID: 777, Content: "images", Format: "raw", Size: 1 << 30}
				if err := w.Sim.AddVolume(v); err != nil {
					t.Fatal(err)
				}
			}
			setOffline := func(off bool) { w.Sim.EditStorage("local-lvm", func(s *pvesim.Storage) { s.Offline = off }) }
			create()
			w.Allow(signedop.On{Storages: []string{"local-lvm"}}, signedop.Only{}, 5, op.VolumeDelete)
			clocktest.Pass(20 * time.Minute)
			setOffline(true)
			upid := w.Call(w.Gateway, "DELETE", content+"/local-lvm:"+disk).Text()
			wantOpsAndTask(w, upid, 0, "running")
			w.Stop()
			if setOffline(false); replaced {
				w.Call(w.Host, "DELETE", content+"/local-lvm:"+disk)
				clocktest.Pass(5 * time.Second)
				create()
			}
			w.Start()
			wantOpsAndTask(w, upid, ops, "")
			if all := w.Requests(); replaced && (len(all) != 1 || !strings.Contains(string(all[0].Document), "replaced since")) {
				t.Errorf("got %d requests, want one that says why people are asked", len(all))
			}
		})
	}
}

// Its tool has read that nothing is destroyed without approval, and can't see the guest any more.
func TestGuestRecycledWhileNodeIsOffWaitsForPeople(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t, "pve1", "pve2", "pve3")
		w.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "rbd", Shared: true, Content: []string{"images"}})
		mustAddGuest(w, pvesim.Guest{Kind: pvesim.QEMU, VMID: 400, Node: "pve1", Name: "db", Disks: []string{"nas:1"}})
		mustAddGuest(w, pvesim.Guest{Kind: pvesim.QEMU, VMID: 401, Node: "pve2", Name: "web", Disks: []string{"nas:1"}})
		editPolicy(w, func(text string) string {
			return strings.Replace(text, "allow: [", "allow: [{classes: [guest-destroy], on: {vmids: [400]}, standing: true}, ", 1)
		})
		w.Start()
		w.Allow(signedop.On{VMIDs: []string{"400"}}, signedop.Only{}, 5, op.GuestDestroy)
		setSecondNode(w, false)
		w.Remove(400)
		setSecondNode(w, true)
		clocktest.Pass(2 * time.Minute)
		r := newestRequest(w, 400)
		if said := documentOf(w, r).Reason + r.Status.Why; r.Status.WaitsFor != "approval" || !strings.Contains(said, "is off") || strings.Contains(said, "repeat") {
			t.Errorf("it waits for %q, and people read %q", r.Status.WaitsFor, said)
		}
	})
}
