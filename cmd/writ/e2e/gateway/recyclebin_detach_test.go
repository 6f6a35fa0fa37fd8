//go:build slow || long

package gateway

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/bin"
)

func TestVolumesOfOtherVMIDsLeaveGuestInRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const guest = "/nodes/pve1/qemu/105"
		w := servicetest.NewRecyclingWorld(t)
		for _, key := range []string{"scsi1", "scsi2", "scsi3", "scsi4"} {
			if err := w.Sim.AddVolume(sitetest.Claimed(key)); err != nil {
				t.Fatal(err)
			}
			w.Sim.EditGuest(105, map[string]string{key: sitetest.Claimed(key).VolID + ",backup=0,size=1G", "boot": "order=scsi0;scsi3"})
		}
		w.Remove(105)
		driver, before := pageOf(w, "csi"), sitetest.LoadWait(t, w.Service.Store, 105)
		for name, a := range map[string]sitetest.PageAnswer{
			"its own disk":   driver.call("PUT", guest+"/unlink", "idlist=scsi0"),
			"both kinds":     driver.call("PUT", guest+"/config", "delete=scsi1,scsi0"),
			"force":          driver.call("PUT", guest+"/unlink", "idlist=scsi1&force=1"),
			"another change": driver.call("PUT", guest+"/config", "delete=scsi1&cores=3"),
			"an old digest":  driver.call("PUT", guest+"/config", "delete=scsi1&digest="+strings.Repeat("0", 40)),
			"no right":       pageWith(w, "ui-user", "PVEVMUser", "/vms/105").call("PUT", guest+"/unlink", "idlist=scsi1"),
		} {
			if g := sitetest.LoadWait(t, w.Service.Store, 105); a.Success != 0 || configValue(w, 105, "scsi1") == "" || g.Events != before.Events {
				t.Fatalf("%s: got %+v and %d events, want a refusal that lifts nothing", name, a, g.Events-before.Events)
			}
		}
		now, _ := w.Sim.Guest(105)
		for _, c := range [][4]string{
			{"scsi1", "PUT", "/config", "delete=scsi1&digest=" + now.Digest},
			{"scsi2", "PUT", "/unlink", "idlist=scsi2&force=0"},
			{"scsi3", "POST", "/config", "delete=scsi3,scsi4"},
		} {
			if a := driver.call(c[1], guest+c[2], c[3]); a.Success != 1 || configValue(w, 105, c[0]) != "" || configValue(w, 105, "protection") != "1" {
				t.Fatalf("%v: got %+v, want the drive gone and the guest protected", c, a)
			}
		}
		if err := w.Service.Desk.Refresh(t.Context(), 105); err != nil {
			t.Fatal(err)
		}
		if g := sitetest.LoadWait(t, w.Service.Store, 105); g.State != bin.StateWaiting || !g.Day.Equal(before.Day) {
			t.Errorf("the guest is %s (%s) until %s, want its wait to go on", g.State, g.Reason, g.Day)
		}
		w.WantSound()
	})
}
