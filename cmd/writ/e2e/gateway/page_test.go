//go:build slow || long

package gateway

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
)

// A page is Proxmox VE's own web page, opened through the gateway, with a signed-in user.
type page struct {
	w            *servicetest.World
	at           string // URL of the gateway or the host
	ticket, csrf string
}

func pageOf(w *servicetest.World, person string) page {
	w.T.Helper()
	w.Sim.AddUser(person+"@pve", "correct horse")
	w.Sim.Grant("/", person+"@pve", "Administrator", true)
	p := page{w: w, at: w.Gateway}
	var signedIn struct{ Ticket, CSRFPreventionToken string }
	err := json.Unmarshal(p.call("POST", "/access/ticket",
		"username="+person+"&password=correct horse&realm=pve&new-format=1").Data, &signedIn)
	if err != nil {
		w.T.Fatal(err)
	}
	p.ticket, p.csrf = signedIn.Ticket, signedIn.CSRFPreventionToken
	return p
}

// call sends a request as the page does.
func (p page) call(method, path, form string) sitetest.PageAnswer {
	p.w.T.Helper()
	r, err := http.NewRequestWithContext(p.w.T.Context(), method,
		p.at+"/api2/extjs"+path, strings.NewReader(strings.ReplaceAll(form, " ", "+")))
	if err != nil {
		p.w.T.Fatal(err)
	}
	r.Header.Set("X-Requested-With", "XMLHttpRequest")
	if form != "" {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded; charset=UTF-8")
	}
	if p.ticket != "" {
		r.Header.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(p.ticket))
		r.Header.Set("CSRFPreventionToken", p.csrf)
	}
	resp, err := writtest.Client.Do(r)
	if err != nil {
		p.w.T.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	a := sitetest.PageAnswer{Header: resp.Header, Body: string(text)}
	if err != nil || resp.StatusCode != http.StatusOK ||
		(strings.HasPrefix(a.Header.Get("Content-Type"), "application/json") && json.Unmarshal(text, &a) != nil) {
		p.w.T.Fatalf("%s %s: %s, %q, %v", method, path, resp.Status, text, err)
	}
	if method != http.MethodGet {
		p.w.Prepared(a.Text(), func(path string) string { return string(p.call("GET", path, "").Data) })
	}
	return a
}

// row returns a task from the page's list.
func (p page) row(upid string) map[string]any {
	p.w.T.Helper()
	var rows []map[string]any
	if err := json.Unmarshal(p.call("GET", "/cluster/tasks", "").Data, &rows); err != nil {
		p.w.T.Fatal(err)
	}
	for _, row := range rows {
		if row["upid"] == upid {
			return row
		}
	}
	p.w.T.Fatalf("the page lists no task %s", upid)
	return nil
}

// The page only shows a task's status text if the task has no process id. With one, the task is shown as
// running.
func TestPageShowsPendingApprovalAndWarnings(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		w.Conf.Serve.URL = "https://writ.example.org"
		w.Start()
		stickVolumes(w, "*vm-911-*")
		alice := pageOf(w, "ui-alice")
		alice.call("GET", "/cluster/resources", "")
		upid := alice.call("DELETE", "/nodes/pve1/qemu/911?purge=0&destroy-unreferenced-disks=0", "").Text()
		r := w.Requests()[0]
		waits := "waiting for approval: https://writ.example.org/#/request/" + string(r.Nonce)
		task := "/nodes/pve1/tasks/" + url.PathEscape(upid)
		if row := alice.row(upid); row["pid"] != nil || row["pstart"] != nil || row["endtime"] != nil || row["status"] != "WARNINGS: "+waits {
			t.Errorf("waiting: the row is %v", row)
		}
		status := string(alice.call("GET", task+"/status", "").Data)
		if !strings.Contains(status, `"pid":"none yet, `+waits) || !strings.Contains(status, `"status":"running"`) {
			t.Errorf("waiting: the status is %s", status)
		}
		if log := string(alice.call("GET", task+"/log?start=0&limit=510", "").Data); !strings.Contains(log, `{"n":1,"t":"`+waits) {
			t.Errorf("waiting: the log is %s", log)
		}
		if !strings.Contains(string(r.Document), `"reason":"ui-alice clicked Remove in Proxmox VE, from 127.0.0.1"`) {
			t.Errorf("the document to approve is %s", r.Document)
		}
		approveAll(w)
		if row := alice.row(upid); row["pid"] != nil || row["pstart"] != nil || row["endtime"] == nil || row["status"] != "WARNINGS: 1" {
			t.Errorf("ended: the row is %v", row)
		}
		file := alice.call("GET", task+"/log?download=1", "")
		kind, name := file.Header.Get("Content-Type"), file.Header.Get("Content-Disposition")
		if kind != "text/plain" || !strings.HasPrefix(name, `attachment; filename="task-pve1-qmdestroy-20`) {
			t.Errorf("the downloaded log is %s, %s", kind, name)
		}
		lines := strings.Split(file.Body, "\n")
		if len(lines) < 4 || !strings.HasPrefix(lines[0], waits) || lines[len(lines)-2] != "TASK WARNINGS: 1" {
			t.Errorf("the downloaded log has %q", file.Body)
		}
	})
}

