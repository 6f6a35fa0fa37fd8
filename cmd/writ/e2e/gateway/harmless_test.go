//go:build slow || long

package gateway

import (
	"bytes"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/op"
)

// upload sends an ISO image as the page does, without a CSRF token. header has pairs of names and values.
func (p page) upload(path, name string, header ...string) sitetest.Answer {
	p.w.T.Helper()
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	_ = form.WriteField("content", "iso") // a buffer has no errors
	file, _ := form.CreateFormFile("filename", name)
	_, _ = io.WriteString(file, strings.Repeat("x", 40000))
	_ = form.Close()
	r, err := http.NewRequestWithContext(p.w.T.Context(), http.MethodPost, p.at+"/api2/json"+path, &body)
	if err != nil {
		p.w.T.Fatal(err)
	}
	r.Header.Set("Content-Type", form.FormDataContentType())
	r.Header.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(p.ticket))
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	return p.w.Send(r)
}

// do clicks, approves what waits, and fails the test unless the call and its task succeed.
func (p page) do(method, path, form string) {
	p.w.T.Helper()
	a := p.call(method, path, form)
	if a.Success != 1 {
		p.w.T.Fatalf("%s %s %s: %s", method, path, form, a.Message)
	}
	p.finish(a.Text())
}

// finish approves what waits, and fails the test unless a task succeeds. Without a task, it does nothing.
func (p page) finish(upid string) {
	p.w.T.Helper()
	if !strings.HasPrefix(upid, "UPID:") {
		return
	}
	task, status := "/nodes/"+strings.Split(upid, ":")[1]+"/tasks/"+url.PathEscape(upid)+"/status", ""
	p.w.Until("the end of "+upid, func() bool {
		approveAll(p.w)
		status = string(p.call("GET", task, "").Data)
		return !strings.Contains(status, `"status":"running"`)
	})
	if !strings.Contains(status, `"exitstatus":"OK"`) {
		p.w.T.Fatalf("the task's status is %s", status)
	}
}

// aMinuteAgo runs do with the host's clock set back. A move that has just ended makes the outcome of a delete unknown.
func aMinuteAgo(w *servicetest.World, do func()) {
	w.Behind.Store(int64(time.Minute))
	defer w.Behind.Store(0)
	do()
}

func mustAddGuest(w *servicetest.World, g pvesim.Guest) {
	w.T.Helper()
	if _, err := w.Sim.AddGuest(g); err != nil {
		w.T.Fatal(err)
	}
}

func TestOnlyUploadsSkipTheCSRFCheck(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		alice := pageOf(w, "ui-alice")
		const refused = "400 Origin: another site"
		for i, c := range []struct {
			header []string
			want   string
		}{
			{nil, "200"},
			{[]string{"Origin", w.Gateway}, "200"},
			{[]string{"Origin", "https://proxy.example.org", "Sec-Fetch-Site", "same-origin"}, "200"},
			{[]string{"Origin", "https://other.example.org"}, refused},
			{[]string{"Origin", "null"}, refused},
			{[]string{"Origin", "http://127.0.0.1:1", "Sec-Fetch-Site", "same-site"}, refused},
		} {
			name := fmt.Sprint(i, ".iso")
			a := alice.upload("/nodes/pve1/storage/local/upload", name, c.header...)
			if alice.finish(a.Text()); !strings.HasPrefix(a.Status, c.want) || hasVolume(w, "local:iso/"+name) != (c.want == "200") {
				t.Errorf("with %q: got %s, want %s", c.header, a.Status, c.want)
			}
		}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, w.Gateway+"/api2/json/nodes/pve1/qemu/911", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(alice.ticket))
		if a := w.Send(r); a.Status != "401 Permission denied - invalid csrf token" {
			t.Errorf("a destroy without a CSRF token: got %s", a.Status)
		}
	})
}

func TestPersonUndoesOwnProtection(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		alice, carl := pageOf(w, "ui-alice"), pageOf(w, "ui-carl")
		vmid := 300
		set := func(p page, form string) func() {
			return func() { p.call("PUT", fmt.Sprintf("/nodes/pve1/qemu/%d/config", vmid), form) }
		}
		protect, undo := set(alice, "protection=1"), set(alice, "delete=protection")
		onHost := func() { w.Sim.EditGuest(vmid, map[string]string{"protection": "1"}) }
		// A fence relies on the protection that it finds.
		duringOp := func(do func()) func() {
			return func() {
				guest := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}
				if err := w.Service.Engine.WhileIdle(t.Context(), op.Intent{Class: op.GuestDestroy, Target: guest}, do); err != nil {
					t.Fatal(err)
				}
			}
		}
		stays := func() {
			if undo(); configValue(w, vmid, "protection") != "1" {
				t.Error("the protection was removed during an op")
			}
		}
		for _, c := range []struct {
			name    string
			before  []func()
			removed bool
		}{
			{"set before an op, which has ended", []func(){protect, duringOp(stays)}, true},
			{"set during an op", []func(){duringOp(protect)}, false},
			{"just set", []func(){protect}, true},
			{"set a second time", []func(){protect, undo, protect}, true},
			{"protected before", []func(){onHost, protect}, false},
			{"changed since", []func(){protect, set(carl, "memory=1024")}, false},
			{"set by a colleague", []func(){set(carl, "protection=1")}, false},
			{"set on the host after the undo", []func(){protect, undo, onHost}, false},
		} {
			addGuest(w, vmid, "web")
			for _, step := range c.before {
				step()
			}
			if undo(); (configValue(w, vmid, "protection") == "") != c.removed {
				t.Errorf("%s: the protection is %q", c.name, configValue(w, vmid, "protection"))
			}
			vmid++
		}
	})
}

