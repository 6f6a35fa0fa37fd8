//go:build slow || long

package gateway

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// cloneGuest lets the tool clone a guest.
func cloneGuest(w *servicetest.World, vmid int, more ...string) {
	w.T.Helper()
	form := strings.Join(append(more, "newid="+strconv.Itoa(vmid), "name=ci", "full=1"), "&")
	awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/100/clone", form).Text())
}

// addPastTask adds a task of a minute ago to the node, so that its task history reaches back that far.
func addPastTask(w *servicetest.World) {
	w.T.Helper()
	w.Behind.Store(int64(time.Minute))
	awaitTask(w, w.Host, w.Call(w.Host, "POST", "/nodes/pve1/qemu/911/status/start").Text())
	w.Behind.Store(0)
}

func injectFault(w *servicetest.World, f cluster.Fault) {
	w.T.Helper()
	if _, err := w.Sim.Inject(f); err != nil {
		w.T.Fatal(err)
	}
}

// configValue returns a value in a guest's configuration.
func configValue(w *servicetest.World, vmid int, key string) string {
	w.T.Helper()
	g, found := w.Sim.Guest(vmid)
	if !found {
		w.T.Fatalf("guest %d does not exist", vmid)
	}
	return g.Config[key]
}

// withdrawAll withdraws all open requests.
func withdrawAll(w *servicetest.World) {
	w.T.Helper()
	for _, r := range w.Requests() {
		_, err := w.Service.Desk.Withdraw(w.T.Context(), request.Caller{Name: "anna", Voids: true}, r.Nonce, "still needed")
		if err != nil {
			w.T.Fatal(err)
		}
	}
}

func TestClientRemovesOnlyItsOwnProtection(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		vmid := 300
		config := func() string { return fmt.Sprintf("/nodes/pve1/qemu/%d/config", vmid) }
		set := func(params string) sitetest.Answer { return w.Call(w.Gateway, "PUT", config(), params) }
		cloned := func() { cloneGuest(w, vmid) }
		protected := func() { cloneGuest(w, vmid); set("protection=1") }
		byPeople := func() { w.Sim.EditGuest(vmid, map[string]string{"protection": "1"}) }
		removedWithError := func(status int) func() {
			return func() {
				protected()
				injectFault(w, cluster.Fault{Kind: cluster.FaultAnswer, Method: "PUT", Path: config(), Status: status, After: true})
				set("protection=0")
				if configValue(w, vmid, "protection") == "1" {
					t.Fatal("the client's protection remains")
				}
				byPeople()
			}
		}
		for _, c := range []struct {
			name    string // who protects the guest
			before  []func()
			refused bool
		}{
			{"client", []func(){protected}, false},
			{"client, when it created the guest", []func(){func() {
				awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", fmt.Sprintf("vmid=%d&memory=64&protection=1", vmid)).Text())
			}}, false},
			{"client, before a restart", []func(){protected, func() { restartService(w) }}, false},
			{"client, after a failed removal", []func(){protected, func() {
				injectFault(w, cluster.Fault{Kind: cluster.FaultAnswer, Method: "PUT", Path: config(), Status: 500, Reason: "VM is locked (backup)"})
				set("protection=0")
			}}, false},
			{"not protected", []func(){cloned}, false},
			{"people", []func(){cloned, byPeople}, true},
			{"people, then also the client", []func(){cloned, byPeople, func() { set("protection=1") }}, true},
			{"people, after the client removed its own", []func(){protected, func() { set("delete=protection") }, byPeople}, true},
			{"people, after a removal without an answer", []func(){removedWithError(596)}, true},
			{"people, after a removal with an error", []func(){removedWithError(400)}, true},
			{"client, on a guest of others", []func(){func() { addGuest(w, vmid, "web"); set("protection=1") }}, true},
		} {
			for _, step := range c.before {
				step()
			}
			a := set("protection=0&description=x")
			if c.refused && (!strings.HasPrefix(a.Status, "400 protection: ") || configValue(w, vmid, "protection") != "1") {
				t.Errorf("%s: got %+v, want a refusal", c.name, a)
			}
			if !c.refused && (a.Status != "200 OK" || configValue(w, vmid, "protection") == "1" || configValue(w, vmid, "description") == "") {
				t.Errorf("%s: got %+v, want the protection removed", c.name, a)
			}
			vmid++
		}
	})
}

