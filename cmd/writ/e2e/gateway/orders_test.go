//go:build slow || long

package gateway

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/request"
)

func taskLog(w *servicetest.World, upid string) string {
	w.T.Helper()
	return string(w.Call(w.Gateway, "GET", "/nodes/"+strings.Split(upid, ":")[1]+"/tasks/"+upid+"/log").Data)
}

func TestGatewayDestroyWaitsForApproval(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/105/config")
		a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105/?destroy-unreferenced-disks=1&purge=1")
		upid := a.Text()
		if !strings.HasPrefix(upid, "UPID:pve1:") {
			t.Fatalf("got %+v", a)
		}
		if got := w.Task(upid); got != "running" {
			t.Errorf("the task is %s", got)
		}
		open := w.Requests()
		if len(open) != 1 {
			t.Fatalf("requests: %+v", open)
		}
		if log := taskLog(w, upid); !strings.Contains(log, `{"n":1,"t":"waiting for approval: writ approve `+open[0].Nonce.Short()) {
			t.Errorf("log: %s", log)
		}
		if again := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105"); again.Text() != upid || len(w.Requests()) != 1 {
			t.Errorf("second destroy: got %+v and %d requests, want the same task", again, len(w.Requests()))
		}
		if got := w.Approved(open[0], upid); got != "OK" {
			t.Errorf("the task has ended as %s: %s", got, taskLog(w, upid))
		}
		if a := w.Call(w.Host, "GET", "/nodes/pve1/qemu/105/config"); !strings.Contains(a.Status, "does not exist") {
			t.Errorf("the guest is still there: %+v", a)
		}
		if a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105"); !strings.Contains(a.Status, "does not exist") {
			t.Errorf("destroy of the missing guest: got %+v, want the host's error", a)
		}
	})
}

func TestGatewayTaskHasHostWarnings(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		stickVolumes(w, "*vm-911-disk-0*")
		upid := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/911").Text()
		if got := w.Approved(w.Requests()[0], upid); got != "WARNINGS: 1" {
			t.Errorf("got the exit status %q, want the host's", got)
		}
		if log := taskLog(w, upid); !strings.Contains(log, "vm-911-disk-0") || !strings.Contains(log, `"TASK WARNINGS: 1"`) {
			t.Errorf("the log doesn't say what stays behind: %s", log)
		}
		if list := string(w.Call(w.Gateway, "GET", "/cluster/tasks").Data); !strings.Contains(list, `"status":"WARNINGS: 1"`) {
			t.Errorf("the list of tasks: %s", list)
		}
	})
}

// The gateway never offers a VMID again after its guest is gone: a late destroy would hit the next guest.
func TestNextIDSkipsUsedVMIDs(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		first := w.Call(w.Gateway, "GET", "/cluster/nextid").Text()
		if first != "101" {
			t.Fatalf("first VMID: got %s, want 101", first)
		}
		if second := w.Call(w.Gateway, "GET", "/cluster/nextid").Text(); second != "102" {
			t.Errorf("second VMID: got %s, want 102", second)
		}
		made := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/100/clone", "newid=101&full=1").Text()
		awaitTask(w, w.Gateway, made)
		w.Sim.DestroyGuest(101)
		if again := w.Call(w.Host, "GET", "/cluster/nextid").Text(); again != "101" {
			t.Fatalf("the host offers %s, want 101 again", again)
		}
		if next := w.Call(w.Gateway, "GET", "/cluster/nextid").Text(); next != "103" {
			t.Errorf("got %s, want 103 after 101 was used and 102 offered", next)
		}
		if refused := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/100/clone", "newid=104&full=1&storage=none"); refused.Text() != "" {
			t.Fatalf("got %+v", refused)
		}
		if next := w.Call(w.Gateway, "GET", "/cluster/nextid").Text(); next != "106" {
			t.Errorf("got %s, want 106 after a failed clone to 104, with a guest at 105", next)
		}
	})
}

func TestGatewayTaskSurvivesServiceRestart(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		upid := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105").Text()
		restartService(w)
		if got := w.Task(upid); got != "running" {
			t.Errorf("after a restart the task is %s: %s", got, taskLog(w, upid))
		}
		if again := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105"); again.Text() != upid {
			t.Errorf("second destroy after a restart: got %+v, want %s", again, upid)
		}
		approveAll(w)
		restartService(w)
		if got := w.Task(upid); got != "OK" {
			t.Errorf("the task has ended as %s", got)
		}
		list := string(w.Call(w.Gateway, "GET", "/cluster/tasks").Data)
		if !strings.Contains(list, upid) || !strings.Contains(list, ":qmdestroy:105:writ@pve!") {
			t.Errorf("the list lacks the gateway's or the host's task: %s", list)
		}
	})
}

