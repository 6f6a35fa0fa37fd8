package service

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

func (w *gatewayWorld) allowAll() {
	w.t.Helper()
	w.allow(signedop.On{VMIDs: []string{"100-9999"}}, signedop.Only{}, 50, op.GuestDestroy, op.GuestStop, op.SnapshotDelete)
	w.allow(signedop.On{Storages: []string{"local", "local-lvm"}}, signedop.Only{}, 50, op.VolumeDelete)
}

// keptByPeople puts a guest into the recycle bin without the tool, and keeps it.
func (w *gatewayWorld) keptByPeople(vmid int) {
	w.t.Helper()
	a := destroy105()
	a.Intent.Target.Guest.VMID = vmid
	if _, err := w.service.desk.Make(w.t.Context(), request.Caller{Name: "alice"}, a); err != nil {
		w.t.Fatal(err)
	}
	w.keep(vmid)
}

// wantAsked returns the request of a call that must wait for people, because its guest was kept.
func (w *gatewayWorld) wantAsked(a answer) request.Request {
	w.t.Helper()
	if a.text() == "" || w.task(a.text()) != "running" {
		w.t.Fatalf("got %+v, want a task that waits", a)
	}
	for _, r := range w.requests() {
		if strings.Contains(w.log(a.text()), "waiting for approval: writ approve "+r.Nonce.Short()) &&
			strings.Contains(string(r.Document), "was kept by bob on ") {
			return r
		}
	}
	w.t.Fatalf("no request says that the guest was kept; the task's log: %s", w.log(a.text()))
	return request.Request{}
}

func TestNewStandingOrderSparesKeptGuest(t *testing.T) {
	t.Parallel()
	w := newRecyclingWorld(t)
	w.remove(105)
	w.keep(105)
	w.allowAll()
	for range 2 {
		if a := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105"); !strings.HasPrefix(a.Status, "400 refused by bob: production") {
			t.Errorf("got %+v, want bob's reason", a)
		}
		w.restart()
	}
	if g, there := w.sim.Guest(105); !there || g.Protection {
		t.Errorf("got %+v, want the guest as it was", g)
	}
	// The standing order still covers other guests.
	w.remove(911)
	if _, there := w.sim.Guest(911); there {
		t.Error("the other guest is still there")
	}
	w.wantSound()
}

func TestDestroyOfKeptGuestChangesNothingBeforeApproval(t *testing.T) {
	t.Parallel()
	w := newRecyclingWorld(t)
	w.allowAll()
	w.call(w.gateway, "GET", "/nodes/pve1/qemu/105/config")
	w.keptByPeople(105)
	a := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105")
	r := w.wantAsked(a)
	again := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105")
	if again.text() != a.text() || w.task(a.text()) != "running" || w.value(105, "protection") != "" {
		t.Errorf("retry: got %+v and protection %q, want the same task, and no change", again, w.value(105, "protection"))
	}
	w.sign(r)
	if got := w.ended(a.text()); got != "OK" || w.value(105, "protection") != "1" {
		t.Errorf("after the approval the task is %s, want the guest in the recycle bin", got)
	}
	w.wantSound()
}

func TestToolNeedsApprovalForPartsOfKeptGuest(t *testing.T) {
	t.Parallel()
	const image = "local:iso/user-data-300.iso"
	w := newRecyclingWorld(t)
	w.addPastTask()
	w.allowAll()
	w.finished(w.gateway, w.call(w.gateway, "POST", "/nodes/pve1/qemu", "vmid=300",
		"scsi0=local-lvm:1", "scsi1=local-lvm:1", "scsi2=local-lvm:1").text())
	w.call(w.gateway, "PUT", "/nodes/pve1/qemu/300/config", "delete=scsi1,scsi2")
	w.addFile(image)
	w.sim.AddSnapshot(300, "before", "")
	w.keptByPeople(300)
	volumes := len(w.sim.Volumes())
	w.wantAsked(w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/300/snapshot/before"))
	w.wantAsked(w.call(w.gateway, "DELETE", "/nodes/pve1/storage/local-lvm/content/"+w.value(300, "unused1")))
	// These two need no op for other guests that the tool has made.
	w.wantAsked(w.call(w.gateway, "DELETE", "/nodes/pve1/storage/local/content/"+image))
	w.wantAsked(w.call(w.gateway, "PUT", "/nodes/pve1/qemu/300/config", "delete=unused0"))
	w.sim.PowerGuest(300, true)
	w.wantAsked(w.call(w.gateway, "POST", "/nodes/pve1/qemu/300/status/stop"))
	if g, _ := w.sim.Guest(300); !g.Running || len(w.sim.Volumes()) != volumes {
		t.Errorf("running: %t, with %d of %d volumes; want no change", g.Running, len(w.sim.Volumes()), volumes)
	}
}

// A retry submits an approved op again if it has failed without an effect, but not after a keep.
func TestRetryDoesNotUseApprovalFromBeforeKeep(t *testing.T) {
	t.Parallel()
	const snapshot = "/nodes/pve1/qemu/105/snapshot/before"
	w := newRecyclingWorld(t)
	w.sim.AddSnapshot(105, "before", "")
	first := w.call(w.gateway, "DELETE", snapshot).text()
	w.sim.EditGuest(105, map[string]string{"lock": "migrate"})
	w.sign(w.requests()[0])
	if got := w.ended(first); !strings.Contains(got, "lock") {
		t.Fatalf("got %q, want a failure because of the lock", got)
	}
	w.sim.EditGuest(105, map[string]string{"lock": ""})
	w.keptByPeople(105)
	again := w.call(w.gateway, "DELETE", snapshot)
	w.sign(w.wantAsked(again))
	if got := w.ended(again.text()); got != "OK" || again.text() == first {
		t.Errorf("got %q, want a new task that ends well after a new approval", got)
	}
}

func TestToolDoesNotEndTheBarByGivingItsGuestAnotherIdentity(t *testing.T) {
	t.Parallel()
	w := newRecyclingWorld(t)
	w.addPastTask()
	w.allowAll()
	w.finished(w.gateway, w.call(w.gateway, "POST", "/nodes/pve1/qemu", "vmid=300", "scsi0=local-lvm:1", "vmgenid=0").text())
	w.keptByPeople(300)
	w.call(w.gateway, "PUT", "/nodes/pve1/qemu/300/config", "smbios1=uuid%3D0b7d5c1e-9a41-4f0e-8c55-2d6f3a9e1b70")
	if !strings.Contains(w.value(300, "smbios1"), "0b7d5c1e") {
		t.Fatal("the UUID is as it was")
	}
	w.wantAsked(w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/300"))
}

// The daily look at the guest hasn't noticed that yet.
func TestStandingOrderSparesGuestThatPeopleHaveUnprotected(t *testing.T) {
	t.Parallel()
	w := newRecyclingWorld(t)
	w.allowAll()
	w.call(w.gateway, "GET", "/nodes/pve1/qemu/105/config")
	if _, err := w.service.desk.Make(t.Context(), request.Caller{Name: "alice"}, destroy105()); err != nil {
		t.Fatal(err)
	}
	w.sim.EditGuest(105, map[string]string{"protection": ""})
	a := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105")
	if _, there := w.sim.Guest(105); !there || a.text() == "" || !strings.Contains(w.log(a.text()), "waiting for approval") {
		t.Errorf("got %+v, and the guest exists: %t; want people to be asked", a, there)
	}
}
