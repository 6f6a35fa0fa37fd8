package service

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
)

const unusedDisk = "local-lvm:vm-911-disk-7"

func (w *gatewayWorld) addUnusedDisk() {
	w.t.Helper()
	w.addPastTask()
	w.sim.PowerGuest(911, false)
	w.aMinuteAgo(func() {
		if err := w.sim.AddVolume(pvesim.Volume{VolID: unusedDisk, VMID: 911, Node: "pve1", Size: 1 << 30}); err != nil {
			w.t.Fatal(err)
		}
	})
	w.sim.EditGuest(911, map[string]string{"unused0": unusedDisk})
}

func TestGatewayRefusesToDeleteUnusedDiskOfProtectedGuest(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	w.addUnusedDisk()
	w.sim.EditGuest(911, map[string]string{"protection": "1"})
	for _, at := range []string{w.host, w.gateway} {
		a := w.call(at, "PUT", "/nodes/pve1/qemu/911/config", "delete=unused0")
		if got := a.Status + w.exitIfTask(a); !strings.Contains(got, "protect") || len(w.requests()) != 0 || !w.hasVolume(unusedDisk) {
			t.Errorf("%s: got %q and %d requests", at, got, len(w.requests()))
		}
	}
}

// exitIfTask waits for the task in an answer, and returns its exit status; "" if there is none.
func (w *gatewayWorld) exitIfTask(a answer) string {
	if a.text() == "" {
		return ""
	}
	return w.ended(a.text())
}

func TestProtectionAfterTheRequestSavesUnusedDisk(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	w.addUnusedDisk()
	upid := w.call(w.gateway, "PUT", "/nodes/pve1/qemu/911/config", "delete=unused0").text()
	r := w.requests()[0]
	w.sim.EditGuest(911, map[string]string{"protection": "1"})
	if got := w.approved(r, upid); !strings.Contains(got, "guest 911, which is protected") || !w.hasVolume(unusedDisk) {
		t.Errorf("got %q", got)
	}
}

func TestPeopleCanDeleteUnusedDiskOfGuestInRecycleBin(t *testing.T) {
	t.Parallel()
	w := newRecyclingWorld(t)
	w.addUnusedDisk()
	w.remove(911)
	a := w.call(w.gateway, "DELETE", "/nodes/pve1/storage/local-lvm/content/"+unusedDisk)
	for _, r := range w.requests() {
		if w.documentOf(r).Target.Volume == unusedDisk {
			w.approved(r, a.text())
		}
	}
	if w.hasVolume(unusedDisk) {
		t.Errorf("the disk is still there: %+v", a)
	}
}

func TestGatewayRefusesUnusedDiskWithOutdatedDigest(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	read, _ := w.sim.Guest(911)
	w.addUnusedDisk()
	a := w.call(w.gateway, "PUT", "/nodes/pve1/qemu/911/config", "delete=unused0", "digest="+read.Digest)
	if !strings.Contains(a.Status, "checksum mismatch") || len(w.requests()) != 0 {
		t.Errorf("got %s and %d requests", a.Status, len(w.requests()))
	}
}
