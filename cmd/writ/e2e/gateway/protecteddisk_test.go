//go:build slow || long

package gateway

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

const unusedDisk = "local-lvm:vm-911-disk-7"

func addUnusedDisk(w *servicetest.World) {
	w.T.Helper()
	addPastTask(w)
	w.Sim.PowerGuest(911, false)
	aMinuteAgo(w, func() {
		if err := w.Sim.AddVolume(pvesim.Volume{VolID: unusedDisk, VMID: 911, Node: "pve1", Size: 1 << 30}); err != nil {
			w.T.Fatal(err)
		}
	})
	w.Sim.EditGuest(911, map[string]string{"unused0": unusedDisk})
}

func TestGatewayRefusesToDeleteUnusedDiskOfProtectedGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addUnusedDisk(w)
		w.Sim.EditGuest(911, map[string]string{"protection": "1"})
		for _, at := range []string{w.Host, w.Gateway} {
			a := w.Call(at, "PUT", "/nodes/pve1/qemu/911/config", "delete=unused0")
			if got := a.Status + exitIfTask(w, a); !strings.Contains(got, "protect") || len(w.Requests()) != 0 || !hasVolume(w, unusedDisk) {
				t.Errorf("%s: got %q and %d requests", at, got, len(w.Requests()))
			}
		}
	})
}

// exitIfTask waits for the task in an answer, and returns its exit status; "" if there is none.
func exitIfTask(w *servicetest.World, a sitetest.Answer) string {
	if a.Text() == "" {
		return ""
	}
	return w.Ended(a.Text())
}

func TestProtectionAfterTheRequestSavesUnusedDisk(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addUnusedDisk(w)
		upid := w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/911/config", "delete=unused0").Text()
		r := w.Requests()[0]
		w.Sim.EditGuest(911, map[string]string{"protection": "1"})
		if got := w.Approved(r, upid); !strings.Contains(got, "guest 911, which is protected") || !hasVolume(w, unusedDisk) {
			t.Errorf("got %q", got)
		}
	})
}

func TestPeopleCanDeleteUnusedDiskOfGuestInRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		addUnusedDisk(w)
		w.Remove(911)
		a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/storage/local-lvm/content/"+unusedDisk)
		for _, r := range w.Requests() {
			if documentOf(w, r).Target.Volume == unusedDisk {
				w.Approved(r, a.Text())
			}
		}
		if hasVolume(w, unusedDisk) {
			t.Errorf("the disk is still there: %+v", a)
		}
	})
}

func TestGatewayRefusesUnusedDiskWithOutdatedDigest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		read, _ := w.Sim.Guest(911)
		addUnusedDisk(w)
		a := w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/911/config", "delete=unused0", "digest="+read.Digest)
		if !strings.Contains(a.Status, "checksum mismatch") || len(w.Requests()) != 0 {
			t.Errorf("got %s and %d requests", a.Status, len(w.Requests()))
		}
	})
}
