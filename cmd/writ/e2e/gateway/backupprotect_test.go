//go:build slow || long

package gateway

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
)

// failProtection lets guest 105 reach its day, and the protection of its backup meet a fault.
func failProtection(t *testing.T, f cluster.Fault) *servicetest.World {
	t.Helper()
	w := servicetest.NewRecyclingWorld(t)
	addPastTask(w)
	editPolicy(w, func(text string) string {
		return strings.Replace(text, "undo: 14d", "undo: 1m, backup: exists, protect_backup: true", 1)
	})
	_, err := w.Service.ReloadPolicy(t.Context())
	sitetest.NoError(t, err)

	w.Remove(105)
	clocktest.Pass(20 * time.Second)
	backUp(w, 105)
	f.Method, f.Path = "PUT", "/nodes/*/storage/*/content/**"
	injected, err := w.Sim.Inject(f)
	sitetest.NoError(t, err)

	w.Sign(w.Requests()[0])
	<-injected.Reached()
	return w
}

func TestKeeperTriesAgainAfterBackupServerRefusesProtection(t *testing.T) {
	for _, reason := range []string{"400 Bad Request", "proxmox-backup-client failed: Error: datastore 'a' is in read-only maintenance mode"} {
		bubbletest.Run(t, func(t *testing.T) {
			w := failProtection(t, cluster.Fault{Kind: cluster.FaultAnswer, Status: 500, Reason: reason})
			clocktest.Pass(10 * time.Minute)

			if g := sitetest.LoadWait(t, w.Service.Store, 105); g.State != bin.StateGone || countEvents(w, op.TypeFailed) != 1 {
				t.Errorf("%s: the guest is %s, after %d failures", reason, g.State, countEvents(w, op.TypeFailed))
			}
			w.WantSound()
		})
	}
}

func TestUnsettledProtectionOfBackupBlocksNoKeep(t *testing.T) {
	for name, meanwhile := range map[string]func(*servicetest.World){
		"at once":         func(*servicetest.World) {},
		"later":           func(*servicetest.World) { clocktest.Pass(10 * time.Minute) },
		"after a restart": restartService,
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := failProtection(t, cluster.Fault{Kind: cluster.FaultCut})
				meanwhile(w)
				w.Keep(105)

				clocktest.Pass(5 * time.Minute)
				if g, exists := w.Sim.Guest(105); !exists || g.Protection || len(w.Service.Engine.Unresolved()) != 1 {
					t.Errorf("got the guest %+v, and the unsettled ops %+v", g, w.Service.Engine.Unresolved())
				}
			})
		})
	}
}

func TestRunningDeletionOfBackupDelaysKeep(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		held, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskHold, TaskType: "imgdel"})
		sitetest.NoError(t, err)
		upid := w.Call(w.Gateway, "DELETE", "/nodes/pve1/storage/local/content/"+backUp(w, 105).VolID).Text()
		w.Sign(w.Requests()[0])
		<-held.Reached()

		guest := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}
		_ = w.Service.Engine.WhileKeeping(t.Context(), guest, func() { t.Error("the keep didn't wait for the deletion") })

		held.Release()
		w.Ended(upid)
		bubbletest.Tick()
		sitetest.NoError(t, w.Service.Engine.WhileKeeping(t.Context(), guest, func() {}))
	})
}