// A late request to delete a machine's cloud-init image must not delete the next machine's.
func TestLateDeleteKeepsImageOfNextGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const image = "local:iso/user-data-300.iso"
		w := servicetest.NewWorld(t)
		for _, want := range []bool{false, true} {
			w.Sim.DestroyGuest(300)
			cloneGuest(w, 300)
			if err := w.Sim.AddVolume(pvesim.Volume{VolID: image, Node: "pve1", Size: 1 << 20, Content: "iso", Format: "iso"}); err != nil {
				t.Fatal(err)
			}
			w.Sim.EditGuest(300, map[string]string{"ide0": image + ",media=cdrom"})
			a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/storage/local/content/"+image)
			awaitTask(w, w.Gateway, a.Text())
			if got := slices.ContainsFunc(w.Sim.Volumes(), func(v pvesim.Volume) bool { return v.VolID == image }); got != want {
				t.Errorf("the image exists: %t, want %t; %+v", got, want, a)
			}
		}
	})
}

// A client may delete copies and empty disks of its own guests. Other disks need an approval.
func TestClientDeletesOnlyItsOwnDisks(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addPastTask(w)
		w.Sim.AddStorage(pvesim.Storage{ID: "tank", Type: "zfspool", Content: []string{"images"}})
		vmid := 300
		guest := func() string { return fmt.Sprintf("/nodes/pve1/qemu/%d", vmid) }
		config := func(params string) func() { return func() { w.Call(w.Gateway, "PUT", guest()+"/config", params) } }
		older := func() string { return fmt.Sprintf("tank:vm-%d-disk-9", vmid) } // of an earlier guest with the VMID
		scsi0 := func() string { disk, _, _ := strings.Cut(configValue(w, vmid, "scsi0"), ","); return disk }
		move := func() sitetest.Answer {
			return w.Call(w.Gateway, "POST", guest()+"/move_disk", "disk=scsi0&storage=local&delete=1")
		}
		drop := func() sitetest.Answer { return w.Call(w.Gateway, "PUT", guest()+"/config", "delete=unused0") }
		cloned := func() { cloneGuest(w, vmid) }
		detach := config("delete=scsi0")
		create := func(params string) {
			awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", fmt.Sprintf("vmid=%d&%s", vmid, params)).Text())
		}
		// imported is another disk with the name of one that is gone.
		imported := func(disk string) {
			if err := w.Sim.AddVolume(pvesim.Volume{VolID: disk, Node: "pve1", VMID: vmid, Size: 1 << 30}); err != nil {
				t.Fatal(err)
			}
			w.Sim.EditGuest(vmid, map[string]string{"unused0": disk})
		}
		const (
			deleted = "200"
			asked   = "asked" // for an approval
		)
		for _, c := range []struct {
			name   string
			before []func()
			do     func() sitetest.Answer
			want   string // status, or asked
		}{
			{"moved disk", []func(){cloned}, move, deleted},
			{
				"moved disk that another guest uses", []func(){
					cloned, func() { w.Sim.EditGuest(911, map[string]string{"scsi1": configValue(w, vmid, "scsi0")}) },
				}, move, "400 delete: the same disk is in use as qemu/",
			},
			{
				"moved disk with a snapshot",
				[]func(){cloned, func() { w.Sim.AddSnapshot(vmid, "before", "") }},
				move, "400 delete: the same disk is in use as qemu/",
			},
			{"moved disk of a guest of others", []func(){func() { addGuest(w, vmid, "web") }}, move, deleted},
			{"moved disk with another guest's number", []func(){func() {
				addGuest(w, vmid, "web")
				w.Sim.EditGuest(vmid, map[string]string{"scsi0": fmt.Sprintf("tank:vm-%d-disk-9", vmid-1)})
			}}, move, "400 delete: the disk is missing, or has another guest's number"},
			{"unused disk", []func(){cloned, detach}, drop, deleted},
			{
				"disk of a new guest, on a storage without creation times",
				[]func(){func() { create("scsi0=tank:1,discard%3Don") }, detach},
				drop, deleted,
			},
			{"added disk", []func(){cloned, config("scsi1=tank:1"), config("delete=scsi1")}, drop, deleted},
			{"disk added by a task", []func(){cloned, func() {
				awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", guest()+"/config", "scsi1=tank:1").Text())
			}, config("delete=scsi1")}, drop, deleted},
			{"disk after a failed deletion", []func(){cloned, detach, func() {
				injectFault(w, cluster.Fault{
					Kind: cluster.FaultAnswer, Method: "PUT", Path: guest() + "/config", Status: 500, Reason: "VM is locked (backup)",
				})
				drop()
			}}, drop, deleted},
			{"disk after a failed call that also protected the guest", []func(){cloned, detach, func() {
				injectFault(w, cluster.Fault{
					Kind: cluster.FaultAnswer, Method: "PUT", Path: guest() + "/config", Status: 500, Reason: "VM is locked (backup)",
				})
				config("delete=unused0&protection=1")()
			}}, drop, deleted},
			{
				"disk of an earlier guest",
				[]func(){cloned, func() { w.Sim.EditGuest(vmid, map[string]string{"unused0": older()}) }},
				drop, asked,
			},
			{
				"disk of an earlier guest, attached by the client",
				[]func(){cloned, func() { config("scsi1=" + older() + "&scsi2=tank:1")() }, config("delete=scsi1")},
				drop, asked,
			},
			{"disk of an earlier guest, in a new guest", []func(){func() { create("scsi0=" + older()) }, detach}, drop, asked},
			{"disk with the name of a deleted one", []func(){cloned, detach, func() {
				disk := configValue(w, vmid, "unused0")
				if a := drop(); a.Status != "200 OK" || disk == "" || configValue(w, vmid, "unused0") != "" {
					t.Fatalf("the client's own disk %q remains: %+v", disk, a)
				}
				imported(disk)
			}}, drop, asked},
			{"disk with the name of a moved one", []func(){cloned, func() {
				disk := scsi0()
				awaitTask(w, w.Gateway, move().Text())
				imported(disk)
			}}, drop, asked},
			{"disk of a guest that has run", []func(){cloned, func() {
				awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", guest()+"/status/start").Text())
				w.Sim.PowerGuest(vmid, false)
			}, detach}, drop, asked},
			{"disk in use under another name", []func(){func() {
				w.Sim.AddStorage(pvesim.Storage{ID: "again", Type: "dir", Path: "/var/lib/vz", Content: []string{"images"}})
				cloneGuest(w, vmid, "storage=local")
				w.Sim.EditGuest(vmid, map[string]string{"unused0": strings.Replace(scsi0(), "local:", "again:", 1)})
			}}, drop, "400 unused0: the same disk is in use as "},
		} {
			if err := w.Sim.AddVolume(pvesim.Volume{VolID: older(), Node: "pve1", VMID: vmid, Size: 1 << 30}); err != nil {
				t.Fatal(err)
			}
			for _, step := range c.before {
				step()
			}
			before := len(w.Sim.Volumes())
			a := c.do()
			awaitTask(w, w.Gateway, a.Text())
			removed := before - len(w.Sim.Volumes())
			if c.want == deleted && a.Text() != "" {
				removed++ // moving has added the copy
			}
			got := a.Status
			if len(w.Requests()) == 1 {
				got = asked
			}
			if !strings.HasPrefix(got, c.want) || (removed == 1) != (c.want == deleted) {
				t.Errorf("%s: got %s and %d volumes removed, want %s; %+v", c.name, got, removed, c.want, a)
			}
			withdrawAll(w)
			vmid++
		}
	})
}

