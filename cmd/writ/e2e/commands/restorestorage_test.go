//go:build slow || long

package commands

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
)

// approveToSuccess approves a request, and returns what the approver has read, and the detail of the op's success.
func approveToSuccess(w *servicetest.World, nonce string, flags ...string) (said, detail string) {
	w.T.Helper()
	said = mustRun(w.T, append([]string{"approve", nonce, "--key", w.Path("key"), "--yes"}, flags...)...)
	a := w.Service.Engine.Wait(w.T.Context(), op.Nonce(nonce))
	if a.Outcome != job.Succeeded || strings.Contains(said, "can't run now") {
		w.T.Fatalf("got %s (%s) after\n%s", a.Outcome, a.Detail, said)
	}
	return said, a.Detail
}

// checkingHostAs returns the flags of an approver who reads the host with a role.
func checkingHostAs(w *servicetest.World, role string) []string {
	w.Sim.AddUser("alice@pve", "")
	w.Sim.Grant("/", "alice@pve", role, true)
	secret, err := w.Sim.AddToken("alice@pve!look", pvesim.Token{})
	must(w.T, err)
	writeIn(w, "look", secret)
	return []string{"--host-url", w.Host, "--token-id", "alice@pve!look", "--token-secret-file", w.Path("look")}
}

func switchNAS(w *servicetest.World, on bool) {
	w.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "nfs", Content: []string{"images"}, Offline: !on})
}

func TestVerificationKeepsApprovalsValid(t *testing.T) {
	withBackedUpGuest(t, pvesim.QEMU, nil, func(w *servicetest.World, archive string) {
		checksHost := checkingHostAs(w, "Administrator")
		deletion := []string{"--class", "backup-delete", "--node", "pve1", "--volume", archive}
		for _, flags := range [][]string{restoreFlags(archive, "--qemu", "200"), deletion} {
			nonce := requestWith(w.T, flags...)
			must(w.T, w.Sim.VerifyBackup("pve1", archive, "ok"))
			approveToSuccess(w, nonce, checksHost...)
		}
		mustRun(w.T, "audit", "verify")
	})
}

func TestAuditorSignsRestoreWithoutRightToPrune(t *testing.T) {
	withBackedUpGuest(t, pvesim.LXC, nil, func(w *servicetest.World, archive string) {
		w.Sim.EditStorage("pbs", func(s *pvesim.Storage) { s.BackupServer.NoPrune = true })
		nonce := requestWith(w.T, restoreFlags(archive, "--lxc", "200")...)

		said, _ := approveToSuccess(w, nonce, checkingHostAs(w, "PVEAuditor")...)
		wantSaid(w.T, said, "whether "+archive+" is there")
		if strings.Contains(said, "error pruning") {
			w.T.Errorf("got\n%s\nwhich reads as if writ had pruned", said)
		}
	})
}

func TestRestoreRunsFromSlowBackupServer(t *testing.T) {
	withBackedUpGuest(t, pvesim.QEMU, nil, func(w *servicetest.World, archive string) {
		w.Sim.EditStorage("pbs", func(s *pvesim.Storage) { s.BackupServer.PerBackup = 7 * time.Second })
		approveToSuccess(w, requestWith(w.T, restoreFlags(archive, "--qemu", "200")...))
	})
}

func TestRestoreOvertakesRemovalsThatWaitForBackupServer(t *testing.T) {
	withBackedUpGuest(t, pvesim.QEMU, nil, func(w *servicetest.World, archive string) {
		addGuestWith(w, pvesim.QEMU, 201, nil)
		addGuestWith(w, pvesim.QEMU, 202, nil)
		w.Sim.EditStorage("pbs", func(s *pvesim.Storage) { s.BackupServer.Hanging = true })
		var removals sync.WaitGroup
		defer removals.Wait()
		for _, vmid := range []string{"201", "202"} {
			var out strings.Builder
			args := []string{"request", "--reason", "test", "--qemu", vmid}
			removals.Go(func() { run(w.T.Context(), args, strings.NewReader(""), &out, &out) })
		}
		clocktest.Pass(time.Second)
		w.Sim.EditStorage("pbs", func(s *pvesim.Storage) { s.BackupServer.Hanging = false })

		began := time.Now()
		approveToSuccess(w, requestWith(w.T, restoreFlags(archive, "--qemu", "200")...))
		if took := time.Since(began); took > 5*time.Second {
			w.T.Errorf("the restore took %s", took)
		}
	})
}

