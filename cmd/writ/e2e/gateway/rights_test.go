//go:build slow || long

package gateway

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/status"
)

// numberRange returns a list of n VMIDs from 100 on.
func numberRange(n int) string {
	all := make([]string, n)
	for i := range all {
		all[i] = strconv.Itoa(100 + i)
	}
	return strings.Join(all, ",")
}

func TestGatewayChecksRightsBeforeItReadsAsService(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBackupSite(t)
		addJob(w, "nightly", "vmid=911&"+keepThree)
		w.Start()
		alice, tenant := pageOf(w, "alice"), pageWith(w, "tenant", "PVEAuditor", "/sdn")
		alice.remove(105)
		alice.do("PUT", "/nodes/pve1/qemu/100/config", "delete=scsi0")
		const guests = "/nodes/pve1/qemu"
		for _, c := range [][3]string{
			{"POST", guests + "/105/clone", "newid=555"},
			{"POST", guests + "/100/clone", "newid=555"},
			{"POST", guests, "vmid=105"},
			{"POST", guests, "vmid=911&force=1&archive=local:backup/vzdump-qemu-911-2026_01_01-00_00_00.vma"},
			{"PUT", guests + "/100/config", "delete=unused0&cores=2"},
			{"PUT", guests + "/100/config", "protection=0&cores=2"},
			{"PUT", guests + "/100/config", "protection=1"},
			{"PUT", guests + "/100/config", "scsi1=local-lvm:vm-105-disk-0"},
			{"PUT", guests + "/105/config", "smbios1=uuid=11111111-2222-3333-4444-555555555555"},
			{"POST", guests + "/911/move_disk", "disk=scsi0&storage=tank&delete=1"},
			{"POST", guests + "/105/move_disk", "disk=scsi0&target-vmid=100"},
			{"POST", "/nodes/pve1/lxc/106/migrate", "target=pve2&restart=1"},
			{"POST", "/nodes/pve1/migrateall", "target=pve2"},
			{"POST", "/nodes/pve1/stopall", "vms=" + numberRange(5000)},
			{"POST", "/cluster/bulk-action/guest/shutdown", "vms=4711"},
			{"POST", "/nodes/pve1/vzdump", "vmid=911&mode=stop&storage=local"},
			{"POST", "/cluster/ha/resources", "sid=vm:911&state=stopped"},
			{"DELETE", "/nodes/pve1/storage/local/content/iso/user-data-105.iso", ""},
			{"PUT", nightlyJob, "mode=stop"},
			{"PUT", "/cluster/backup/missing", "enabled=1"},
			{"PUT", "/storage/local", "prune-backups=keep-last%3D1"},
			{"PUT", "/storage/local", "prune-backups=keep-last%3D1&options=soft"},
			{"PUT", nightlyJob, "prune-backups=keep-last%3D1&script=/bin/hook"},
			{"PUT", guests + "/105/config", "protection=0&name=web-3"},
			{"POST", "/nodes/pve1/storage/local-lvm/content/vm-105-disk-0", "target=vm-105-copy"},
			{"POST", "/nodes/pve1/ceph/pool", "name=rbd&size=2"},
			{"PUT", "/pools/shop", "vms=911"},
		} {
			w.Calls.Take()
			a := tenant.call(c[0], c[1], c[2])
			if !strings.Contains(a.Message, "Permission check failed") || strings.Contains(a.Message, "web-3") {
				t.Errorf("%s %s %.60s: got %.300s, want only the missing privilege", c[0], c[1], c[2], a.Body)
			}
			for _, sent := range w.Calls.Take() {
				if strings.HasPrefix(sent, c[0]+" ") && strings.Contains(sent, c[1]+"?") {
					t.Errorf("%s %s %.60s: the gateway has judged the call, and left the rights to the host", c[0], c[1], c[2])
				}
			}
		}
	})
}