// Some calls are harmless only in a certain state of the guest.
func TestGatewayChecksStateOfGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		cloneGuest(w, 300)
		w.Sim.PowerGuest(911, true)
		for _, c := range []struct{ method, path, params, want string }{
			{"POST", "/cluster/ha/resources", "sid=vm:300&state=stopped", "200 OK"},
			{"PUT", "/cluster/ha/resources/vm:300", "state=disabled", "200 OK"},
			{"POST", "/cluster/ha/resources", "sid=911&state=stopped", "400 state=stopped stops the guest"},
			{"POST", "/cluster/ha/resources", "sid=vm:999&state=stopped", "500 "},
			{
				"POST", "/nodes/pve1/vzdump", "vmid=911&storage=local&mode=stop&remove=0&compress=gzip",
				"400 compress: a backup in stop mode of a running guest",
			},
		} {
			if a := w.Call(w.Gateway, c.method, c.path, c.params); !strings.HasPrefix(a.Status, c.want) {
				t.Errorf("%s %s %s: got %s, want %s", c.method, c.path, c.params, a.Status, c.want)
			}
		}
		// Many scripts stop a guest before they destroy it, running or not.
		stop := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/105/status/stop").Text()
		if got := w.Task(stop); got != "OK" || len(w.Requests()) != 0 {
			t.Errorf("stop of a stopped guest: got %q and %d requests, want no request", got, len(w.Requests()))
		}
		w.Sim.PowerGuest(105, true)
		again := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/105/status/stop").Text()
		if got := w.Task(again); again == stop || got != "running" || len(w.Requests()) != 1 {
			t.Errorf("stop of a running guest: got %q and %d requests, want a request", got, len(w.Requests()))
		}
		if g, _ := w.Sim.Guest(911); !g.Running {
			t.Error("the running guest was stopped")
		}
		a := w.Call(w.Gateway, "POST", "/nodes/pve1/vzdump?mode=snapshot", "vmid=911&storage=local")
		sent := w.Sim.Requests()
		if last := sent[len(sent)-1]; !strings.HasPrefix(a.Text(), "UPID:") || last.Query != "mode=snapshot&prune-backups=keep-all%3D1" {
			t.Errorf("backup: got %+v and request %+v, want that older backups are kept", a, last)
		}
	})
}

