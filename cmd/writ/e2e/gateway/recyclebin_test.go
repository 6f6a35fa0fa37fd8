//go:build slow || long

package gateway

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/request"
)

func hasVolume(w *servicetest.World, id string) bool {
	return slices.ContainsFunc(w.Sim.Volumes(), func(v pvesim.Volume) bool { return v.VolID == id })
}

func addFile(w *servicetest.World, id string) {
	w.T.Helper()
	v := pvesim.Volume{VolID: id, Node: "pve1", Size: 1 << 20, Content: "iso", Format: "iso"}
	if strings.Contains(id, "snippets/") {
		v.Content, v.Format = "snippets", "snippet"
	}
	if err := w.Sim.AddVolume(v); err != nil {
		w.T.Fatal(err)
	}
}

func TestGatewayDestroyEndsInRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/105/config")
		upid := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105").Text()
		if got := w.Ended(upid); got != "OK" {
			t.Errorf("the task is %s: %s", got, taskLog(w, upid))
		}
		if log := taskLog(w, upid); !strings.Contains(log, `{"n":1,"t":"the guest is in the recycle bin, and can be destroyed from `) ||
			!strings.Contains(log, "TASK OK") {
			t.Errorf("log: %s", log)
		}
		if g, ok := w.Sim.Guest(105); !ok || !g.Protection {
			t.Errorf("got %+v, want it there, and protected", g)
		}
		open := w.Requests()
		// The tool doesn't see the guest any more. Others do.
		sees := func(at string) map[string]bool {
			got := make(map[string]bool)
			for _, list := range []string{"/cluster/resources", "/nodes/pve1/qemu"} {
				a := w.Call(at, "GET", list)
				got[list] = strings.Contains(string(a.Data), `"web-3"`)
				if !strings.Contains(string(a.Data), `"target"`) {
					t.Errorf("%s lacks other guests: %+v", list, a)
				}
			}
			got["config"] = !strings.Contains(w.Call(at, "GET", "/nodes/pve1/qemu/105/config").Status,
				"500 Configuration file 'nodes/pve1/qemu-server/105.conf' does not exist")
			return got
		}
		if got := sees(w.Gateway); slices.Contains(slices.Collect(maps.Values(got)), true) {
			t.Errorf("the tool sees the guest: %v", got)
		}
		if got := sees(w.Host); slices.Contains(slices.Collect(maps.Values(got)), false) {
			t.Errorf("at the host: %v, want the guest", got)
		}
		if got := pageOf(w, "ui-alice").call("GET", "/nodes/pve1/qemu", ""); !strings.Contains(string(got.Data), `"web-3"`) {
			t.Errorf("a person sees %s, want the guest", got.Data)
		}
		for _, write := range []string{"DELETE /nodes/pve1/qemu/105", "POST /nodes/pve1/qemu/105/status/start"} {
			method, path, _ := strings.Cut(write, " ")
			again := w.Call(w.Gateway, method, path)
			if !strings.Contains(again.Status, "does not exist") || len(open) != 1 || len(w.Requests()) != 1 {
				t.Errorf("%s: got %+v and %d requests, want none for a missing guest", write, again, len(w.Requests()))
			}
		}
		// Some tools take "already exists" for success, and would then use the old guest.
		made := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", "vmid=105", "name=next")
		if !strings.HasPrefix(made.Status, "400 number 105 isn't free") || strings.Contains(made.Status, "exists") ||
			!strings.Contains(made.Status, open[0].RunsAt.Format(time.DateOnly)) ||
			!strings.Contains(made.Status, "no role may destroy it at once") {
			t.Errorf("next guest: got %+v, want a refusal with the day and the cause", made)
		}

		if _, err := w.Service.Desk.Withdraw(t.Context(), request.Caller{Name: "bob", Voids: true}, open[0].Nonce, "it is needed"); err != nil {
			t.Fatal(err)
		}
		if got := w.Task(upid); got != "OK" {
			t.Errorf("after the guest was kept, the task is %s", got)
		}
		if got := sees(w.Gateway); slices.Contains(slices.Collect(maps.Values(got)), false) ||
			!strings.Contains(taskLog(w, upid), "was kept by bob: it is needed") {
			t.Errorf("after the guest was kept, the tool sees %v, and the log %s", got, taskLog(w, upid))
		}
		if again := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105"); !strings.Contains(again.Status, "refused by bob: it is needed") {
			t.Errorf("destroy after that: got %+v, want bob's reason", again)
		}

		// People still see guests that they have put there themselves.
		carol := pageOf(w, "ui-carol")
		upid = carol.call("DELETE", "/nodes/pve1/qemu/105", "").Text()
		w.Ended(upid)
		if g, _ := w.Sim.Guest(105); !g.Protection || !strings.Contains(string(carol.call("GET", "/nodes/pve1/qemu", "").Data), `"web-3"`) {
			t.Errorf("protected: %t; want carol to see the guest that she has removed", g.Protection)
		}
	})
}

// People destroy the guest in the recycle bin themselves, because the tool needs its number.
func TestToolSeesSuccessorOfGuestInRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/105/config")
		if got := w.Ended(w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105").Text()); got != "OK" {
			t.Fatalf("the task is %s", got)
		}
		w.Sim.DestroyGuest(105)
		if made := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", "vmid=105", "name=next"); !strings.HasPrefix(made.Status, "200") {
			t.Fatalf("create: got %+v", made)
		}
		if got := w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/105/config"); !strings.HasPrefix(got.Status, "200") {
			t.Errorf("got %s, want the new guest", got.Status)
		}
	})
}

// A tool that takes the first free number of a range would take that of the removed guest, and fail to create its next one.
func TestNumberInRecycleBinIsNeverCalledFree(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Remove(105)
		c, _ := newCapmox(w)
		cluster, err := c.Cluster(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if free, err := cluster.CheckID(t.Context(), 105); free || err != nil {
			t.Errorf("got %t, %v; want the number taken", free, err)
		}
	})
}

// The Cluster API provider retries until the number of its machine is free, or the machine doesn't exist.
func TestClusterAPIFinishesWithMachineInRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		c, _ := newCapmox(w)
		w.Until("the provider", func() bool {
			done, err := capmoxRound(t.Context(), c, 911)
			if err != nil && !strings.Contains(err.Error(), "does not exist") {
				t.Fatal(err)
			}
			return done || err != nil
		})
		if g, there := w.Sim.Guest(911); !there || !g.Protection || len(w.Requests()) != 1 {
			t.Errorf("got %+v and %d requests, want the machine in the recycle bin", g, len(w.Requests()))
		}
	})
}
