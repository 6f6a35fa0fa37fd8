//go:build slow || long

package gateway

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/op"
)

// letStopsPass puts a policy in force under which these guests can be stopped without approval.
func letStopsPass(w *servicetest.World, vmids string) {
	w.T.Helper()
	policy, err := os.ReadFile(w.Conf.Policy.Path)
	if err == nil {
		rule := "\nwithout_approval: [{classes: [guest-stop, guest-shutdown, guest-reboot, guest-reset], on: {vmids: [" + vmids + "]}}]\n"
		err = os.WriteFile(w.Conf.Policy.Path, append(policy, rule...), 0o600)
	}
	if err == nil {
		_, err = w.Service.ReloadPolicy(w.T.Context())
	}
	if err != nil {
		w.T.Fatal(err)
	}
}

func isRunning(w *servicetest.World, vmid int) bool {
	g, _ := w.Sim.Guest(vmid)
	return g.Running
}

func hasChange(w *servicetest.World, text string) bool {
	return slices.ContainsFunc(passedChanges(w), func(c string) bool { return strings.Contains(c, text) })
}

func TestPolicyLetsClicksOnPowerButtonsPass(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		w.Conf.Self.Guests = []config.GuestRef{{Type: op.QEMU, VMID: 100}}
		w.Start()
		letStopsPass(w, "100-199")
		alice := pageOf(w, "ui-alice")
		for _, button := range []string{"reset", "reboot", "shutdown", "stop"} {
			w.Sim.PowerGuest(105, true)
			a := alice.call("POST", "/nodes/pve1/qemu/105/status/"+button, "")
			if a.Success != 1 || len(w.Requests()) > 0 {
				t.Fatalf("%s: got %+v and %d requests, want the host's task", button, a, len(w.Requests()))
			}
			awaitTask(w, w.Host, a.Text())
		}
		all := passedChanges(w)
		if isRunning(w, 105) || len(all) != 4 || !strings.HasPrefix(all[3], "ui-alice@pve") || !strings.Contains(all[3], "stop") {
			t.Errorf("running: %t, with the changes %q; want four on record", isRunning(w, 105), all)
		}
		w.Sim.PowerGuest(100, true)
		w.Sim.PowerGuest(911, true)
		own := alice.call("POST", "/nodes/pve1/qemu/100/status/stop", "").Text()
		if got := w.Ended(own); !strings.Contains(got, "writ itself runs in") || !isRunning(w, 100) {
			t.Errorf("writ's own guest: got %q, want a refusal", got)
		}
		if alice.call("POST", "/nodes/pve1/qemu/911/status/stop", ""); len(w.Requests()) != 1 || !isRunning(w, 911) {
			t.Errorf("a guest that the rule doesn't list: got %d requests, want one", len(w.Requests()))
		}
		w.WantSound()
	})
}

func TestBulkShutdownAsksOnlyAboutGuestsThatNeedApproval(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		letStopsPass(w, "100-199")
		alice := pageOf(w, "ui-alice")
		for _, vmid := range []int{100, 105, 911} {
			w.Sim.PowerGuest(vmid, true)
		}
		upid := alice.call("POST", "/nodes/pve1/stopall?vms=911&vms=105", "force-stop=1").Text()
		w.Until("the shutdown of 105, and a request", func() bool { return !isRunning(w, 105) && len(w.Requests()) > 0 })
		open := w.Requests()
		if len(open) != 1 || open[0].Plan.Target.Guest.VMID != 911 ||
			!strings.Contains(fmt.Sprint(alice.row(upid)["status"]), "waiting for approval") {
			t.Errorf("got the row %v and %d requests, want one for 911", alice.row(upid), len(open))
		}
		awaitTask(w, w.Host, alice.call("POST", "/nodes/pve1/stopall", "vms=100").Text()) // the host's own task
		w.Until("the shutdown of 100", func() bool { return !isRunning(w, 100) })
		if !isRunning(w, 911) || hasChange(w, "911") {
			t.Errorf("guest 911 was shut down without approval: %q", passedChanges(w))
		}
	})
}

func TestClusterWideShutdownSparesGuestsThatNeedApproval(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t, "pve1", "pve2")
		w.Conf.Self.Guests = []config.GuestRef{{Type: op.QEMU, VMID: 100}}
		mustAddGuest(w, pvesim.Guest{Kind: pvesim.QEMU, VMID: 106, Node: "pve2", Name: "web", Disks: []string{"local-lvm:1"}})
		w.Start()
		letStopsPass(w, "100-199")
		alice := pageOf(w, "ui-alice")
		for _, vmid := range []int{100, 105, 106, 911} {
			w.Sim.PowerGuest(vmid, true)
		}
		const path = "/cluster/bulk-action/guest/shutdown"
		alice.call("POST", path, "vms=100&vms=106&vms=911")
		w.Until("the shutdown of 106, and a request", func() bool { return !isRunning(w, 106) && len(w.Requests()) > 0 })
		wantRefusal(w, "ui-alice@pve", "writ itself runs in")
		open := w.Requests()
		if len(open) != 1 || open[0].Plan.Target.Guest.VMID != 911 || !isRunning(w, 100) || !isRunning(w, 105) || !isRunning(w, 911) {
			t.Errorf("got %d requests and the changes %q, want only 106 shut down", len(open), passedChanges(w))
		}
		pageWith(w, "ui-dave", "PVEVMUser", "/vms/105").call("POST", path, "vms=105&vms=911")
		w.Until("the shutdown of 105", func() bool { return !isRunning(w, 105) })
		wantRefusal(w, "ui-dave@pve", "guest 911: 403 Permission check failed")
	})
}

