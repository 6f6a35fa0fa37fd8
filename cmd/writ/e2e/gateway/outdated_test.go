//go:build slow || long

package gateway

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

const destroy911 = "/nodes/pve1/qemu/911"

func addDiskTo911(w *servicetest.World) {
	awaitTask(w, w.Host, w.Call(w.Host, "POST", config911, "scsi1=local-lvm:1").Text())
}

// repeatForNewRequest repeats a call, which must end its first request and open another. It returns the new task.
func repeatForNewRequest(w *servicetest.World, path, first string) (upid string) {
	w.T.Helper()
	old := w.Requests()[0]
	upid = w.Call(w.Gateway, "DELETE", path).Text()
	open := w.Requests()
	if upid == "" || upid == first || len(open) != 1 || open[0].Nonce == old.Nonce {
		w.T.Fatalf("got the task %q after %q, and %d requests", upid, first, len(open))
	}

	s, err := w.Service.Desk.Status(w.T.Context(), request.Caller{Name: "test", ReadsAll: true}, old.Nonce)
	if exit := w.Task(first); err != nil || s.Outcome != request.OutcomeCanceled || !strings.HasPrefix(exit, "its target has changed") {
		w.T.Errorf("the first order is %s, and its task says %q: %v", s.Outcome, exit, err)
	}
	return upid
}

func TestRepeatedCallAsksAgainIfTargetHasChanged(t *testing.T) {
	const file = "local:snippets/user.yaml"
	writeFile := func(w *servicetest.World) {
		w.Sim.DropVolume("pve1", file)
		v := pvesim.Volume{VolID: file, Node: "pve1", Content: "snippets", Format: "snippet", Size: 400, CTime: time.Now().Unix()}
		sitetest.NoError(w.T, w.Sim.AddVolume(v))
	}
	takeSnapshot := func(w *servicetest.World) {
		w.Sim.DropSnapshot(911, "clean")
		w.Sim.AddSnapshot(911, "clean", "")
	}

	for name, c := range map[string]struct {
		path   string
		change func(*servicetest.World)
	}{
		"a new file":         {"/nodes/pve1/storage/local/content/" + file, writeFile},
		"a new snapshot":     {destroy911 + "/snapshot/clean", takeSnapshot},
		"a further disk":     {destroy911, addDiskTo911},
		"a further snapshot": {destroy911, func(w *servicetest.World) { w.Sim.AddSnapshot(911, "later", "") }},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewWorld(t)
				writeFile(w)
				takeSnapshot(w)
				first := w.Call(w.Gateway, "DELETE", c.path).Text()
				if again := w.Call(w.Gateway, "DELETE", c.path).Text(); again != first {
					t.Fatalf("without a change: got %s, want %s", again, first)
				}

				clocktest.Pass(10 * time.Second)
				c.change(w)
				second := repeatForNewRequest(w, c.path, first)
				if exit := w.Approved(w.Requests()[0], second); exit != "OK" {
					t.Errorf("the new request: got %q", exit)
				}
				w.WantSound()
			})
		})
	}
}

// The request for a container without a marker expects its digest, which any setting changes.
func TestPassingStateDoesNotEndRequest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const destroy = "/nodes/pve1/lxc/300"
		w := servicetest.NewWorld(t)
		_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.LXC, VMID: 300, Name: "files", Disks: []string{"local-lvm:1"}, MACs: []string{""}})
		sitetest.NoError(t, err)
		first := w.Call(w.Gateway, "DELETE", destroy).Text()

		for name, value := range map[string]string{"lock": "backup", "protection": "1"} {
			w.Sim.EditGuest(300, map[string]string{name: value})
			if again := w.Call(w.Gateway, "DELETE", destroy); again.Text() != first {
				t.Fatalf("with a %s: got %+v, want %s", name, again, first)
			}
			w.Sim.EditGuest(300, map[string]string{name: ""})
		}

		w.Sim.AddSnapshot(300, "vzdump", "")
		if again := w.Call(w.Gateway, "DELETE", destroy); again.Text() != first {
			t.Fatalf("with a backup's snapshot: got %+v, want %s", again, first)
		}
		w.Sim.DropSnapshot(300, "vzdump")

		w.Sim.EditGuest(300, map[string]string{"memory": "4096"})
		repeatForNewRequest(w, destroy, first)
	})
}

func TestEndOfOutdatedRequestLiftsNoDecline(t *testing.T) {
	for _, declined := range []bool{false, true} {
		bubbletest.Run(t, func(t *testing.T) {
			w := servicetest.NewWorld(t)
			w.Call(w.Gateway, "GET", config911)
			if declined {
				w.Call(w.Gateway, "DELETE", destroy911)
				withdrawAll(w)
				clocktest.Pass(61 * time.Minute)
			}

			first := w.Call(w.Gateway, "DELETE", destroy911).Text()
			addDiskTo911(w)
			repeatForNewRequest(w, destroy911, first)

			clocktest.Pass(time.Minute)
			w.Allow(signedop.On{VMIDs: []string{"911"}}, signedop.Only{}, 5, op.GuestDestroy)
			w.Call(w.Gateway, "DELETE", destroy911)
			clocktest.Pass(time.Minute)
			if _, stays := w.Sim.Guest(911); stays != declined {
				t.Errorf("declined: %t, but under a new standing order the guest stays: %t", declined, stays)
			}
		})
	}
}

// A kept guest only enters the recycle bin after an approval, so until then it can change.
func TestEndOfOutdatedRemovalIsNoKeep(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Remove(911)
		w.Keep(911)
		clocktest.Pass(61 * time.Minute)

		first := w.Call(w.Gateway, "DELETE", destroy911).Text()
		if again := w.Call(w.Gateway, "DELETE", destroy911).Text(); again != first {
			t.Fatalf("without a change: got %s, want %s", again, first)
		}
		addDiskTo911(w)
		repeatForNewRequest(w, destroy911, first)
		w.WantSound()
	})
}

func TestRepeatsForUnchangedGuestDoNotReadCluster(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Call(w.Gateway, "DELETE", destroy911)
		w.Call(w.Gateway, "DELETE", destroy911)

		clocktest.Pass(10 * time.Second)
		w.Calls.Take()
		w.Call(w.Gateway, "DELETE", destroy911)
		if calls := w.Calls.Take(); countCalls(calls, "/qemu/100/") > 0 {
			t.Errorf("the repeat has read another guest: %q", calls)
		}
	})
}
