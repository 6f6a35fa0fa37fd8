package service

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/clock"
	"github.com/writ-pve/writ/cmd/writ/simcluster"
	"github.com/writ-pve/writ/cmd/writ/writtest"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/request"
)

func newRecyclingWorld(t *testing.T) *gatewayWorld {
	t.Helper()
	w := newGatewaySite(t)
	policy, err := os.ReadFile(w.conf.Policy.Path)
	if err == nil {
		err = os.WriteFile(w.conf.Policy.Path, []byte(strings.Replace(string(policy), "on: {vmids: [100-9999]}", "on: {vmids: [100-9999]}, undo: 14d", 1)), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	w.conf.Host.Proxmox.User, w.conf.Host.Proxmox.PasswordFile = simcluster.ServiceUser, writtest.File(t, "password", simcluster.AddServiceUser(w.sim)+"\n")
	w.start()
	return w
}

func TestGatewayDestroyEndsInRecycleBin(t *testing.T) {
	t.Parallel()
	w := newRecyclingWorld(t)
	w.call(w.gateway, "GET", "/nodes/pve1/qemu/105/config")
	upid := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105").text()
	if got := w.task(upid); got != "OK" {
		t.Errorf("the task is %s: %s", got, w.log(upid))
	}
	if log := w.log(upid); !strings.Contains(log, `{"n":1,"t":"the guest is in the recycle bin, and can be destroyed from `) || !strings.Contains(log, "TASK OK") {
		t.Errorf("log: %s", log)
	}
	if g, ok := w.sim.Guest(105); !ok || !g.Protection {
		t.Errorf("got %+v, want it there, and protected", g)
	}
	if all := w.service.noticesNow(t.Context()); len(all) != 1 || all[0].Kind != notice.GuestRecycled {
		t.Errorf("people are notified of %+v, want the guest in the recycle bin", all)
	}
	open := w.requests()
	// The tool doesn't see the guest any more. Others do.
	sees := func(at string) map[string]bool {
		got := make(map[string]bool)
		for _, list := range []string{"/cluster/resources", "/nodes/pve1/qemu"} {
			a := w.call(at, "GET", list)
			got[list] = strings.Contains(string(a.Data), `"web-3"`)
			if !strings.Contains(string(a.Data), `"target"`) {
				t.Errorf("%s lacks other guests: %+v", list, a)
			}
		}
		got["config"] = !strings.Contains(w.call(at, "GET", "/nodes/pve1/qemu/105/config").Status, "500 Configuration file 'nodes/pve1/qemu-server/105.conf' does not exist")
		got["nextid"] = w.call(at, "GET", "/cluster/nextid?vmid=105").text() != "105"
		return got
	}
	if got := sees(w.gateway); slices.Contains(slices.Collect(maps.Values(got)), true) {
		t.Errorf("the tool sees the guest: %v", got)
	}
	if got := sees(w.host); slices.Contains(slices.Collect(maps.Values(got)), false) {
		t.Errorf("at the host: %v, want the guest", got)
	}
	if got := w.page("ui-alice").call("GET", "/nodes/pve1/qemu", ""); !strings.Contains(string(got.Data), `"web-3"`) {
		t.Errorf("a person sees %s, want the guest", got.Data)
	}
	for _, write := range []string{"DELETE /nodes/pve1/qemu/105", "POST /nodes/pve1/qemu/105/status/start"} {
		method, path, _ := strings.Cut(write, " ")
		if again := w.call(w.gateway, method, path); !strings.Contains(again.Status, "does not exist") || len(open) != 1 || len(w.requests()) != 1 {
			t.Errorf("%s: got %+v and %d requests, want none for a missing guest", write, again, len(w.requests()))
		}
	}
	// Some tools take "already exists" for success, and would then use the old guest.
	made := w.call(w.gateway, "POST", "/nodes/pve1/qemu", "vmid=105", "name=next")
	if !strings.HasPrefix(made.Status, "400 number 105 isn't free") || strings.Contains(made.Status, "exists") ||
		!strings.Contains(made.Status, open[0].NotBefore.Format(time.DateOnly)) {
		t.Errorf("next guest: got %+v, want a refusal with the day", made)
	}

	if _, err := w.service.desk.Withdraw(t.Context(), request.Caller{Name: "bob", Voids: true}, open[0].Nonce, "it is needed"); err != nil {
		t.Fatal(err)
	}
	if got := w.task(upid); got != "OK" {
		t.Errorf("after the guest was kept, the task is %s", got)
	}
	if again := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105"); !strings.Contains(again.Status, "refused by bob: it is needed") {
		t.Errorf("destroy after that: got %+v, want bob's reason", again)
	}

	// People still see guests that they have put there themselves.
	carol := w.page("ui-carol")
	upid = carol.call("DELETE", "/nodes/pve1/qemu/105", "").text()
	for w.task(upid) == "running" { // until the guest is there
		if err := (clock.System{}).Wait(t.Context(), 5*time.Millisecond); err != nil {
			t.Fatal(err)
		}
	}
	if g, _ := w.sim.Guest(105); !g.Protection || !strings.Contains(string(carol.call("GET", "/nodes/pve1/qemu", "").Data), `"web-3"`) {
		t.Errorf("protected: %t; want carol to see the guest that she has removed", g.Protection)
	}
}

// People destroy the guest in the recycle bin themselves, because the tool needs its number.
func TestToolSeesSuccessorOfGuestInRecycleBin(t *testing.T) {
	t.Parallel()
	w := newRecyclingWorld(t)
	w.call(w.gateway, "GET", "/nodes/pve1/qemu/105/config")
	if got := w.task(w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105").text()); got != "OK" {
		t.Fatalf("the task is %s", got)
	}
	w.sim.DestroyGuest(105)
	if made := w.call(w.gateway, "POST", "/nodes/pve1/qemu", "vmid=105", "name=next"); !strings.HasPrefix(made.Status, "200") {
		t.Fatalf("create: got %+v", made)
	}
	if got := w.call(w.gateway, "GET", "/nodes/pve1/qemu/105/config"); !strings.HasPrefix(got.Status, "200") {
		t.Errorf("got %s, want the new guest", got.Status)
	}
}

// The Cluster API provider retries until the number of its machine is free.
func TestClusterAPIFinishesWithMachineInRecycleBin(t *testing.T) {
	t.Parallel()
	w := newRecyclingWorld(t)
	c, _ := newCapmox(w)
	for round, done := 0, false; !done; round++ {
		var err error
		if done, err = capmoxRound(t.Context(), c, 911); err != nil || round == 5 {
			t.Fatalf("round %d: %v", round, err)
		}
	}
	if g, there := w.sim.Guest(911); !there || !g.Protection || len(w.requests()) != 1 {
		t.Errorf("got %+v and %d requests, want the machine in the recycle bin", g, len(w.requests()))
	}
}
