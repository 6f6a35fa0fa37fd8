//go:build slow || long

package gateway

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

func allowAll(w *servicetest.World) {
	w.T.Helper()
	w.Allow(signedop.On{VMIDs: []string{"100-9999"}}, signedop.Only{}, 50, op.GuestDestroy, op.GuestStop, op.SnapshotDelete)
	w.Allow(signedop.On{Storages: []string{"local", "local-lvm"}}, signedop.Only{}, 50, op.VolumeDelete)
}

// keptByPeople puts a guest into the recycle bin without the tool, and keeps it.
func keptByPeople(w *servicetest.World, vmid int) {
	w.T.Helper()
	a := sitetest.Destroy105()
	a.Intent.Target.Guest.VMID = vmid
	if _, err := w.Service.Desk.Make(w.T.Context(), request.Caller{Name: "alice"}, a); err != nil {
		w.T.Fatal(err)
	}
	w.Keep(vmid)
}

// wantAsked returns the request of a call that must wait for people, because its guest was kept.
func wantAsked(w *servicetest.World, a sitetest.Answer) request.Request {
	w.T.Helper()
	if a.Text() == "" || w.Task(a.Text()) != "running" {
		w.T.Fatalf("got %+v, want a task that waits", a)
	}
	for _, r := range w.Requests() {
		if strings.Contains(taskLog(w, a.Text()), "waiting for approval: writ approve "+r.Nonce.Short()) &&
			strings.Contains(string(r.Document), "was kept by bob on ") {
			return r
		}
	}
	w.T.Fatalf("no request says that the guest was kept; the task's log: %s", taskLog(w, a.Text()))
	return request.Request{}
}

func TestNewStandingOrderSparesKeptGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Remove(105)
		w.Keep(105)
		allowAll(w)
		for range 2 {
			if a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105"); !strings.HasPrefix(a.Status, "400 refused by bob: production") {
				t.Errorf("got %+v, want bob's reason", a)
			}
			restartService(w)
		}
		if g, there := w.Sim.Guest(105); !there || g.Protection {
			t.Errorf("got %+v, want the guest as it was", g)
		}
		// The standing order still covers other guests.
		w.Remove(911)
		if _, there := w.Sim.Guest(911); there {
			t.Error("the other guest is still there")
		}
		w.WantSound()
	})
}

func TestDestroyOfKeptGuestChangesNothingBeforeApproval(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		allowAll(w)
		w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/105/config")
		keptByPeople(w, 105)
		a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105")
		r := wantAsked(w, a)
		again := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105")
		if again.Text() != a.Text() || w.Task(a.Text()) != "running" || configValue(w, 105, "protection") != "" {
			t.Errorf("retry: got %+v and protection %q, want the same task, and no change", again, configValue(w, 105, "protection"))
		}
		w.Sign(r)
		if got := w.Ended(a.Text()); got != "OK" || configValue(w, 105, "protection") != "1" {
			t.Errorf("after the approval the task is %s, want the guest in the recycle bin", got)
		}
		w.WantSound()
	})
}

func TestToolNeedsApprovalForPartsOfKeptGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const image = "local:iso/user-data-300.iso"
		w := servicetest.NewRecyclingWorld(t)
		addPastTask(w)
		allowAll(w)
		awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", "vmid=300",
			"scsi0=local-lvm:1", "scsi1=local-lvm:1", "scsi2=local-lvm:1").Text())
		w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/300/config", "delete=scsi1,scsi2")
		addFile(w, image)
		w.Sim.AddSnapshot(300, "before", "")
		keptByPeople(w, 300)
		volumes := len(w.Sim.Volumes())
		wantAsked(w, w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/300/snapshot/before"))
		wantAsked(w, w.Call(w.Gateway, "DELETE", "/nodes/pve1/storage/local-lvm/content/"+configValue(w, 300, "unused1")))
		// These two need no op for other guests that the tool has made.
		wantAsked(w, w.Call(w.Gateway, "DELETE", "/nodes/pve1/storage/local/content/"+image))
		wantAsked(w, w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/300/config", "delete=unused0"))
		w.Sim.PowerGuest(300, true)
		wantAsked(w, w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/300/status/stop"))
		if g, _ := w.Sim.Guest(300); !g.Running || len(w.Sim.Volumes()) != volumes {
			t.Errorf("running: %t, with %d of %d volumes; want no change", g.Running, len(w.Sim.Volumes()), volumes)
		}
	})
}

// A retry submits an approved op again if it has failed without an effect, but not after a keep.
func TestRetryDoesNotUseApprovalFromBeforeKeep(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const snapshot = "/nodes/pve1/qemu/105/snapshot/before"
		w := servicetest.NewRecyclingWorld(t)
		w.Sim.AddSnapshot(105, "before", "")
		first := w.Call(w.Gateway, "DELETE", snapshot).Text()
		w.Sim.EditGuest(105, map[string]string{"lock": "rollback"})
		w.Sign(w.Requests()[0])
		if got := w.Ended(first); !strings.Contains(got, "lock") {
			t.Fatalf("got %q, want a failure because of the lock", got)
		}
		w.Sim.EditGuest(105, map[string]string{"lock": ""})
		keptByPeople(w, 105)
		again := w.Call(w.Gateway, "DELETE", snapshot)
		w.Sign(wantAsked(w, again))
		if got := w.Ended(again.Text()); got != "OK" || again.Text() == first {
			t.Errorf("got %q, want a new task that ends well after a new approval", got)
		}
	})
}

func TestToolDoesNotEndTheBarByGivingItsGuestAnotherIdentity(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		addPastTask(w)
		allowAll(w)
		awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", "vmid=300", "scsi0=local-lvm:1", "vmgenid=0").Text())
		keptByPeople(w, 300)
		w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/300/config", "smbios1=uuid%3D0b7d5c1e-9a41-4f0e-8c55-2d6f3a9e1b70")
		if !strings.Contains(configValue(w, 300, "smbios1"), "0b7d5c1e") {
			t.Fatal("the UUID is as it was")
		}
		wantAsked(w, w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/300"))
	})
}

// The daily look at the guest hasn't noticed that yet.
func TestStandingOrderSparesGuestThatPeopleHaveUnprotected(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		allowAll(w)
		w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/105/config")
		if _, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, sitetest.Destroy105()); err != nil {
			t.Fatal(err)
		}
		w.Sim.EditGuest(105, map[string]string{"protection": ""})
		a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105")
		if _, there := w.Sim.Guest(105); !there || a.Text() == "" || !strings.Contains(taskLog(w, a.Text()), "waiting for approval") {
			t.Errorf("got %+v, and the guest exists: %t; want people to be asked", a, there)
		}
	})
}
