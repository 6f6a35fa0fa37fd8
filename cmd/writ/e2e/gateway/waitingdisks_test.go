//go:build slow || long

package gateway

import (
	"fmt"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/op"
)

func TestWaitingGuestHoldsDiskWithAnotherNumber(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		var disks []string
		for i, name := range []string{"data", "shared", "handed-on"} {
			v := sitetest.Claimed(name)
			sitetest.NoError(t, w.Sim.AddVolume(v))
			w.Sim.EditGuest(105, map[string]string{fmt.Sprint("scsi", i+1): v.VolID + ",size=1G"})
			disks = append(disks, v.VolID)
		}
		w.Sim.EditGuest(911, map[string]string{"scsi2": disks[1]})
		w.Remove(105)
		alice := pageOf(w, "alice")
		for _, spelling := range []string{disks[0], "/dev/local-lvm/vm-9999-pvc-data", "/dev/mapper/local--lvm-vm--9999--pvc--data"} {
			alice.wantRefused("PUT", config911, "scsi1="+spelling, "(writ keep 105), or detach")
		}
		alice.do("PUT", config911, "scsi2="+disks[1]+",backup%3D0")
		if a := w.Call(w.Gateway, "PUT", config911, "scsi3="+disks[2]); a.Status != "200 OK" {
			t.Errorf("the tool that has removed the guest: got %+v", a)
		}
		alice.do("PUT", "/nodes/pve1/qemu/105/config", "delete=scsi1")
		alice.do("PUT", config911, "scsi1="+disks[0])
	})
}

func TestEnablingStorageNeedsApprovalIfJobPrunesWaitingGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const storage = "/storage/local"
		w := newBackupSite(t)
		addJob(w, "nightly", "vmid=911&"+keepThree)
		w.Start()
		alice := pageOf(w, "alice")
		w.Remove(105) // which is in no job
		alice.do("PUT", storage, "disable=1")
		alice.do("PUT", storage, "disable=0")
		w.Remove(911)
		alice.do("PUT", storage, "disable=1")
		alice.asks("PUT", storage, "delete=disable")
		r := alice.asks("PUT", storage, "disable=0")
		if !strings.Contains(string(r.Document), "jobs-that-prune-waiting-guests=nightly") {
			t.Errorf("got %s", r.Document)
		}
		w.Sign(r)
		alice.do("PUT", storage, "disable=0")
		w.WantSound()
	})
}

func TestRequestWarnsThatBackupServerMayPrune(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Sim.AddStorage(pvesim.Storage{ID: "pbs", Type: "pbs", Content: []string{"backup"}, Shared: true})
		addJob(w, "nightly", "vmid=105&storage=pbs")
		_, err := w.Sim.AddBackup(105, "pbs")
		sitetest.NoError(t, err)
		w.Remove(105)
		warns := make(map[op.PlanKind]bool)
		for _, item := range newestRequest(w, 105).Plan.Remains {
			warns[item.Kind] = strings.Contains(item.Note, "the backup server may prune")
		}
		if !warns[op.PlanBackup] || !warns[op.PlanActiveJob] {
			t.Errorf("got %+v", newestRequest(w, 105).Plan.Remains)
		}
	})
}
