package service

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

// wantRequestWith returns the task of a call that must open the only request, with exactly these parameters.
func (w *gatewayWorld) wantRequestWith(a answer, want op.Params) (upid string) {
	w.t.Helper()
	open := w.requests()
	if a.text() == "" || len(open) != 1 {
		w.t.Fatalf("got %+v and %d requests, want one request", a, len(open))
	}
	if name := w.documentOf(open[0]).Params.Differs(want); name != "" {
		w.t.Fatalf("the request has another %s than the call: %s", name, open[0].Document)
	}
	return a.text()
}

func TestCallWithOtherOptionsIsNoRepeatOfARefusedOne(t *testing.T) {
	t.Parallel()
	const (
		all     = "/nodes/pve1/qemu/911?purge=1&destroy-unreferenced-disks=1"
		nothing = "/nodes/pve1/qemu/911?purge=0&destroy-unreferenced-disks=0"
	)
	for name, refuse := range map[string]func(w *gatewayWorld){
		"before people were asked": func(w *gatewayWorld) {
			stray := pvesim.Volume{VolID: "local:911/vm-911-disk-7.raw", VMID: 911, Node: "pve1", Size: 1 << 20}
			if err := w.sim.AddVolume(stray); err != nil {
				w.t.Fatal(err)
			}
			w.call(w.gateway, "DELETE", all)
		},
		"by people": func(w *gatewayWorld) {
			w.call(w.gateway, "DELETE", all)
			w.withdrawAll()
		},
		"after its approval": func(w *gatewayWorld) {
			upid := w.call(w.gateway, "DELETE", all).text()
			w.sim.PowerGuest(911, true)
			w.approved(w.requests()[0], upid)
			w.sim.PowerGuest(911, false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newGatewayWorld(t)
			refuse(w)
			if _, there := w.sim.Guest(911); !there || len(w.requests()) != 0 {
				t.Fatal("the first call wasn't refused")
			}
			w.wantRequestWith(w.call(w.gateway, "DELETE", nothing), op.Params{Purge: new(false), DestroyUnreferencedDisks: new(false)})
		})
	}
}

func TestDeclinedCallStaysRefusedAfterOneWithOtherOptions(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	w.sim.PowerGuest(911, true)
	w.call(w.gateway, "POST", "/nodes/pve1/qemu/911/status/shutdown", "forceStop=1")
	w.withdrawAll()
	w.wantRequestWith(w.call(w.gateway, "POST", "/nodes/pve1/qemu/911/status/shutdown"), op.Params{})
	a := w.call(w.gateway, "POST", "/nodes/pve1/qemu/911/status/shutdown", "forceStop=1")
	if !strings.Contains(a.Status, "refused by anna") {
		t.Errorf("the declined call again: got %+v", a)
	}
}

func TestRestoreToAnotherStorageGetsItsOwnRequest(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	restore := "vmid=911&force=1&archive=" + w.backUp(911).VolID
	first := w.call(w.gateway, "POST", "/nodes/pve1/qemu", restore, "storage=local").text()
	second := w.call(w.gateway, "POST", "/nodes/pve1/qemu", restore, "storage=local-lvm").text()
	again := w.call(w.gateway, "POST", "/nodes/pve1/qemu", restore, "storage=local").text()
	if first == second || again != first || len(w.requests()) != 2 {
		t.Errorf("got the tasks %s, %s and %s, and %d requests", first, second, again, len(w.requests()))
	}
}
