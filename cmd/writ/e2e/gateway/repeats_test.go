//go:build slow || long

package gateway

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/op"
)

// wantRequestWith returns the task of a call that must open the only request, with exactly these parameters.
func wantRequestWith(w *servicetest.World, a sitetest.Answer, want op.Params) (upid string) {
	w.T.Helper()
	open := w.Requests()
	if a.Text() == "" || len(open) != 1 {
		w.T.Fatalf("got %+v and %d requests, want one request", a, len(open))
	}
	if name := documentOf(w, open[0]).Params.Differs(want); name != "" {
		w.T.Fatalf("the request has another %s than the call: %s", name, open[0].Document)
	}
	return a.Text()
}

func TestCallWithOtherOptionsIsNoRepeatOfARefusedOne(t *testing.T) {
	const (
		all     = "/nodes/pve1/qemu/911?purge=1&destroy-unreferenced-disks=1"
		nothing = "/nodes/pve1/qemu/911?purge=0&destroy-unreferenced-disks=0"
	)
	for name, refuse := range map[string]func(w *servicetest.World){
		"before people were asked": func(w *servicetest.World) {
			stray := pvesim.Volume{VolID: "local:911/vm-911-disk-7.raw", VMID: 911, Node: "pve1", Size: 1 << 20}
			if err := w.Sim.AddVolume(stray); err != nil {
				w.T.Fatal(err)
			}
			w.Call(w.Gateway, "DELETE", all)
		},
		"by people": func(w *servicetest.World) {
			w.Call(w.Gateway, "DELETE", all)
			withdrawAll(w)
		},
		"after its approval": func(w *servicetest.World) {
			upid := w.Call(w.Gateway, "DELETE", all).Text()
			w.Sim.PowerGuest(911, true)
			w.Approved(w.Requests()[0], upid)
			w.Sim.PowerGuest(911, false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewWorld(t)
				refuse(w)
				if _, there := w.Sim.Guest(911); !there || len(w.Requests()) != 0 {
					t.Fatal("the first call wasn't refused")
				}
				wantRequestWith(w, w.Call(w.Gateway, "DELETE", nothing), op.Params{Purge: new(false), DestroyUnreferencedDisks: new(false)})
			})
		})
	}
}

func TestDeclinedCallStaysRefusedAfterOneWithOtherOptions(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.PowerGuest(911, true)
		w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/911/status/shutdown", "forceStop=1")
		withdrawAll(w)
		wantRequestWith(w, w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/911/status/shutdown"), op.Params{})
		a := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/911/status/shutdown", "forceStop=1")
		if !strings.Contains(a.Status, "refused by anna") {
			t.Errorf("the declined call again: got %+v", a)
		}
	})
}

func TestRestoreToAnotherStorageGetsItsOwnRequest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		restore := "vmid=911&force=1&archive=" + backUp(w, 911).VolID
		first := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", restore, "storage=local").Text()
		second := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", restore, "storage=local-lvm").Text()
		again := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", restore, "storage=local").Text()
		if first == second || again != first || len(w.Requests()) != 2 {
			t.Errorf("got the tasks %s, %s and %s, and %d requests", first, second, again, len(w.Requests()))
		}
	})
}