// restartService restarts the service with the same ledger.
func restartService(w *servicetest.World) {
	w.T.Helper()
	sitetest.Stop(w.T, w.Service)
	w.Start()
}

func TestClientOwnsGuestAfterChangingItsUUID(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		cloneGuest(w, 300)
		const uuid = "11111111-2222-4333-8444-555555555555"
		if a := w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/300/config", "smbios1=uuid%3D"+uuid); a.Status != "200 OK" {
			t.Fatalf("got %+v", a)
		}
		if a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/300"); w.Task(a.Text()) != "running" {
			t.Errorf("got %+v", a)
		}
		if open := w.Requests(); len(open) != 1 || !strings.Contains(string(open[0].Document), "created this guest") {
			t.Errorf("requests: %+v", open)
		}
		approveAll(w)
		// Terraform resets changed values. So it sets its UUID on another guest that now has the VMID.
		addGuest(w, 300, "strangers")
		w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/300/config", "smbios1=uuid%3D"+uuid)
		if a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/300"); w.Task(a.Text()) != "running" {
			t.Errorf("a stranger's guest: got %+v", a)
		}
		if open := w.Requests(); !slices.ContainsFunc(open, func(r request.Request) bool {
			return strings.Contains(string(r.Document), "gave it another identity")
		}) {
			t.Errorf("requests: %+v", open)
		}
	})
}

// addGuest creates a guest without the gateway.
func addGuest(w *servicetest.World, vmid int, name string) {
	w.T.Helper()
	if _, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: name, Disks: []string{"local-lvm:1"}}); err != nil {
		w.T.Fatal(err)
	}
}

// A recreated container can look exactly like the old one. The approval for the old one must not destroy it.
func TestRecreatedContainerNeedsNewApproval(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		const (
			ct   = "/nodes/pve1/lxc/300"
			made = "vmid=300&hostname=ci&ostemplate=local:vztmpl/bb_1.0_amd64.tar.gz&rootfs=local-lvm:1&net0=name%3Deth0,bridge%3Dvmbr0,hwaddr%3DBC:24:11:00:00:01"
		)
		if err := w.Sim.AddVolume(pvesim.Volume{VolID: "local:vztmpl/bb_1.0_amd64.tar.gz", Node: "pve1", Size: 1 << 20}); err != nil {
			t.Fatal(err)
		}
		awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", "/nodes/pve1/lxc", made).Text())
		before := w.Call(w.Gateway, "GET", ct+"/config")
		first := w.Call(w.Gateway, "DELETE", ct).Text()
		open := w.Requests()
		if len(open) != 1 {
			t.Fatalf("requests: %+v", open)
		}
		awaitTask(w, w.Host, w.Call(w.Host, "DELETE", ct).Text())
		awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", "/nodes/pve1/lxc", made).Text())
		if now := w.Call(w.Gateway, "GET", ct+"/config"); string(now.Data) != string(before.Data) {
			t.Fatalf("the containers differ:\n%s\n%s", before.Data, now.Data)
		}
		if left := w.Requests(); len(left) != 0 {
			got := w.Approved(open[0], first)
			t.Errorf("the first request is still open; approved, it ends with %q, and the second container is: %s",
				got, w.Call(w.Host, "GET", ct+"/config").Status)
		}
		if second := w.Call(w.Gateway, "DELETE", ct).Text(); second == first || len(w.Requests()) != 1 {
			t.Errorf("second destroy: got task %s, first was %s; %d requests", second, first, len(w.Requests()))
		}
	})
}

// A client can cancel its task, as with the web page's Stop button, and order again. If people withdraw the
// request, the client gets their reason each time.
func TestWithdrawnGatewayOrder(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		upid := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105").Text()
		if a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/tasks/"+upid); a.Status != "200 OK" || len(w.Requests()) != 0 {
			t.Errorf("cancel the task: got %+v and %d requests", a, len(w.Requests()))
		}
		if got := w.Task(upid); got != "terraform@pve!tf withdrew the request" {
			t.Errorf("canceled task: got %q", got)
		}
		again := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105").Text()
		if again == upid || w.Task(again) != "running" {
			t.Errorf("second order: got task %s after %s, want a new one", again, upid)
		}
		withdrawAll(w)
		if got := w.Task(again); got != "refused by anna: still needed" {
			t.Errorf("refused task: got %q", got)
		}
		if a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105"); a.Status != "400 refused by anna: still needed" || len(w.Requests()) != 0 {
			t.Errorf("after the refusal: got %s and %d requests", a.Status, len(w.Requests()))
		}
	})
}
