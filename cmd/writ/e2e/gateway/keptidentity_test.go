//go:build slow || long

package gateway

import (
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func TestKeepSurvivesNewIdentity(t *testing.T) {
	const (
		container, machine = "/nodes/pve1/lxc/300", "/nodes/pve1/qemu/300"
		card, uuid         = "name=eth0,bridge=vmbr0,hwaddr=BC:24:11:00:00:7A", "0B9E8D7C-6B5A-4F3E-8D2C-1B0A9F8E7D6C"
	)
	for name, c := range map[string]struct {
		path    string
		changes [][]string // nil: it is rolled back
	}{
		"one call":     {container, [][]string{{"hostname=rescued", "net0=" + card}}},
		"two calls":    {container, [][]string{{"hostname=rescued"}, {"net0=" + card}}},
		"a rollback":   {container, nil},
		"another UUID": {machine, [][]string{{"smbios1=uuid=" + uuid, "vmgenid=1", "delete=net0"}}},
		"no UUID":      {machine, [][]string{{"delete=smbios1,vmgenid"}, {"net0=virtio=BC:24:11:00:00:7A"}}},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewRecyclingWorld(t, "rescuer: {holders: [bob], quorum: 1, max_lifetime: 1h, "+
					"allow: [{classes: [snapshot-rollback], on: {vmids: [300]}}]}, ")
				guest, kind := op.Guest{Type: op.LXC, VMID: 300}, pvesim.LXC
				if c.path == machine {
					guest.Type, kind = op.QEMU, pvesim.QEMU
				}
				mustAddGuest(w, pvesim.Guest{Kind: kind, VMID: 300, Name: "db", Disks: []string{"local-lvm:1"}, MACs: []string{""}})
				w.Sim.AddSnapshot(300, "early", "")
				if c.changes == nil {
					w.Sim.EditGuest(300, map[string]string{"hostname": "renamed", "net0": card})
				}
				destroy := request.Spec{Intent: op.Intent{Class: op.GuestDestroy, Target: op.Target{Guest: &guest}}, Reason: "a mistake"}
				_, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, destroy)
				if err == nil {
					_, err = w.Service.Desk.Keep(t.Context(), request.Caller{Name: "bob", Voids: true}, guest, "production")
				}
				if err != nil {
					t.Fatal(err)
				}
				for _, form := range c.changes {
					if a := w.Call(w.Gateway, "PUT", c.path+"/config", form...); a.Status != "200 OK" {
						t.Fatalf("%q: got %+v", form, a)
					}
				}
				if c.changes == nil {
					a := w.Call(w.Gateway, "POST", c.path+"/snapshot/early/rollback")
					if exit := w.Approved(wantAsked(w, a), a.Text()); exit != "OK" {
						t.Fatalf("the rollback: %s", exit)
					}
				}
				allowAll(w)
				w.Call(w.Gateway, "GET", c.path+"/config")
				wantAsked(w, w.Call(w.Gateway, "DELETE", c.path+"/snapshot/early"))
				w.WantSound()
			})
		})
	}
}