// After a lost request, writ protects the guest for a while. The reply says when to retry.
func TestClientLearnsWhenFenceEnds(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		addPastTask(w)
		w.Pace = journal.DefaultIntervals()
		w.Pace.HostRetry, w.Pace.HostRetryMax = time.Millisecond, 10*time.Millisecond
		w.Pace.Poll, w.Pace.PollMax = time.Millisecond, 10*time.Millisecond
		// Only a service user can invalidate a lost request.
		w.Sim.AddUser("launch@pve", "correct horse")
		w.Sim.AddRole("WritAttempt", "VM.Allocate")
		w.Sim.Grant("/", "launch@pve", "Administrator", true)
		host := &w.Conf.Host.Proxmox
		host.User, host.Password, host.AttemptRole = "launch@pve", "correct horse", "WritAttempt"
		w.Start()
		w.AllowOwn(5, op.GuestDestroy)
		cloneGuest(w, 300)
		injectFault(w, cluster.Fault{Kind: cluster.FaultCut, Method: "DELETE", Path: "/nodes/*/qemu/300"})
		upid := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/300").Text()
		restartService(w) // recovers the op at once
		awaitTask(w, w.Gateway, upid)
		if configValue(w, 300, "protection") != "1" {
			t.Fatal("the guest isn't protected")
		}
		const until = "500 writ protects the guest against a late call of operation "
		for _, a := range []sitetest.Answer{
			w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/300"), w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/300/config", "protection=0"),
		} {
			if !strings.HasPrefix(a.Status, until) || !strings.HasSuffix(a.Status, ": try again after that") ||
				configValue(w, 300, "protection") != "1" {
				t.Errorf("got %s", a.Status)
			}
		}
	})
}

// A fence relies on existing protection, so clients can't remove it while an op has the guest.
func TestClientKeepsProtectionDuringOp(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		w.Patience = 0 // the call waits for the op
		w.Start()
		cloneGuest(w, 300)
		w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/300/config", "protection=1")
		guest := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 300}}
		var a sitetest.Answer
		err := w.Service.Engine.WhileIdle(t.Context(), op.Intent{Class: op.GuestDestroy, Target: guest}, func() {
			a = w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/300/config", "protection=0")
		})
		if err != nil || !strings.HasPrefix(a.Status, "500 the protection can't be removed now") || configValue(w, 300, "protection") != "1" {
			t.Errorf("during an op: got %s, %v", a.Status, err)
		}
		if a := w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/300/config", "protection=0"); a.Status != "200 OK" {
			t.Errorf("afterwards: got %s", a.Status)
		}
	})
}
