package service

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// allowOwn adds a standing order for the tool's own guests.
func (w *gatewayWorld) allowOwn(limit int, classes ...op.Class) {
	w.t.Helper()
	w.allow(signedop.On{}, signedop.Only{Own: true}, limit, classes...)
}

func (w *gatewayWorld) allow(on signedop.On, only signedop.Only, limit int, classes ...op.Class) {
	w.t.Helper()
	now := time.Now().UTC().Truncate(time.Second)
	raw, err := signedop.SealStandingOrder(signedop.StandingOrder{
		Version: 1, Nonce: op.NonceOf(newClaim()), Audience: w.service.Audience, Client: "terraform@pve!tf",
		Classes: classes, On: on, Only: only, Limits: []signedop.Limit{{Ops: limit, Per: "1h"}},
		Role: "operator", RequestedBy: "alice", NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "CI",
	}, w.bob)
	if err != nil {
		w.t.Fatal(err)
	}
	if _, err := w.service.standingDesk.Add(w.t.Context(), "laptop", raw); err != nil {
		w.t.Fatalf("add the standing order: %v", err)
	}
}

// A standing order covers the tool's own guests, up to its limit.
func TestStandingOrderCoversOwnGuests(t *testing.T) {
	t.Parallel()
	w := newGatewaySite(t)
	upTo := w.collect()
	w.start()
	w.allowOwn(3, op.GuestDestroy, op.GuestStop) // a stop and two destroys
	for i, vmid := range []string{"101", "102", "103"} {
		w.clone(101 + i)
		if i == 0 {
			w.finished(w.gateway, w.call(w.gateway, "POST", "/nodes/pve1/qemu/"+vmid+"/status/start").text())
			if a := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/"+vmid); !strings.HasPrefix(a.Status, "400 the guest is running") {
				t.Errorf("destroy of a running guest: got %+v", a)
			}
			w.finished(w.gateway, w.call(w.gateway, "POST", "/nodes/pve1/qemu/"+vmid+"/status/stop").text())
		}
		upid := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/"+vmid).text()
		if open := len(w.requests()); open != i/2 {
			t.Errorf("guest %s: got %d open requests, want %d", vmid, open, i/2)
		}
		if i < 2 {
			w.finished(w.gateway, upid)
		} else if log := w.log(upid); !strings.Contains(log, "waiting for approval") {
			t.Errorf("beyond the limit: got log %s, want a pending approval", log)
		}
	}
	w.call(w.gateway, "GET", "/nodes/pve1/qemu/105/config")
	w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105")
	if open := len(w.requests()); open != 2 {
		t.Errorf("guest of others: got %d open requests, want one more", open)
	}
	if all := upTo("OpStarted"); !strings.Contains(all[len(all)-1].Reason, "from 127.0.0.1") {
		t.Errorf("got %+v, want the tool's address", all[len(all)-1])
	}
	w.wantSound()
}

// A tool reads a guest and destroys it later. Meanwhile another tool has replaced the guest by one that looks the
// same.
func TestLateDestroySparesGuestOfOtherTool(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	w.allow(signedop.On{VMIDs: []string{"300-301"}}, signedop.Only{}, 5, op.GuestDestroy)
	const other = "terraform@pve!ci"
	if _, err := w.sim.AddToken(other, pvesim.Token{Secret: "secret"}); err != nil {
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
			w.finished(w.host, w.callAs(other, w.gateway, "POST", "/nodes/pve1/qemu", form).text())
		}
		create()
		w.call(w.gateway, "GET", guest+c.read)
		w.sim.DestroyGuest(vmid)
		create()
		late := w.call(w.gateway, "DELETE", guest)
		w.finished(w.gateway, late.text())
		if _, found := w.sim.Guest(vmid); !found || len(w.requests()) != 1 {
			t.Errorf("after GET %s: the new guest exists: %t; got %d requests, want 1; %+v", c.read, found, len(w.requests()), late)
		}
		w.withdrawAll()
	}
}
