//go:build slow || long

package gateway

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

const forcedDelete = "/nodes/pve1/qemu/911/snapshot/monday?force=1"

func hasSnapshot(w *servicetest.World, vmid int, name string) bool {
	g, _ := w.Sim.Guest(vmid)
	return slices.Contains(g.Snapshots, name)
}

// newSnapshotRotation returns a world in which a standing order lets the tool delete the snapshot monday of guest 911.
func newSnapshotRotation(t *testing.T) *servicetest.World {
	t.Helper()
	w := servicetest.NewWorld(t)
	aMinuteAgo(w, func() { w.Sim.AddSnapshot(911, "monday", "") })
	w.Allow(signedop.On{VMIDs: []string{"100-999"}}, signedop.Only{}, 5, op.SnapshotDelete)
	w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/911/config")
	return w
}

func TestStandingOrderDeletesSnapshotWithoutForce(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newSnapshotRotation(t)
		a := w.Call(w.Gateway, "DELETE", forcedDelete)
		if got := exitIfTask(w, a); got != "OK" || hasSnapshot(w, 911, "monday") {
			t.Fatalf("got %s and %q", a.Status, got)
		}
		for _, r := range w.Sim.Requests() {
			if strings.Contains(r.Query, "force") {
				t.Errorf("the host got %+v", r)
			}
		}
		w.WantSound()
	})
}

func TestPeopleCanApproveForceForAnIncompleteSnapshot(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newSnapshotRotation(t)
		w.Sim.DropVolumeSnapshot("pve1", "local-lvm:vm-911-disk-0", "monday")
		w.Call(w.Host, "DELETE", "/nodes/pve1/qemu/911/snapshot/monday") // fails half-way
		w.Sim.EditGuest(911, map[string]string{"lock": ""})
		if a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/911/snapshot/monday"); !strings.Contains(a.Status, "incomplete") {
			t.Fatalf("without force: got %s", a.Status)
		}
		upid := wantRequestWith(w, w.Call(w.Gateway, "DELETE", forcedDelete), op.Params{Snapshot: "monday", Force: new(true)})
		if got := w.Approved(w.Requests()[0], upid); hasSnapshot(w, 911, "monday") {
			t.Errorf("the snapshot is still there: %s", got)
		}
		w.WantSound()
	})
}

func TestRestoreOverridesAreSignedAndSent(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t) // its attempts have tokens of their own
		mustAddGuest(w, pvesim.Guest{Kind: pvesim.LXC, VMID: 300, Name: "ct", Disks: []string{"local-lvm:1"}, MACs: []string{""}})
		for vmid, c := range map[int]struct {
			path, form string
			nameKey    string
			more       op.Params
		}{
			911: {"/nodes/pve1/qemu", "vmid=911&name=new&sockets=2&archive=", "name", op.Params{Sockets: new(2)}},
			300: {
				"/nodes/pve1/lxc", "vmid=300&hostname=new&unprivileged=1&restore=1&ostemplate=", "hostname", op.Params{Unprivileged: new(true)},
			},
		} {
			want := c.more
			want.Archive, want.Storage = backUp(w, vmid).VolID, "local-lvm"
			want.GuestName, want.Memory, want.Cores, want.BWLimit = "new", new(4096), new(3), new(0)
			a := w.Call(w.Gateway, "POST", c.path, c.form+want.Archive, "force=1&storage=local-lvm&memory=4096&cores=3&bwlimit=0")
			upid := wantRequestWith(w, a, want)
			if got := w.Approved(w.Requests()[0], upid); got != "OK" {
				t.Fatalf("guest %d: %s", vmid, got)
			}
			if g, _ := w.Sim.Guest(vmid); g.Config[c.nameKey] != "new" || g.Config["memory"] != "4096" || g.Config["cores"] != "3" {
				t.Errorf("got %v", g.Config)
			}
		}
		w.WantSound()
	})
}

func TestRestoreOverridesNeedTheCallersRights(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.AddRole("Restore", "VM.Backup", "VM.Audit", "Datastore.AllocateSpace")
		w.Sim.AddUser("helpdesk@pve", "")
		w.Sim.Grant("/", "helpdesk@pve", "Restore", true)
		if _, err := w.Sim.AddToken("helpdesk@pve!restore", pvesim.Token{Secret: "secret"}); err != nil {
			t.Fatal(err)
		}
		restore := "vmid=911&force=1&storage=local-lvm&archive=" + backUp(w, 911).VolID
		for override, privilege := range map[string]string{
			"name=new": "VM.Config.Options", "memory=4096": "VM.Config.Memory", "cores=2": "VM.Config.CPU", "sockets=2": "VM.Config.CPU",
		} {
			for _, at := range []string{w.Host, w.Gateway} {
				a := w.CallAs("helpdesk@pve!restore", at, "POST", "/nodes/pve1/qemu", restore, override)
				if !strings.HasPrefix(a.Status, "403") || !strings.Contains(a.Status, privilege) {
					t.Errorf("%s at %s: got %s", override, at, a.Status)
				}
			}
		}
	})
}

func TestRestoreWithForceToFreeNumberPassesWithoutForce(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		a := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", "vmid=300&force=1&storage=local-lvm&archive="+backUp(w, 911).VolID)
		if _, made := w.Sim.Guest(300); !made {
			t.Fatalf("got %s", a.Status)
		}
		sent := w.Sim.Requests()
		if got := sent[len(sent)-1].Query; got != "force=0" {
			t.Errorf("the host got the query %q, and would replace a guest that gets the number meanwhile", got)
		}
	})
}
