//go:build slow || long

package commands

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
)

func TestUndoWaitsUntilBackupsAreUnpinned(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newStockSite(t)
		s.Sim.AddBackupJob(100)
		s.Sim.EditStorage("local", func(st *pvesim.Storage) { st.PruneBackups = "keep-last=3" })
		backup, err := s.Sim.AddBackup(100, "local")
		must(t, err)
		wantPinned := func(want bool) {
			t.Helper()
			clocktest.Pass(10 * time.Second)
			if got := slices.ContainsFunc(s.Sim.Volumes(), func(v pvesim.Volume) bool { return v.Protected }); got != want {
				t.Fatalf("the backup is protected: got %t, want %t", got, want)
			}
		}

		mustRun(t, setupCommand(s)...)
		running := startAfterSetup(s)
		requestAsAlice(s, running, "--qemu", "100")
		wantPinned(true)
		if said := mustRun(t, "ops", "ls", "--class", "backup-pin", "--url", running.URL); !strings.Contains(said, backup.VolID) {
			t.Errorf("the list for going back lacks the backup:\n%s", said)
		}

		busy, err := s.Sim.Inject(cluster.Fault{
			Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/*/storage/local/content/**", Status: 500, Times: -1,
		})
		must(t, err)
		if said := mustRun(t, "keep", "100", "--url", running.URL); !strings.Contains(said, "the next backup job may prune them") {
			t.Errorf("the keep says:\n%s", said)
		}
		s.Stop()
		busy.Remove()
		if said, code := runs(t, setupCommand(s, "--undo")...); code == 0 || !strings.Contains(said, backup.VolID) {
			t.Fatalf("exit code %d, want a refusal that names the backup:\n%s", code, said)
		}

		startAfterSetup(s)
		wantPinned(false)
		s.Stop()
		mustRun(t, setupCommand(s, "--undo")...)
	})
}
