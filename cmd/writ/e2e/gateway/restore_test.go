//go:build slow || long

package gateway

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestOutdatedApprovalAsksPeopleAgain(t *testing.T) {
	for name, c := range map[string]struct {
		before, after settings // the guest's changes around the first attempt
		wantRequests  int
	}{
		"changed before the attempt": {before: settings{"memory": "1024"}, wantRequests: 1},
		"changed after the attempt":  {before: settings{"lock": "mounted"}, after: settings{"lock": "", "memory": "1024"}, wantRequests: 1},
		"only locked for a while":    {before: settings{"lock": "mounted"}, after: settings{"lock": ""}},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewWorld(t)
				mustAddGuest(w, pvesim.Guest{Kind: pvesim.LXC, VMID: 200, Name: "photos", Disks: []string{"local-lvm:1"}, MACs: []string{""}})
				w.Sim.AddSnapshot(200, "good", "")
				rollBack := func() string {
					w.Call(w.Gateway, "GET", "/nodes/pve1/lxc/200/config")
					return w.Call(w.Gateway, "POST", "/nodes/pve1/lxc/200/snapshot/good/rollback").Text()
				}
				first := rollBack()
				w.Sim.EditGuest(200, c.before)
				wantAllIn(t, w.Approved(w.Requests()[0], first), "expect.digest")
				w.Sim.EditGuest(200, c.after)
				w.Allow(signedop.On{VMIDs: []string{"200"}}, signedop.Only{}, 5, op.SnapshotRollback)
				clocktest.Pass(3 * time.Second) // the backoff for a tool's retry
				second := rollBack()
				if got := len(w.Requests()); got != c.wantRequests || (second == first) != (got == 0) {
					t.Fatalf("got %d requests and task %q after %q, want %d requests", got, second, first, c.wantRequests)
				}
				for _, r := range w.Requests() {
					wantAllIn(t, w.Approved(r, second), "OK")
				}
			})
		})
	}
}

func TestYearInBackupNameIsNotItsOwner(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		w.Start()
		backup := backUp(w, 911)
		backup.VolID, backup.VMID = "local:backup/vzdump-qemu-appliance-2024-08-24.vma.zst", 2024
		if err := w.Sim.AddVolume(backup); err != nil {
			t.Fatal(err)
		}
		for _, call := range [][2]string{
			{"POST", "/nodes/pve1/qemu?vmid=911&force=1&archive="}, {"DELETE", "/nodes/pve1/storage/local/content/"},
		} {
			upid := w.Call(w.Gateway, call[0], call[1]+backup.VolID).Text()
			wantAllIn(t, w.Approved(w.Requests()[0], upid), "OK")
		}
		w.WantSound()
		wantAllIn(t, w.Call(w.Gateway, "DELETE", "/nodes/pve1/storage/local/content/local:iso/a~1.iso").Status, "Rename the file")
	})
}

func TestUnreadableBackupIsRestoredWithWarning(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		w.Start()
		unreadable := cluster.Fault{Kind: cluster.FaultAnswer, Path: "/nodes/*/vzdump/extractconfig", Status: 500, Times: -1}
		if _, err := w.Sim.Inject(unreadable); err != nil {
			t.Fatal(err)
		}
		upid := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", "vmid=911&force=1&storage=local-lvm&archive="+backUp(w, 911).VolID).Text()
		wantAllIn(t, taskLog(w, upid), "configuration can't be read")
		wantAllIn(t, w.Approved(w.Requests()[0], upid), "OK")
	})
}

func TestRefusalOfUnreadableBackupQuotesHostWithoutSecrets(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		w.Start()
		injectFault(w, cluster.Fault{
			Kind: cluster.FaultAnswer, Path: "/nodes/*/vzdump/extractconfig", Status: 500, Times: -1,
			Reason: "wrong key - unable to parse config: cipassword hunter2",
		})

		said := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", "vmid=911&force=1&archive="+backUp(w, 911).VolID).Status
		if !strings.Contains(said, "wrong key") || strings.Contains(said, "hunter2") {
			t.Errorf("got %q, want the host's reason without the password", said)
		}
	})
}