func TestOwnGuestIsNeitherPausedNorSuspended(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		w.Conf.Self.Guests = []config.GuestRef{{Type: op.QEMU, VMID: 911}, {Type: op.LXC, VMID: 300}}
		w.Start()
		w.Sim.PowerGuest(105, true)
		w.Sim.PowerGuest(911, true)
		alice, stranger := pageOf(w, "ui-alice"), pageWithOnly(w, "stranger", "VM.Audit")

		for _, c := range [][2]string{
			{"qemu/911/status/suspend", ""},
			{"qemu/911/status/suspend", "todisk=1"},
			{"qemu/911/agent", "command=suspend-ram"},
			{"qemu/911/agent", "command=fsfreeze-freeze"},
			{"qemu/911/agent/fsfreeze-freeze", ""},
			{"qemu/911/agent/suspend-disk", ""},
			{"qemu/911/agent/suspend-hybrid", ""},
			{"qemu/911/agent/suspend-ram", ""},
			{"lxc/300/status/suspend", ""},
		} {
			alice.wantRefused("POST", "/nodes/pve1/"+c[0], c[1], "writ itself runs in")
			stranger.wantRefused("POST", "/nodes/pve1/"+c[0], c[1], "Permission check failed")
		}
		alice.wantRefused("POST", "/nodes/pve1/suspendall", "vms=911", "writ itself runs in: deselect it")
		if passed := passedChanges(w); len(passed) > 0 {
			t.Errorf("these calls reached the host: %q", passed)
		}

		alice.do("POST", "/nodes/pve1/qemu/105/status/suspend", "")
	})
}

func TestToolsStopPassesOnlyForTheGuestThatItMeans(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		addPastTask(w)
		letStopsPass(w, "100-9999")
		if _, err := w.Sim.AddToken("terraform@pve!script", pvesim.Token{Secret: "secret"}); err != nil {
			t.Fatal(err)
		}
		const tool, script = "terraform@pve!tf", "terraform@pve!script"
		create := func(vmid int) {
			awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", fmt.Sprint("vmid=", vmid)).Text())
		}
		read := func(vmid int) { w.Call(w.Gateway, "GET", fmt.Sprintf("/nodes/pve1/qemu/%d/config", vmid)) }
		for i, c := range []struct {
			name, by, want string
			arrange        func(vmid int)
		}{
			{"its own guest", tool, "passes", create},
			{"a guest that it has read", tool, "passes", func(vmid int) { addGuest(w, vmid, "old"); read(vmid) }},
			{"a number that it has never read", script, "passes", func(vmid int) { addGuest(w, vmid, "old") }},
			{"such a number with a new guest", script, "waits", create},
			{
				"another guest than it has read", tool, "is refused",
				func(vmid int) {
					addGuest(w, vmid, "old")
					read(vmid)
					w.Sim.DestroyGuest(vmid)
					addGuest(w, vmid, "new")
				},
			},
			{"a number that was taken", tool, "waits", func(vmid int) {
				addGuest(w, vmid, "foreign")
				w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", fmt.Sprint("vmid=", vmid))
			}},
			{"a call that may be late", tool, "waits", func(vmid int) { create(vmid); w.Sim.DestroyGuest(vmid); create(vmid) }},
			{"a kept guest", tool, "waits", func(vmid int) { create(vmid); keptByPeople(w, vmid) }},
		} {
			vmid := 300 + i
			c.arrange(vmid)
			w.Sim.PowerGuest(vmid, true)
			open := len(w.Requests())
			a := w.CallAs(c.by, w.Gateway, "POST", fmt.Sprintf("/nodes/pve1/qemu/%d/status/stop", vmid))
			got := "is refused"
			switch {
			case len(w.Requests()) > open:
				got = "waits"
			case a.Text() != "":
				got = "passes"
				awaitTask(w, w.Host, a.Text())
			}
			if got != c.want || isRunning(w, vmid) == (c.want == "passes") {
				t.Errorf("%s: the stop %s (%s), and the guest is running: %t; want that it %s",
					c.name, got, a.Status, isRunning(w, vmid), c.want)
			}
		}
		// People see which guest they click on.
		awaitTask(w, w.Host, pageOf(w, "ui-alice").call("POST", "/nodes/pve1/qemu/307/status/stop", "").Text())
	})
}
