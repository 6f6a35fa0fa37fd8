//go:build slow || long

package gateway

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

func TestBulkShutdownGivesEachGuestItsOwnTime(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		for _, path := range []string{"/nodes/pve1/stopall", "/cluster/bulk-action/guest/shutdown"} {
			w := servicetest.NewWorld(t)
			addGuest(w, 912, "quick")
			for vmid, startup := range map[int]string{105: "order=1,down=1800", 911: "order=2,up=30", 912: "down=5"} {
				w.Sim.PowerGuest(vmid, true)
				w.Sim.EditGuest(vmid, map[string]string{"startup": startup})
			}
			pageOf(w, "ui-alice").call("POST", path, "force-stop=1&timeout=200&vms=105&vms=911&vms=912")
			w.Until("the requests", func() bool { return len(w.Requests()) == 3 })
			want := map[int]string{105: `"timeout":1800`, 911: `"timeout":200`, 912: `"timeout":5`}
			for _, r := range w.Requests() {
				if vmid := r.Plan.Target.Guest.VMID; !strings.Contains(strings.ReplaceAll(string(r.Document), " ", ""), want[vmid]) {
					t.Errorf("%s: guest %d gets %s, want %s", path, vmid, r.Document, want[vmid])
				}
			}
		}
	})
}

func TestBulkStartLeavesOutGuestsInRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const node, cluster = "/nodes/pve1/startall", "/cluster/bulk-action/guest/start"
		w := servicetest.NewRecyclingWorld(t)
		addGuest(w, 912, "in-ha")
		w.Sim.SetHA(912, "stopped")
		alice := pageOf(w, "ui-alice")
		alice.remove(105)
		for _, c := range [][2]string{{node, "force=1&vms=105,911"}, {node, "force=1"}, {cluster, "vms=105&vms=911"}, {cluster, ""}} {
			w.Sim.PowerGuest(911, false)
			a := alice.call("POST", c[0], c[1])
			if a.Success != 1 {
				t.Fatalf("%v: got %+v", c, a)
			}
			w.Until("the other guest's start", func() bool { return isRunning(w, 911) && len(w.Sim.Running()) == 0 })
			if isRunning(w, 105) || isRunning(w, 912) || !isInBin(w, 105) {
				t.Fatalf("%v has started the guest in the recycle bin, or the one in HA", c)
			}
		}

		for _, g := range w.Sim.Guests() {
			if g.VMID != 105 && g.HA == "" {
				w.Sim.DestroyGuest(g.VMID)
			}
		}
		before := countSent(w, "POST", node) + countSent(w, "POST", cluster)
		for _, c := range [][2]string{{node, "force=1&vms=105"}, {node, "force=1"}, {cluster, "vms=105"}, {cluster, ""}} {
			if a := alice.call("POST", c[0], c[1]); a.Success != 0 || !strings.Contains(a.Message, "nothing was started") ||
				!strings.Contains(a.Message, "Keep") {
				t.Errorf("%v with no other guest: got %+v", c, a)
			}
		}
		if a := pageWith(w, "ui-aud", "PVEAuditor", "/").call("POST", node, "vms=105"); !strings.HasPrefix(a.Message, "Permission check failed") {
			t.Errorf("an auditor gets %+v", a)
		}
		if got := countSent(w, "POST", node) + countSent(w, "POST", cluster); got != before {
			t.Errorf("the host got %d calls that start nothing, or everything", got-before)
		}
		if a := alice.call("POST", node, ""); a.Success != 1 {
			t.Errorf("the start of the guests with autostart: got %+v", a)
		}
	})
}

func TestBulkShutdownSaysWhyItRefusesAllGuests(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t, "pve1", "pve2")
		for vmid := 200; vmid < 220; vmid++ {
			addGuest(w, vmid, "elsewhere")
		}
		w.Start()
		alice := pageOf(w, "ui-alice")

		const path = "/nodes/pve2/stopall"
		alice.wantRefused("POST", path, "vms=105,4711", "guest 105: it is not there; guest 4711: it is not there")
		alice.wantRefused("POST", path, "vms="+numberRange(120), "guest 217: it is not there; and 2 more")
		_, unused, _ := strings.Cut(numberRange(50), "105,")
		alice.wantRefused("POST", path, "vms="+unused, "guest 106: it is not there")

		injectFault(w, cluster.Fault{Kind: cluster.FaultAnswer, Path: "/cluster/resources", Status: 500, Reason: "broken", Times: -1})
		alice.wantRefused("POST", path, "vms=105", "broken")
		alice.wantRefused("POST", path, "vms="+numberRange(120), "broken")
	})
}

func TestBulkShutdownReportsThatHostStartedNoTask(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		letStopsPass(w, "100-199")
		w.Sim.PowerGuest(105, true)
		w.Sim.PowerGuest(911, true)

		const path = "/nodes/pve1/stopall"
		injectFault(w, cluster.Fault{Kind: cluster.FaultAnswer, Path: path, Status: 500})
		pageOf(w, "ui-alice").wantRefused("POST", path, "vms=105,911", "no task for the guests [105]")
		w.Until("the request for 911", func() bool { return len(w.Requests()) == 1 })
	})
}

func TestBulkShutdownOrdersNothingWithoutACallerOrAGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.PowerGuest(105, true)
		alice := pageOf(w, "ui-alice")

		const path = "/nodes/pve1/stopall"
		anonymous, err := writtest.Client.PostForm(w.Gateway+"/api2/json"+path, url.Values{"vms": {"105"}})
		if err != nil {
			t.Fatal(err)
		}
		defer anonymous.Body.Close()
		if anonymous.StatusCode != http.StatusUnauthorized {
			t.Errorf("without credentials: got %s", anonymous.Status)
		}

		// The guest vanishes after the cluster has listed it.
		injectFault(w, cluster.Fault{
			Kind: cluster.FaultAnswer, Path: "/nodes/pve1/qemu/105/**", Status: 500, Times: -1,
			Reason: "Configuration file 'nodes/pve1/qemu-server/105.conf' does not exist",
		})
		alice.wantRefused("POST", path, "vms=105", "guest 105: it is not there")

		if got := w.Requests(); len(got) > 0 {
			t.Errorf("got the requests %v, want none", got)
		}
	})
}

func TestSharedTaskWithoutOrdersIsUnknown(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.PowerGuest(105, true)
		alice := pageOf(w, "ui-alice")
		upid := strings.Trim(string(alice.call("POST", "/nodes/pve1/stopall", "vms=105").Data), `"`)

		fields := strings.Split(upid, ":")
		fields[4] = "10000000" // its start
		alice.wantRefused("GET", "/nodes/pve1/tasks/"+strings.Join(fields, ":")+"/status", "", "Parameter verification failed")
	})
}
