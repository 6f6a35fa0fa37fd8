//go:build slow || long

package gateway

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// remove clicks Remove, and waits until the machine is in the recycle bin.
func (p page) remove(vmid int) (upid string) {
	p.w.T.Helper()
	a := p.call("DELETE", fmt.Sprintf("/nodes/pve1/qemu/%d?purge=0&destroy-unreferenced-disks=0", vmid), "")
	if a.Success != 1 || p.w.Ended(a.Text()) != "OK" {
		p.w.T.Fatalf("remove guest %d: got %+v", vmid, a)
	}
	return a.Text()
}

// log returns the lines of a task's log.
func (p page) log(upid string) (lines []string) {
	p.w.T.Helper()
	var rows []struct{ T string }
	if a := p.call("GET", "/nodes/pve1/tasks/"+url.PathEscape(upid)+"/log?start=0&limit=510", ""); json.Unmarshal(a.Data, &rows) != nil {
		p.w.T.Fatalf("got %+v, want a log", a)
	}
	for _, row := range rows {
		lines = append(lines, row.T)
	}
	return lines
}

// pageWith returns the page of a user who has only one role.
func pageWith(w *servicetest.World, person, role, path string) page {
	w.T.Helper()
	p := pageOf(w, person)
	w.Sim.Revoke("/", person+"@pve")
	w.Sim.Grant(path, person+"@pve", role, true)
	return p
}

func isInBin(w *servicetest.World, vmid int) bool {
	return slices.ContainsFunc(w.Requests(), func(r request.Request) bool { return r.Plan.Target.Guest.VMID == vmid && r.SetAside != "" })
}

func TestBrowsersSeeTagAndNotesOfGuestInRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const guest = "/nodes/pve1/qemu/105"
		w := servicetest.NewRecyclingWorld(t)
		w.Sim.EditGuest(105, map[string]string{"tags": "shop"})
		alice := pageOf(w, "ui-alice")
		alice.remove(105)
		reads := []string{"/cluster/resources", "/nodes/pve1/qemu", guest + "/status/current"}
		for _, path := range reads {
			if got := alice.call("GET", path, ""); got.Success != 1 || strings.Count(got.Body, "recycle-bin") != 1 ||
				!strings.Contains(got.Body, `recycle-bin"`) {
				t.Errorf("%s: a browser gets %s, want one guest with the tag", path, got.Body)
			}
			if got := string(w.Call(w.Gateway, "GET", path).Data); strings.Contains(got, "recycle-bin") {
				t.Errorf("%s: a tool gets %s", path, got)
			}
		}
		if got := alice.call("GET", guest+"/status/current", "").Body; !strings.Contains(got, `"tags":"shop;recycle-bin"`) ||
			!strings.Contains(got, `"status":"stopped"`) {
			t.Errorf("got %s, want the guest's own tag and status, too", got)
		}
		var shown struct{ Description string }
		_ = json.Unmarshal(alice.call("GET", guest+"/config", "").Data, &shown)
		if !strings.HasPrefix(shown.Description, "*in the recycle bin: to keep the guest, click Start, or untick Protection") {
			t.Errorf("the notes are %q", shown.Description)
		}

		w.Keep(105)
		for _, path := range append(reads, guest+"/config") {
			if got := alice.call("GET", path, "").Body; strings.Contains(got, "recycle") {
				t.Errorf("%s: after the keep, a browser gets %s", path, got)
			}
		}
		// A page that is out of date saves what it has shown.
		hint, _, _ := strings.Cut(shown.Description, "\n\n")
		alice.call("PUT", guest+"/config", "tags="+url.QueryEscape("shop;Recycle-Bin;new")+"&description="+url.QueryEscape(hint+"\n\nours"))
		tags, notes := configValue(w, 105, "tags"), configValue(w, 105, "description")
		if strings.Contains(strings.ToLower(tags), "recycle") || !strings.Contains(tags, "new") || notes != "ours" {
			t.Errorf("the host has the tags %q and the notes %q", tags, notes)
		}
	})
}

func TestClicksKeepGuestInRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const config = "/nodes/pve1/qemu/105/config"
		w := servicetest.NewRecyclingWorld(t)
		w.Sim.EditGuest(105, map[string]string{"onboot": "1"})
		alice, auditor, user := pageOf(w, "ui-alice"), pageWith(w, "ui-aud", "PVEAuditor", "/"), pageWith(w, "ui-user", "PVEVMUser", "/vms/105")
		upid := alice.remove(105)
		for name, a := range map[string]sitetest.PageAnswer{
			"an auditor unticks":         auditor.call("PUT", config, "delete=protection"),
			"an auditor starts":          auditor.call("POST", "/nodes/pve1/qemu/105/status/start", ""),
			"a user who may only start":  user.call("PUT", config, "protection=0"),
			"unticking with more change": alice.call("PUT", config, "delete=protection,net0"),
		} {
			if a.Success != 0 || !isInBin(w, 105) {
				t.Fatalf("%s: got %+v, want a refusal that keeps nothing", name, a)
			}
		}
		if a := w.Call(w.Gateway, "PUT", config,
			"protection=0"); !strings.Contains(a.Status, "web-3 is in the recycle bin: keep it first") || !isInBin(w, 105) {
			t.Errorf("a tool unprotects: got %+v", a)
		}

		g, _ := w.Sim.Guest(105)
		if a := alice.call("PUT", config, "delete=protection&digest="+g.Digest); a.Success != 1 || isInBin(w, 105) ||
			configValue(w, 105, "protection") != "" || configValue(w, 105, "onboot") != "1" {
			t.Errorf("untick: got %+v, want the guest as it was before", a)
		}
		log := strings.Join(alice.log(upid), "\n")
		if !strings.Contains(log, "the guest was kept by ui-alice: ui-alice unticked Protection in Proxmox VE") {
			t.Errorf("the log is\n%s", log)
		}

		alice.remove(105)
		a := user.call("POST", "/nodes/pve1/qemu/105/status/start", "")
		if isInBin(w, 105) || configValue(w, 105, "protection") != "" || configValue(w, 105, "onboot") != "1" || configValue(w, 105, "description") != "" {
			t.Errorf("start: got %+v, want the guest without marks at once", a)
		}
		if awaitTask(w, w.Host, a.Text()); !isRunning(w, 105) {
			t.Error("the guest wasn't started")
		}
		w.WantSound()
	})
}

// shortenUndo lets guests leave the recycle bin after a second.
func shortenUndo(w *servicetest.World) {
	w.T.Helper()
	editPolicy(w, func(text string) string { return strings.Replace(text, "undo: 14d", "undo: 1s", 1) })
	if _, err := w.Service.ReloadPolicy(w.T.Context()); err != nil {
		w.T.Fatal(err)
	}
}

func TestUntickingProtectionLeavesFence(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const guest = "/nodes/pve1/qemu/105"
		w := servicetest.NewRecyclingWorld(t)
		addPastTask(w)
		shortenUndo(w)
		alice := pageOf(w, "ui-alice")
		alice.remove(105)
		injectFault(w, cluster.Fault{Kind: cluster.FaultCut, Method: "DELETE", Path: guest})
		w.Pace = journal.DefaultIntervals() // its fences stand for minutes
		w.Pace.HostRetry, w.Pace.HostRetryMax = time.Millisecond, 10*time.Millisecond
		w.Pace.Poll, w.Pace.PollMax = time.Millisecond, 10*time.Millisecond
		restartService(w)
		w.Sign(w.Requests()[0])
		w.Until("the lost request", func() bool { return countSent(w, "DELETE", guest) > 0 })
		restartService(w) // recovers the op at once
		w.Until("the fence", func() bool { return configValue(w, 105, "protection") == "1" })
		alice.at = w.Gateway
		var a sitetest.PageAnswer
		w.Until("the keep", func() bool { // the guest can't be kept while the op is being recovered
			if a = alice.call("PUT", guest+"/config", "delete=protection"); a.Success != 0 || configValue(w, 105, "protection") != "1" {
				t.Fatalf("got %s, and the protection is %q", a.Body, configValue(w, 105, "protection"))
			}
			return strings.Contains(a.Message, "was kept")
		})
		if !strings.Contains(a.Message, "it is still protected: it stays protected until") {
			t.Errorf("got %q, want to learn when the fence ends", a.Message)
		}
	})
}

func TestLogOfRemoveGoesOnUntilGuestIsDestroyed(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		shortenUndo(w)
		alice := pageOf(w, "ui-alice")
		upid := alice.remove(105)
		first, r := alice.log(upid), w.Requests()[0]
		if len(first) != 3 || !strings.Contains(first[0], "can be destroyed from "+r.Wait.Day.UTC().Format("2006-01-02 15:04 UTC")+" on") ||
			!strings.Contains(first[0], "writ keep 105") || first[2] != "TASK OK" {
			t.Fatalf("the log is %q", first)
		}
		w.Sign(r)
		w.Until("the destroy in the log", func() bool {
			return strings.Contains(strings.Join(alice.log(upid), "\n"), "the guest was destroyed")
		})
		// The page only draws a log again if it has grown.
		last := alice.log(upid)
		if !slices.Equal(last[:2], first[:2]) || !strings.HasSuffix(last[2], "UTC: approved by bob") || last[len(last)-1] != "TASK OK" {
			t.Errorf("at the end, the log is %q", last)
		}
		if row := pageOf(w, "ui-carol").row(upid); row["status"] != "OK" {
			t.Errorf("at the end, a colleague sees the row %v", row)
		}
	})
}

