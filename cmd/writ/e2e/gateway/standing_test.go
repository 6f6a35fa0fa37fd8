//go:build slow || long

package gateway

import (
	"fmt"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A standing order covers the tool's own guests, up to its limit.
func TestStandingOrderCoversOwnGuests(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		upTo := w.Collect()
		w.Start()
		w.AllowOwn(3, op.GuestDestroy, op.GuestStop) // a stop and two destroys
		for i, vmid := range []string{"101", "102", "103"} {
			cloneGuest(w, 101+i)
			if i == 0 {
				awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/"+vmid+"/status/start").Text())
				if a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/"+vmid); !strings.HasPrefix(a.Status, "400 the guest is running") {
					t.Errorf("destroy of a running guest: got %+v", a)
				}
				awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/"+vmid+"/status/stop").Text())
			}
			upid := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/"+vmid).Text()
			if open := len(w.Requests()); open != i/2 {
				t.Errorf("guest %s: got %d open requests, want %d", vmid, open, i/2)
			}
			if i < 2 {
				awaitTask(w, w.Gateway, upid)
			} else if log := taskLog(w, upid); !strings.Contains(log, "waiting for approval") {
				t.Errorf("beyond the limit: got log %s, want a pending approval", log)
			}
		}
		w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/105/config")
		w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105")
		if open := len(w.Requests()); open != 2 {
			t.Errorf("guest of others: got %d open requests, want one more", open)
		}
		if all := upTo("OpStarted"); !strings.Contains(all[len(all)-1].Reason, "from 127.0.0.1") {
			t.Errorf("got %+v, want the tool's address", all[len(all)-1])
		}
		w.WantSound()
	})
}

// A tool reads a guest and destroys it later. Meanwhile another tool has replaced the guest by one that looks the
// same.
func TestLateDestroySparesGuestOfOtherTool(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Allow(signedop.On{VMIDs: []string{"300-301"}}, signedop.Only{}, 5, op.GuestDestroy)
		const other = "terraform@pve!ci"
		if _, err := w.Sim.AddToken(other, pvesim.Token{Secret: "secret"}); err != nil {
			t.Fatal(err)
		}
		for i, c := range []struct{ read, params string }{
			{"/status/current", ""},
			{"/config", "&smbios1=uuid%3D11111111-2222-4333-8444-555555555555"},
		} {
			vmid := 300 + i
			guest := fmt.Sprintf("/nodes/pve1/qemu/%d", vmid)
			create := func() {
				form := fmt.Sprintf("vmid=%d&name=ci&memory=64&scsi0=local-lvm%%3A1%s", vmid, c.params)
				awaitTask(w, w.Host, w.CallAs(other, w.Gateway, "POST", "/nodes/pve1/qemu", form).Text())
			}
			create()
			w.Call(w.Gateway, "GET", guest+c.read)
			w.Sim.DestroyGuest(vmid)
			create()
			late := w.Call(w.Gateway, "DELETE", guest)
			awaitTask(w, w.Gateway, late.Text())
			if _, found := w.Sim.Guest(vmid); !found || len(w.Requests()) != 1 {
				t.Errorf("after GET %s: the new guest exists: %t; got %d requests, want 1; %+v", c.read, found, len(w.Requests()), late)
			}
			withdrawAll(w)
		}
	})
}