func TestGatewaysOwnListsShareTheLimitForBackupServers(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addGuestWith(w, pvesim.QEMU, 200, nil)
		w.Sim.AddStorage(pvesim.Storage{ID: "pbs", Type: "pbs", Shared: true, Content: []string{"backup"}, PruneBackups: "keep-last=2"})
		w.Sim.EditStorage("pbs", func(s *pvesim.Storage) { s.BackupServer.Hanging = true })
		lists, err := w.Sim.Inject(cluster.Fault{
			Kind: cluster.FaultHold, Path: "/nodes/*/storage/pbs/**", Point: cluster.PointArrival, Delay: time.Microsecond, Times: -1,
		})
		must(t, err)

		for range 3 {
			w.Call(w.Gateway, "DELETE", "/nodes/pve1/storage/pbs/prunebackups?vmid=200&prune-backups=keep-last%3D1")
		}
		if got := lists.Hits(); got != 1 {
			t.Errorf("got %d lists, want 1", got)
		}
	})
}

func TestRestoreOntoStorageThatIsOffShutsNothingDown(t *testing.T) {
	withBackedUpGuest(t, pvesim.QEMU, nil, func(w *servicetest.World, archive string) {
		w.Sim.PowerGuest(200, true)
		ask := append(restoreFlags(archive, "request", "--qemu", "200", "--reason", "test", "--shut-down"), "--storage", "nas")
		switchNAS(w, false)
		said, _ := runs(w.T, ask...)
		wantSaid(w.T, said, "storage nas is not active")

		switchNAS(w, true)
		mustRun(w.T, ask...)
		switchNAS(w, false)
		both := w.Requests()
		if len(both) != 2 {
			w.T.Fatalf("got %d requests, want one shutdown and one restore", len(both))
		}

		before := len(w.Sim.Effects())
		said, _ = runs(w.T, "approve", string(both[0].Nonce), string(both[1].Nonce), "--key", w.Path("key"), "--yes")
		clocktest.Pass(time.Minute)
		wantSaid(w.T, said, "storage nas is not active")
		if got := w.Sim.Effects()[before:]; len(got) > 0 {
			w.T.Errorf("got the effects %+v, want none", got)
		}
	})
}

func TestRestoreNeverAdvisesRemovingDiskThatWasToStay(t *testing.T) {
	withBackedUpGuest(t, pvesim.QEMU, nil, func(w *servicetest.World, archive string) {
		const disk = "local-lvm:vm-200-disk-7"
		must(w.T, w.Sim.AddVolume(pvesim.Volume{VolID: disk, Node: "pve1", VMID: 200, Size: 1 << 30}))
		w.Sim.EditGuest(200, map[string]string{"scsi1": disk + ",size=1G"})
		switchNAS(w, false)

		said, detail := approveToSuccess(w, requestWith(w.T, restoreFlags(archive, "--qemu", "200")...))
		wantSaid(w.T, said, "will be detached")
		wantSaid(w.T, detail, disk, "qm disk rescan --vmid 200")
		if strings.Contains(detail, "remove") {
			w.T.Errorf("got the advice %q", detail)
		}
	})
}

func TestDamagedBackupIsOnlyRestoredOverGuestWithoutDisks(t *testing.T) {
	withBackedUpGuest(t, pvesim.QEMU, nil, func(w *servicetest.World, archive string) {
		flags := restoreFlags(archive, "--qemu", "200", "--shut-down")
		for _, running := range []bool{true, false} {
			must(w.T, w.Sim.VerifyBackup("pve1", archive, "ok"))
			w.Sim.PowerGuest(200, running)
			requestWith(w.T, flags...)
			must(w.T, w.Sim.VerifyBackup("pve1", archive, "failed"))

			before := len(w.Sim.Effects())
			said, _ := runs(w.T, "approve", "200", "--key", w.Path("key"), "--yes")
			clocktest.Pass(time.Minute)
			wantSaid(w.T, said, "failed its verification", "free VMID")
			if got := w.Sim.Effects()[before:]; len(got) > 0 {
				w.T.Fatalf("running %t: got the effects %+v, want none", running, got)
			}
		}

		said, _ := runs(w.T, append([]string{"request", "--reason", "test"}, flags...)...)
		wantSaid(w.T, said, "failed its verification")

		w.Sim.DropVolume("pve1", "local-lvm:vm-200-disk-0")
		said, _ = approveToSuccess(w, requestWith(w.T, flags...))
		wantSaid(w.T, said, "The backup is damaged")
		mustRun(w.T, "audit", "verify")
	})
}
