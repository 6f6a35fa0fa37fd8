//go:build slow || long

package commands

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
)

// requestDeletionsOfNewBackups adds backups of guest 200, and requests their deletion.
func requestDeletionsOfNewBackups(w *servicetest.World, count int, flags ...string) (nonces, backups []string) {
	for range count {
		clocktest.Pass(time.Second)
		backup, err := w.Sim.AddBackup(200, "pbs")
		must(w.T, err)

		deletion := []string{"--class", "backup-delete", "--node", "pve1", "--volume", backup.VolID}
		nonces = append(nonces, requestWith(w.T, append(deletion, flags...)...))
		backups = append(backups, backup.VolID)
	}
	return nonces, backups
}

func TestApprovePrintsCommonLinesOfBackupsOnce(t *testing.T) {
	withBackedUpGuest(t, pvesim.QEMU, nil, func(w *servicetest.World, _ string) {
		t := w.T
		nonces, backups := requestDeletionsOfNewBackups(w, 5)

		said := mustRun(t, slices.Concat([]string{"approve", "--key", w.Path("key"), "--yes"}, checkingHostAs(w, "Administrator"), nonces)...)
		for _, once := range append(backups, "DELETE BACKUP", "can't be undone", "No signature covers", "It shows the same list") {
			if n := strings.Count(said, once); n != 1 {
				t.Errorf("got %q %d times, want it once:\n%s", once, n, said)
			}
		}

		for i, n := range nonces {
			wantSaid(t, said, op.Nonce(n).Short()+"  "+backups[i]+"  guest 200  made ")
			if a := w.Service.Engine.Wait(t.Context(), op.Nonce(n)); a.Outcome != job.Succeeded {
				t.Errorf("%s: got %s (%s)", backups[i], a.Outcome, a.Detail)
			}
		}
	})
}

func TestApproveShowsAndChecksEachBackupOfBatch(t *testing.T) {
	withBackedUpGuest(t, pvesim.QEMU, nil, func(w *servicetest.World, _ string) {
		t := w.T
		usual, _ := requestDeletionsOfNewBackups(w, 2)
		odd, backups := requestDeletionsOfNewBackups(w, 1, "--reason", "another reason")
		w.Sim.DropVolume("pve1", backups[0])
		clocktest.Pass(time.Minute)
		approve := slices.Concat([]string{"approve", "--key", w.Path("key")}, usual, odd)

		said, _ := runs(t, approve...) // unconfirmed, so nothing is signed
		others, own, _ := strings.Cut(said, backups[0])
		for _, difference := range []string{"another reason", "WARNING"} {
			if !strings.Contains(own, difference) || strings.Contains(others, difference) {
				t.Errorf("want %q only below the last backup:\n%s", difference, said)
			}
		}

		said, code := runs(t, slices.Concat(approve, []string{"--yes"}, checkingHostAs(w, "Administrator"))...)
		wantSaid(t, said, "nothing is signed", backups[0])
		if code == 0 {
			t.Error("the batch was signed, although the host lacks a backup")
		}

		said, _ = runs(t, append(approve, requestWith(t, "--qemu", "200"))...)
		if n := strings.Count(said, "DELETE BACKUP"); n != 3 {
			t.Errorf("a mixed batch has %d of 3 deletions in full:\n%s", n, said)
		}
	})
}
