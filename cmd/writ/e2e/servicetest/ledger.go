package servicetest

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
)

// Watched waits until the service has recorded how far it read the tasks.
func (w *World) Watched() {
	w.T.Helper()
	for {
		if head, err := w.Service.Store.Head(w.T.Context(), outside.Stream); err == nil && head.Type == outside.TypeTasksRead {
			return
		}
		if err := (clock.System{}).Wait(w.T.Context(), 20*time.Millisecond); err != nil {
			w.T.Fatal(err)
		}
	}
}

// FillLedger records something of every kind that readers see, and returns the nonces of the requests and of a standing order.
func (w *World) FillLedger() (nonces []string) {
	t, desk := w.T, w.Service.Desk
	ask := func(class op.Class, vmid int) request.Request {
		guest := pvesim.Guest{
			Kind: pvesim.QEMU, VMID: vmid, Name: fmt.Sprint("app-", vmid), Disks: []string{"local-lvm:1"}, MACs: []string{""},
		}
		_, err := w.Sim.AddGuest(guest)
		sitetest.NoError(t, err)
		w.Sim.PowerGuest(vmid, class == op.GuestStop)

		intent := op.Intent{Class: class, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}}
		r, err := desk.Make(t.Context(), request.Caller{Name: "alice"}, request.Spec{Intent: intent, Reason: "not needed"})
		sitetest.NoError(t, err)
		nonces = append(nonces, string(r.Nonce))
		return r
	}

	withdraw := func(by request.Caller, r request.Request) {
		_, err := desk.Withdraw(t.Context(), by, r.Nonce, "still needed")
		sitetest.NoError(t, err)
	}

	ask(op.GuestStop, 201) // waits for approval
	stop := ask(op.GuestStop, 202)
	w.Sign(stop)
	w.Service.Engine.Wait(t.Context(), stop.Nonce)

	withdraw(request.Caller{Name: "alice"}, ask(op.GuestStop, 203))
	decliner := request.Caller{Name: "bob", Approves: true, ReadsAll: true}
	withdraw(decliner, ask(op.GuestStop, 204))

	ask(op.GuestDestroy, 205)         // in the recycle bin
	w.Sign(ask(op.GuestDestroy, 206)) // there too, and approved
	w.Sign(ask(op.GuestDestroy, 207))
	w.Keep(207)

	w.AllowOwn(3, op.GuestStop)
	orders, _, err := w.Service.StandingDesk.List(t.Context())
	sitetest.NoError(t, err)

	_, err = w.Service.StandingDesk.Freeze(t.Context(), "bob", "strange deletes")
	sitetest.NoError(t, err)
	return append(nonces, string(orders[0].Nonce))
}