func TestColleaguesSeeRowsOfGuestsThatTheyMayAudit(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Sim.PowerGuest(911, true)
		alice := pageOf(w, "ui-alice")
		removed, stopping := alice.remove(105), alice.call("POST", "/nodes/pve1/stopall", "vms=911").Text()
		w.Until("both requests", func() bool { return len(w.Requests()) == 2 })
		restartService(w) // the service has seen no call of alice since
		sees := func(p page, path string) (ids []string) {
			t.Helper()
			var rows []struct{ ID, User, Status string }
			if a := p.call("GET", path, ""); json.Unmarshal(a.Data, &rows) != nil {
				t.Fatalf("got %+v", a)
			}
			for _, row := range rows {
				if row.User == "ui-alice@pve" {
					status, _, _ := strings.Cut(row.Status, ": writ approve")
					ids = append(ids, row.ID+" "+status)
				}
			}
			slices.Sort(ids)
			return ids
		}
		carol, dave := pageWith(w, "ui-carol", "PVEAuditor", "/vms"), pageWith(w, "ui-dave", "PVEVMUser", "/vms/105")
		erin, ofNodes := pageWith(w, "ui-erin", "PVEVMUser", "/vms/100"), pageWith(w, "ui-nodes", "PVEAuditor", "/nodes")
		alice.at = w.Gateway
		const waits = "WARNINGS: waiting for approval"
		for _, c := range []struct {
			name, path string
			by         page
			want       []string
		}{
			{"alice", "/cluster/tasks", alice, []string{" " + waits, "105 OK"}},
			{"an auditor", "/cluster/tasks", carol, []string{"105 OK", "911 " + waits}},
			{"a guest's history", "/nodes/pve1/tasks?vmid=105&start=0&limit=500", carol, []string{"105 OK"}},
			{"a user of one guest", "/cluster/tasks", dave, []string{"105 OK"}},
			{"a user of another guest", "/cluster/tasks", erin, nil},
		} {
			if got := sees(c.by, c.path); !slices.Equal(got, c.want) {
				t.Errorf("%s: got the rows %q, want %q", c.name, got, c.want)
			}
		}
		if got := string(w.Call(w.Gateway, "GET", "/cluster/tasks").Data); strings.Contains(got, "ui-alice") {
			t.Errorf("a tool gets %s", got)
		}
		for _, part := range []string{"/log", "/status"} {
			path := "/nodes/pve1/tasks/" + url.PathEscape(removed) + part
			if a := erin.call("GET", path, ""); !strings.HasPrefix(a.Message, "Permission check failed (/nodes/pve1, Sys.Audit)") {
				t.Errorf("a user of another guest reads %s", a.Body)
			}
			if a := ofNodes.call("GET", path, ""); a.Success != 1 {
				t.Errorf("an auditor of the node gets %s", a.Body)
			}
		}
		if a := ofNodes.call("DELETE", "/nodes/pve1/tasks/"+url.PathEscape(stopping),
			""); !strings.HasPrefix(a.Message, "Permission check failed (/nodes/pve1, Sys.Modify)") || len(w.Requests()) != 2 {
			t.Errorf("an auditor stops the task: got %+v", a)
		}
		w.Keep(105)
		log := strings.Join(dave.log(removed), "\n")
		if dave.row(removed)["status"] != "WARNINGS: kept by bob, not destroyed" || !strings.Contains(log, "kept by bob: production") {
			t.Errorf("after the keep, a colleague reads\n%s", log)
		}
	})
}

func TestSecondRemoveSaysWhereTheGuestIs(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		alice := pageOf(w, "ui-alice")
		alice.remove(105)
		day := w.Requests()[0].RunsAt.UTC().Format("2006-01-02 15:04 UTC")
		for name, got := range map[string]string{
			"alice":       alice.call("DELETE", "/nodes/pve1/qemu/105", "").Message,
			"a colleague": pageOf(w, "ui-carol").call("DELETE", "/nodes/pve1/qemu/105", "").Message,
			"a tool":      w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105").Status,
		} {
			if !strings.Contains(got, "web-3 is in the recycle bin, since ui-alice removed it on ") ||
				!strings.Contains(got, "waiting until "+day) {
				t.Errorf("%s: got %q", name, got)
			}
		}
		_, err := w.Service.Desk.Keep(t.Context(), request.Caller{Name: "bob", Voids: true}, op.Guest{Type: op.QEMU, VMID: 105}, "")
		if err != nil {
			t.Fatal(err)
		}
		if got := alice.call("DELETE", "/nodes/pve1/qemu/105", "").Message; !strings.HasPrefix(got,
			"refused by bob: the guest was kept. It can be requested again after ") {
			t.Errorf("after a keep without a reason: got %q", got)
		}
	})
}