// Each guest of a bulk shutdown has its own request, but they share a task.
func TestBulkShutdownHasOneTask(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addGuest(w, 912, "locked")
		for _, vmid := range []int{105, 911, 912} {
			w.Sim.PowerGuest(vmid, true)
		}
		w.Sim.EditGuest(912, map[string]string{"lock": "backup"})
		alice := pageOf(w, "ui-alice")
		upid := alice.call("POST", "/nodes/pve1/stopall", "force-stop=1&vms=105&vms=911&vms=912").Text()
		for len(w.Requests()) < 2 {
			if err := (clock.System{}).Wait(t.Context(), 5*time.Millisecond); err != nil {
				t.Fatal(err)
			}
		}
		row := alice.row(upid)
		status := fmt.Sprint(row["status"])
		if row["type"] != "stopall" || !strings.HasPrefix(status, "WARNINGS: waiting for approval: writ approve ") ||
			!strings.HasSuffix(status, " and 1 more") {
			t.Errorf("the row is %v", row)
		}
		rows := string(alice.call("GET", "/cluster/tasks", "").Data)
		if strings.Contains(rows, "ui-alice") && strings.Contains(rows, "qmshutdown") {
			t.Errorf("each guest has a row: %s", rows)
		}
		approveAll(w)
		for alice.row(upid)["endtime"] == nil {
			if err := (clock.System{}).Wait(t.Context(), 5*time.Millisecond); err != nil {
				t.Fatal(err)
			}
		}
		if row := alice.row(upid); row["status"] != "1 of 3 guests were not shut down" {
			t.Errorf("at the end, the row is %v", row)
		}
		log := string(alice.call("GET", "/nodes/pve1/tasks/"+url.PathEscape(upid)+"/log?start=0&limit=510", "").Data)
		for _, want := range []string{
			`"guest 105: waiting for approval: `, `"guest 911: OK"`, `"guest 912: the guest is locked (backup)`, `"TASK ERROR: 1 of 3 guests`,
		} {
			if !strings.Contains(log, want) {
				t.Errorf("the log lacks %s: %s", want, log)
			}
		}
		for vmid, running := range map[int]bool{105: false, 911: false, 912: true} {
			if g, _ := w.Sim.Guest(vmid); g.Running != running {
				t.Errorf("guest %d runs: %t", vmid, g.Running)
			}
		}
	})
}

// Deleting a disk leaves its name in the guest's configuration. The task's log says how to remove it.
func TestRemovedDiskLeavesItsName(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		alice := pageOf(w, "ui-alice")
		alice.call("PUT", "/nodes/pve1/qemu/911/config", "delete=scsi0")
		remove := func() sitetest.PageAnswer {
			return alice.call("POST", "/nodes/pve1/qemu/911/config", "delete=unused0&background_delay=5")
		}
		upid := remove().Text()
		approveAll(w)
		const advice = "if guest 911 still lists the disk as unused, select it there and click Remove again"
		if log := string(alice.call("GET", "/nodes/pve1/tasks/"+url.PathEscape(upid)+"/log", "").Data); !strings.Contains(log, advice) {
			t.Errorf("the log is %s", log)
		}
		if a := remove(); a.Success != 1 || configValue(w, 911, "unused0") != "" {
			t.Errorf("Remove again: got %+v, and unused0 is %q", a, configValue(w, 911, "unused0"))
		}
	})
}

// By default, the page names no storage for a restore. Each disk then goes to the one that it was on.
func TestRestoreToOwnStorages(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		alice := pageOf(w, "ui-alice")
		backUp := func() (archive string) {
			awaitTask(w, w.Host, w.Call(w.Host, "POST", "/nodes/pve1/vzdump", "vmid=911&storage=local&mode=snapshot").Text())
			for _, v := range w.Sim.Volumes() {
				if v.Content == "backup" {
					archive = v.VolID
				}
			}
			return archive
		}
		restore := func(archive string) sitetest.PageAnswer {
			return alice.call("POST", "/nodes/pve1/qemu", "vmid=911&force=1&archive="+url.QueryEscape(archive))
		}
		w.Sim.AddStorage(pvesim.Storage{ID: "attic", Type: "dir", Path: "/mnt/attic", Content: []string{"images"}})
		w.Call(w.Host, "PUT", "/nodes/pve1/qemu/911/config", "scsi1=attic:1")
		lost := backUp()
		w.Call(w.Host, "PUT", "/nodes/pve1/qemu/911/config", "delete=scsi1&force=1")
		w.Sim.RemoveStorage("attic")
		a := restore(lost)
		if a.Success != 0 || !strings.Contains(a.Message, "disks in the backup were on attic, which node pve1 doesn't have any more") {
			t.Errorf("a storage is gone: got %+v", a)
		}
		w.Sim.DropVolume("pve1", lost)
		w.Call(w.Host, "PUT", "/nodes/pve1/qemu/911/config", "scsi1=local:1")
		archive := backUp()
		w.Call(w.Host, "PUT", "/nodes/pve1/qemu/911/config", "name=spoilt")
		upid := restore(archive).Text()
		open := w.Requests()
		if len(open) != 1 || strings.Contains(string(open[0].Document), `"storage"`) ||
			!strings.Contains(fmt.Sprint(open[0].Plan), "makes scsi0 on local-lvm, scsi1 on local") {
			t.Fatalf("got the requests %+v", open)
		}
		approveAll(w)
		if row := alice.row(upid); row["status"] != "OK" {
			t.Errorf("the task is %v", row)
		}
		for key, storage := range map[string]string{"name": "target", "scsi0": "local-lvm:", "scsi1": "local:"} {
			if got := configValue(w, 911, key); !strings.HasPrefix(got, storage) {
				t.Errorf("%s: got %q, want %s", key, got, storage)
			}
		}
	})
}