// Two folders on one file system look alike, and so do a disk and its fresh copy.
func TestMoveProvesThatThereAreTwoFiles(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		alice := pageOf(w, "ui-alice")
		direct := alice
		direct.at = w.Host
		tank := func(path string) {
			w.Sim.AddStorage(pvesim.Storage{ID: "tank", Type: "dir", Path: path, Content: []string{"images"}})
		}
		tank("/mnt/tank")
		for _, id := range []string{"one", "link"} {
			w.Sim.AddStorage(pvesim.Storage{ID: id, Type: "dir", Path: "/mnt/" + id, On: "share", Content: []string{"images"}})
		}
		vmid := 300
		guest := func() string { return fmt.Sprint("/nodes/pve1/qemu/", vmid) }
		move := func(p page, to string) func() {
			return func() { p.do("POST", guest()+"/move_disk", "disk=scsi0&storage="+to) }
		}
		for _, c := range []struct {
			name    string
			before  []func()
			removed bool
		}{
			{"moved", []func(){move(alice, "local")}, true},
			{"moved at the host's own address", []func(){move(direct, "local")}, false},
			{"moved within one folder", []func(){move(alice, "one"), move(alice, "link"), func() {
				copied, _, _ := strings.Cut(configValue(w, vmid, "scsi0"), ",")
				w.Sim.EditGuest(vmid, map[string]string{"unused0": strings.Replace(copied, "link:", "one:", 1)})
			}}, false},
			{"moved from a storage that was redefined", []func(){move(alice, "local"), func() { tank("/mnt/tank/.") }}, false},
		} {
			aMinuteAgo(w, func() {
				mustAddGuest(w, pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: "web", Disks: []string{"tank:1"}})
				for _, step := range c.before {
					step()
				}
			})
			before := len(w.Sim.Volumes())
			a := alice.call("PUT", guest()+"/config", "delete=unused0")
			alice.finish(a.Text())
			removed := len(w.Sim.Volumes()) < before
			if removed != c.removed || (!removed && !strings.Contains(a.Message, "the same disk is in use")) {
				t.Errorf("%s: got %q; removed: %t", c.name, a.Message, removed)
			}
			vmid++
		}
	})
}

func TestStartAfterwardsIsOneRequest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		w.Conf.Host.Proxmox.User, w.Conf.Host.Proxmox.PasswordFile = simcluster.ServiceUser, writtest.File(t,
			"password", simcluster.AddServiceUser(w.Sim)+"\n")
		w.Start()
		alice := pageOf(w, "ui-alice")
		w.Sim.AddSnapshot(911, "before", "")
		w.Sim.AddUser("rollback@pve", "")
		w.Sim.AddRole("Rollback", "VM.Snapshot.Rollback", "VM.Audit")
		w.Sim.Grant("/", "rollback@pve", "Rollback", true)
		if _, err := w.Sim.AddToken("rollback@pve!ci", pvesim.Token{Secret: "secret"}); err != nil {
			t.Fatal(err)
		}
		const rollback = "/nodes/pve1/qemu/911/snapshot/before/rollback"
		if a := w.CallAs("rollback@pve!ci", w.Gateway, "POST", rollback,
			"start=1"); a.Status != "403 Permission check failed (/vms/911, VM.PowerMgmt)" {
			t.Errorf("without the right to start: got %s", a.Status)
		}
		for vmid, c := range map[int][2]string{
			911: {rollback, "start=1"},
			105: {"/nodes/pve1/qemu", withBackup(w, "vmid=105&force=1&start=1&archive=local%3Abackup%2Fvzdump-qemu-105-x")},
		} {
			a := alice.call("POST", c[0], c[1])
			if open := w.Requests(); len(open) != 1 || !strings.Contains(string(open[0].Document), `"start":true`) || isRunning(w, vmid) {
				t.Fatalf("%s: got %+v and %d requests", c[0], a, len(open))
			}
			alice.finish(a.Text())
			w.Until("the start", func() bool { return isRunning(w, vmid) })
		}
		w.WantSound()
	})
}

func TestNodeIsEmptiedWithOneClick(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t, "pve1", "pve2")
		editPolicy(w, func(text string) string {
			return text + "\nwithout_approval: [{classes: [guest-reboot], on: {vmids: [300]}}]\n"
		})
		for vmid := 300; vmid <= 302; vmid++ {
			mustAddGuest(w, pvesim.Guest{Kind: pvesim.LXC, VMID: vmid, Name: "ct", Disks: []string{"local-lvm:1"}})
			w.Sim.PowerGuest(vmid, vmid != 302)
		}
		w.Start()
		alice := pageOf(w, "ui-alice")
		w.Remove(911)
		arrived := func(vmids ...int) {
			w.Until("the migrations", func() bool {
				return !slices.ContainsFunc(vmids, func(vmid int) bool { g, _ := w.Sim.Guest(vmid); return g.Node != "pve2" })
			})
		}
		const path, all = "/nodes/pve1/migrateall", "target=pve2&maxworkers=1"
		if a := alice.call("POST", path, all+"&vms=105,300,302"); a.Success != 1 {
			t.Fatalf("with a container whose reboots pass, and a stopped one: got %s", a.Message)
		}
		arrived(105, 300, 302)
		r := alice.asks("POST", path, all)
		if !strings.Contains(string(r.Document), "=301") {
			t.Errorf("the request doesn't name the container that restarts: %s", r.Document)
		}
		w.Sign(r)
		if a := alice.call("POST", path, all); a.Success != 1 {
			t.Fatalf("after the approval: got %s", a.Message)
		}
		arrived(100, 301, 911)
	})
}
