//go:build slow || long

package service

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// The service crashes, and its request is lost. A caller keeps submitting the writ, and each reply says to retry,
// until the writ runs.
func TestWritRunsAfterCrashWithLostRequest(t *testing.T) {
	t.Parallel()
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		t.Run(string(kind), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newFaultWorld(t, kind, nil)
				w.onDelete(cluster.Fault{Kind: cluster.FaultCut})
				w.submit()
				_ = w.engine.Stop(canceledContext())
				w.startEngine()
				began, got := time.Now(), w.submit()
				for ; got.status == 503 || got.status == 202; got = w.submit() {
					if got.status == 503 && !strings.Contains(got.detail, "protected against a late call") &&
						!strings.Contains(got.detail, "never took effect") {
						t.Fatalf("got %+v, want a reason to retry", got)
					}
					if time.Since(began) > 6*time.Minute {
						t.Fatalf("after %s: got %+v, want it to run", time.Since(began), got)
					}
					sleep(15 * time.Second)
				}
				if got.status != 200 || time.Since(began) < 4*time.Minute {
					t.Errorf("after %s: got %+v, want it to run once five minutes are over", time.Since(began), got)
				}
				if _, guests, ours := w.done(); guests != 1 || ours != 1 {
					t.Errorf("got %d guests destroyed, %d by the op; want one, by it", guests, ours)
				}
			})
		})
	}
}

// A killed worker's child may still remove a volume by its name. Until that is ruled out, the target stays locked:
// otherwise the child could remove the next guest's volume.
func TestKilledWorkerKeepsTargetLocked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newFaultWorld(t, pvesim.QEMU, nil)
		w.inject(cluster.Fault{Kind: cluster.TaskKill, VMID: faultVMID, Stage: cluster.StageFree + "0"})
		if got := w.submit(); got.status != 202 {
			t.Fatalf("first op: got %+v, want 202", got)
		}
		w.sealAs("7a1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e")
		got := w.submit()
		if got.status != 412 || !strings.Contains(got.detail, "may still act") || w.sent() != 1 {
			t.Errorf("second op: got %+v and %d requests sent, want 412 and 1", got, w.sent())
		}
	})
}