func TestAnswersNameOnlyGuestsAndJobsThatCallerMaySee(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBackupSite(t)
		addJob(w, "nightly", "vmid=105&"+keepThree)
		w.Sim.EditGuest(100, map[string]string{"unused0": "local-lvm:vm-100-disk-7", "scsi5": "local-lvm:vm-911-disk-0"})
		w.Sim.EditGuest(911, map[string]string{"unused0": "local-lvm:vm-911-disk-0"})
		w.Start()
		alice, owner := pageOf(w, "alice"), pageWith(w, "owner", "PVEVMAdmin", "/vms/911")
		ofStorages, ofWeb := pageWith(w, "storer", "PVEDatastoreAdmin", "/storage"), pageWith(w, "web", "PVEVMUser", "/vms/105")
		w.Sim.Grant("/vms/911", "storer@pve", "PVEVMAdmin", true)
		removed := alice.remove(105)
		answer := func(method, path, form string) func(page) string {
			return func(p page) string {
				a := p.call(method, path, form)
				if a.Success == 1 {
					return strings.Join(p.log(a.Text()), "\n")
				}
				return a.Message
			}
		}
		for _, c := range []struct {
			limited      page
			read         func(page) string
			secret, says string
		}{
			{owner, answer("DELETE", "/nodes/pve1/qemu/911", ""), "qemu/100", "only auditors of /vms"},
			{owner, answer("PUT", config911, "delete=unused0"), "qemu/100", "in use elsewhere"},
			{ofStorages, answer("DELETE", "/storage/local", ""), "web-3", "ask an administrator"},
			{ofStorages, answer("PUT", config911, "scsi1=local-lvm:vm-105-disk-0"), "web-3", "waits to be destroyed"},
			{ofWeb, func(p page) string { return strings.Join(p.log(removed), "\n") }, "nightly", "from backup jobs"},
		} {
			if got := c.read(c.limited); strings.Contains(got, c.secret) || !strings.Contains(got, c.says) {
				t.Errorf("a limited user reads %q, want %q without %q", got, c.says, c.secret)
			}
			if got := c.read(alice); !strings.Contains(got, c.secret) {
				t.Errorf("an administrator reads %q, want %q", got, c.secret)
			}
		}
	})
}

func TestLongListsOfGuestsCostFewReads(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.PowerGuest(911, true)
		alice, ofGuests := pageOf(w, "alice"), pageWith(w, "vmadmin", "PVEVMAdmin", "/vms")
		const tooMany = "it lists 20001 guests, and the limit is 20000"
		alice.wantRefused("POST", "/nodes/pve1/stopall", "vms="+numberRange(20_001), "vms: "+tooMany)
		alice.wantRefused("POST", "/cluster/backup", "schedule=21:00&vmid="+numberRange(20_001), "vmid: "+tooMany)
		w.Calls.Take()
		if a := ofGuests.call("POST", "/nodes/pve1/stopall", "vms="+numberRange(20_000)); a.Success != 1 {
			t.Fatalf("got %.300s, want a task for the running guest", a.Body)
		}
		if sent := len(w.Calls.Take()); sent > 100 {
			t.Errorf("the host was asked %d times about three guests", sent)
		}
	})
}

func TestRowShowsThatGuestWasKept(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		alice := pageOf(w, "alice")
		first := alice.remove(105)
		if row := alice.row(first); row["status"] != "OK" {
			t.Errorf("in the recycle bin, the row is %v", row)
		}
		alice.do("PUT", "/nodes/pve1/qemu/105/config", "delete=protection")
		second := alice.remove(105)
		kept, waiting := alice.row(first), alice.row(second)
		if kept["status"] != "WARNINGS: kept by alice, not destroyed" || waiting["status"] != "OK" {
			t.Errorf("got the rows %v and %v, want only the first one as kept", kept, waiting)
		}
		if exit := w.Task(first); exit != "OK" {
			t.Errorf("for tools, the task's exit status has changed to %q", exit)
		}
	})
}