// In stop mode, the host shuts a running guest down. It needs no approval for a stopped one.
func TestBackupInStopMode(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		alice := pageOf(w, "ui-alice")
		backUp := func(more string) sitetest.PageAnswer {
			return alice.call("POST", "/nodes/pve1/vzdump",
				"storage=local&vmid=911&mode=stop&remove=0&notification-mode=notification-system&compress=zstd"+more)
		}
		if a := backUp("&notes-template=by hand"); a.Success != 1 || len(w.Requests()) > 0 {
			t.Errorf("a stopped guest: got %+v and the requests %+v", a, w.Requests())
		}
		w.Sim.PowerGuest(911, true)
		if a := backUp("&notes-template=by hand"); a.Success != 0 ||
			!strings.HasPrefix(a.Message, "notes-template: a backup in stop mode of a running guest can only have the default options") {
			t.Errorf("with notes: got %+v", a)
		}
		a := backUp("&notes-template=%7B%7Bguestname%7D%7D")
		open := w.Requests()
		if len(open) != 1 || !strings.Contains(string(open[0].Document), `"reason":"ui-alice clicked Backup in Proxmox VE, from 127.0.0.1"`) {
			t.Fatalf("got %+v and the requests %+v", a, open)
		}
		approveAll(w)
		if row := alice.row(a.Text()); row["status"] != "OK" || row["type"] != "vzdump" {
			t.Errorf("the task is %v", row)
		}
		if g, _ := w.Sim.Guest(911); !g.Running {
			t.Error("the guest wasn't started again")
		}
	})
}

// The site can have notes say what waits for approval. They are shown, and never written.
func TestNotesShowPendingApproval(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		w.Conf.Serve.ProxmoxNotes = true
		w.Start()
		w.Sim.EditGuest(911, map[string]string{"description": "the shop\n\n* with a list"})
		alice, carol := pageOf(w, "ui-alice"), pageOf(w, "ui-carol")
		const config = "/nodes/pve1/qemu/911/config"
		shown := func(p page) (notes, digest string) {
			t.Helper()
			var guest struct{ Description, Digest string }
			if a := p.call("GET", config, ""); json.Unmarshal(a.Data, &guest) != nil {
				t.Fatalf("got %+v", a)
			}
			return guest.Description, guest.Digest
		}
		own, digest := shown(carol)
		if own != "the shop\n\n* with a list" {
			t.Errorf("nothing waits: got %q", own)
		}
		alice.call("DELETE", "/nodes/pve1/qemu/911", "")
		hint := "*waiting for approval: writ approve " + w.Requests()[0].Nonce.Short() + " (added by writ, not saved)*\n\n"
		got, same := shown(carol)
		if got != hint+own || same != digest {
			t.Errorf("got %q with digest %s, want %q with %s", got, same, hint+own, digest)
		}
		if tool := string(w.Call(w.Gateway, "GET", config).Data); strings.Contains(tool, "waiting") {
			t.Errorf("a tool gets %s", tool)
		}
		// A browser sends other line ends.
		saved := carol.call("PUT", config,
			"digest="+digest+"&description="+url.QueryEscape(strings.ReplaceAll(got, "\n", "\r\n")+" that grows"))
		if now := configValue(w, 911, "description"); saved.Success != 1 || strings.ReplaceAll(now, "\r", "") != own+" that grows" {
			t.Errorf("saved: got %+v, and the notes are %q", saved, now)
		}
		withdrawAll(w)
		if got, _ := shown(carol); strings.Contains(got, "waiting") {
			t.Errorf("nothing waits any more: got %q", got)
		}
	})
}

// Datacenter Manager always sends the filter since.
func TestTaskListFiltersOwnTasksByTime(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		upid := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105").Text()
		withdrawAll(w)
		for filter, want := range map[string]bool{"since=1": true, "since=9999999999": false, "until=1": false, "until=9999999999": true} {
			a := w.Call(w.Gateway, "GET", "/nodes/pve1/tasks?source=all&limit=500&"+filter)
			if strings.Contains(string(a.Data), upid) != want {
				t.Errorf("%s: got %s", filter, a.Data)
			}
		}
	})
}
