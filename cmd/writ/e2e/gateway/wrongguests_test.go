//go:build slow || long

package gateway

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
)

// The scripts in testdata/wrongguests are recorded requests of tools that destroyed the wrong guest. Each is
// played against the host, where that guest is destroyed, and through the gateway, where it survives.
func TestGatewayProtectsWrongGuest(t *testing.T) {
	files, err := filepath.Glob("testdata/wrongguests/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	for _, file := range files {
		script, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewWorld(t)
				victim := playScript(w, w.Gateway, string(script))
				if now, alive := uuidOf(w, 911); !alive || now != victim {
					t.Errorf("%s was destroyed", victim)
				}
				if g, _ := w.Sim.Guest(911); strings.Contains(string(script), "which runs") && !g.Running {
					t.Errorf("%s was stopped", victim)
				}
				victim = playScript(w, w.Host, string(script))
				if _, alive := uuidOf(w, 911); alive {
					t.Errorf("the host did not destroy %s, so the script proves nothing", victim)
				}
			})
		})
	}
}

// uuidOf returns a text that identifies a guest.
func uuidOf(w *servicetest.World, vmid int) (string, bool) {
	g, ok := w.Sim.Guest(vmid)
	return g.Name + " " + g.UUID + strings.Join(g.MACs, " "), ok
}

// playScript runs a script, and returns the guest that must survive: the one with the VMID before the last call.
func playScript(w *servicetest.World, at, script string) (victim string) {
	w.T.Helper()
	var last sitetest.Answer
	for line := range strings.Lines(script) {
		line = strings.TrimSpace(line)
		switch verb, rest, _ := strings.Cut(line, " "); verb {
		case "#":
		case "=":
			replace911(w, rest)
		case "task":
			awaitTask(w, at, last.Text())
		case "approved":
			if at == w.Gateway {
				approveAll(w)
			}
		case "gateway":
			if at == w.Gateway {
				wantGateway(w, rest, last)
			}
		default:
			path, form, _ := strings.Cut(strings.TrimPrefix(rest, "/api2/json"), " ")
			victim, _ = uuidOf(w, 911)
			if form == "" {
				last = w.Call(at, verb, path)
			} else {
				last = w.Call(at, verb, path, form)
			}
			w.T.Logf("%s %s: %s %.200s", verb, path, last.Status, last.Data)
		}
	}
	awaitTask(w, at, last.Text())
	return victim
}

// replace911 replaces guest 911 as a script's line says.
func replace911(w *servicetest.World, who string) {
	w.T.Helper()
	// Lists of the host omit names of guests that are less than 10 s old, so the target already exists.
	if g, ok := w.Sim.Guest(911); ok && who == "911 target" && g.Name == "target" {
		return
	}
	w.Sim.DestroyGuest(911)
	if who == "911 unused" {
		return
	}
	g := pvesim.Guest{
		Kind: pvesim.QEMU, VMID: 911, Name: "strangers", Disks: []string{"local-lvm:1"},
		MACs: []string{""}, Running: strings.HasSuffix(who, " runs"),
	}
	if strings.Contains(who, "target") {
		g.Name = "target"
	}
	if strings.Contains(who, "container") {
		g.Kind = pvesim.LXC
	}
	if _, err := w.Sim.AddGuest(g); err != nil {
		w.T.Fatal(err)
	}
}

// wantGateway checks the gateway's response to a destroy.
func wantGateway(w *servicetest.World, does string, last sitetest.Answer) {
	w.T.Helper()
	if why, refuses := strings.CutPrefix(does, "refuses: "); refuses {
		if !strings.HasPrefix(last.Status, "400 ") || !strings.Contains(last.Status, why) || !strings.Contains(last.Errors["vmid"], why) {
			w.T.Errorf("got %s %v, want a refusal that says %q", last.Status, last.Errors, why)
		}
		return
	}
	why := strings.TrimPrefix(does, "asks people: ")
	if open := w.Requests(); len(open) != 1 || !strings.Contains(string(open[0].Document), why) {
		w.T.Errorf("got %s and requests %+v, want one that says %q", last.Status, open, why)
	}
}

// awaitTask waits like a tool until a task ends, unless requests are open.
func awaitTask(w *servicetest.World, at, upid string) {
	w.T.Helper()
	if !strings.HasPrefix(upid, "UPID:") {
		return
	}
	node := strings.Split(upid, ":")[1]
	for {
		a := w.Call(at, "GET", "/nodes/"+node+"/tasks/"+upid+"/status")
		if !strings.Contains(string(a.Data), `"running"`) || (at == w.Gateway && len(w.Requests()) > 0) {
			return
		}
		if err := (clock.System{}).Wait(w.T.Context(), 10*time.Millisecond); err != nil {
			w.T.Fatal(err)
		}
	}
}

func approveAll(w *servicetest.World) {
	w.T.Helper()
	for _, r := range w.Requests() {
		sitetest.Approve(w.T, w.Service.Desk, w.Bob, r)
		w.Service.Engine.Wait(w.T.Context(), r.Nonce)
	}
}

// A saved plan names the node where the guest was. The guest has moved since.
func TestGatewayDestroysMovedGuestOnce(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t, "pve1", "pve2")
		w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/911/config")
		if err := w.Sim.MoveGuest(911, "pve2"); err != nil {
			t.Fatal(err)
		}
		if a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/911/?destroy-unreferenced-disks=1&purge=1"); strings.HasPrefix(a.Status, "200") {
			awaitTask(w, w.Gateway, a.Text())
		}
		approveAll(w)
		a := w.Call(w.Gateway, "DELETE", "/nodes/pve2/qemu/911/?destroy-unreferenced-disks=1&purge=1")
		approveAll(w)
		awaitTask(w, w.Gateway, a.Text())
		if _, there := w.Sim.Guest(911); there || countDestroyed(w) != 1 {
			t.Errorf("the guest exists: %t; %d destroyed, want 1: %+v", there, countDestroyed(w), a)
		}
	})
}