func TestClickAfterRefusalGetsNewRow(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.EditGuest(100, map[string]string{"scsi5": "local-lvm:vm-911-disk-0"})
		alice := pageOf(w, "alice")
		first := alice.call("DELETE", "/nodes/pve1/qemu/911", "").Text()
		if exit := w.Ended(first); !strings.Contains(exit, "qemu/100") {
			t.Fatalf("got %q, want a refusal because of the shared disk", exit)
		}
		alice.do("PUT", "/nodes/pve1/qemu/100/config", "delete=scsi5")
		second := alice.call("DELETE", "/nodes/pve1/qemu/911", "")
		if second.Success != 1 || second.Text() == first {
			t.Fatalf("got %s, want a new task", second.Body)
		}
		old, now := fmt.Sprint(alice.row(first)["status"]), fmt.Sprint(alice.row(second.Text())["status"])
		if !strings.Contains(old, "qemu/100") ||
			!strings.Contains(now, "waiting for approval") {
			t.Errorf("the old row says %q, and the new one %q", old, now)
		}
		if third := alice.call("DELETE", "/nodes/pve1/qemu/911", ""); third.Text() != second.Text() {
			t.Errorf("got %s, want the task that waits", third.Body)
		}
	})
}

func TestApprovedCallsAreNamedByWhatTheyDo(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const title, form = "Change the retention of storage local", "prune-backups=keep-last%3D1"
		w := newBackupSite(t)
		w.Start()
		alice := pageOf(w, "alice")
		r := alice.asks("PUT", "/storage/local", form)
		rows := alice.call("GET", "/cluster/tasks", "").Body
		if strings.Contains(rows, "host-call") || !strings.Contains(rows, `"type":"`+title+`"`) {
			t.Errorf("the page lists %s", rows)
		}
		w.Sign(r)
		alice.do("PUT", "/storage/local", form)
		w.Until("the title in the list of operations", func() bool {
			page, err := status.New(w.Service.View("status")).List(t.Context(), status.Query{Class: op.HostCall, Limit: 1})
			return err == nil && len(page.Ops) == 1 && page.Ops[0].Title == title
		})
	})
}

func TestChangeWithTaskIsNotListedAsDone(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Call(w.Gateway, "PUT", config911, "memory=1024")
		awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/911/status/start").Text())
		for outcome, path := range map[change.Outcome]string{change.Done: config911, change.Started: "/nodes/pve1/qemu/911/status/start"} {
			page, err := w.Service.Changes.List(t.Context(), change.Query{Outcomes: []change.Outcome{outcome}, Limit: 10})
			if err != nil || len(page.Changes) != 1 || page.Changes[0].Path != path {
				t.Errorf("%s: got %+v, %v, want only %s", outcome, page.Changes, err, path)
			}
		}
	})
}

func TestRollbackNeedsRightToPowerWhereTheHostDemandsIt(t *testing.T) {
	const guest = "/nodes/pve1/qemu/911"
	for name, c := range map[string]struct {
		node, front     string // their releases
		running, memory bool
		mayPower        bool
		refused         bool
	}{
		"it stops the guest":       {node: "9.3", front: "9.3", running: true, refused: true},
		"it starts the guest":      {node: "9.3", front: "9.3", memory: true, refused: true},
		"the guest stays off":      {node: "9.3", front: "9.3"},
		"the guest keeps running":  {node: "9.3", front: "9.3", running: true, memory: true},
		"the caller has the right": {node: "9.3", front: "9.3", running: true, mayPower: true},
		"only its node is new":     {node: "9.3", front: "9.2", running: true, refused: true},
		"only its node is old":     {node: "9.2", front: "9.3", running: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewWorld(t)
				sitetest.NoError(t, w.Sim.Upgrade(c.front))
				answerAlways(w, "GET", "/nodes/pve1/status", `{"pveversion":"pve-manager/`+c.node+`.1/0"}`)

				w.Sim.PowerGuest(911, true)
				awaitTask(w, w.Host, w.Call(w.Host, "POST", guest+"/snapshot", fmt.Sprintf("snapname=clean&vmstate=%d", cluster.Flag(c.memory))).Text())
				w.Sim.PowerGuest(911, c.running)

				privileges := []string{"VM.Snapshot.Rollback"}
				if c.mayPower {
					privileges = append(privileges, "VM.PowerMgmt")
				}
				a := pageWithOnly(w, "student", privileges...).call("POST", guest+"/snapshot/clean/rollback", "")

				refused := strings.Contains(a.Message, "Permission check failed (/vms/911, VM.PowerMgmt)")
				if asked := len(w.Requests()) > 0; refused != c.refused || asked == c.refused {
					t.Errorf("got %s; people are asked: %t", a.Body, asked)
				}
			})
		})
	}
}
