//go:build slow || long

package commands

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
)

// withBackedUpGuest runs a test on an installation whose guest 200 has one backup, on a backup server.
func withBackedUpGuest(t *testing.T, kind pvesim.Kind, config map[string]string, test func(w *servicetest.World, archive string)) {
	t.Helper()
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewStockSite(t, pvesim.Options{}, pvesim.Listen{Plain: true})
		addAlicesKey(w)
		mustRun(t, "setup", "--config", w.Path("site/writ.yaml"), "--url", w.Host, "--key", w.Path("key.pub"), "--person", "alice",
			"--admin-password-file", w.Path(servicetest.RootPasswordFile), "--complete-policy", "yes", "--no-guest", "--yes")
		w.Sim.AddStorage(pvesim.Storage{ID: "pbs", Type: "pbs", Shared: true, Content: []string{"backup"}})
		addGuestWith(w, kind, 200, config)
		backup, err := w.Sim.AddBackup(200, "pbs")
		must(t, err)
		whileServing(w, func(s *service.Service) {
			t.Setenv("WRIT_URL", s.URL)
			test(w, backup.VolID)
		})
	})
}

func restoreFlags(archive string, more ...string) []string {
	return append(more, "--class", "restore-overwrite", "--archive", archive, "--storage", "local-lvm")
}

func requestWith(t *testing.T, flags ...string) (nonce string) {
	t.Helper()
	made := mustRun(t, append([]string{"request", "--reason", "test", "--json"}, flags...)...)
	return regexp.MustCompile(`[0-9a-f]{32,}`).FindString(made)
}

func TestApproverReadsPresentBackups(t *testing.T) {
	withBackedUpGuest(t, pvesim.LXC, nil, func(w *servicetest.World, archive string) {
		t := w.T
		review := func(nonces ...string) string {
			said, _ := runs(t, append([]string{"approve", "--key", w.Path("key")}, nonces...)...) // unconfirmed, so nothing is signed
			return said
		}
		restore := requestWith(t, restoreFlags(archive, "--lxc", "200")...)
		must(t, w.Sim.VerifyBackup("pve1", archive, "failed"))
		destroy := requestWith(t, "--lxc", "200")
		wantSaid(t, review(restore), "backup    DAMAGED", "The backup is damaged")
		wantSaid(t, review(restore, destroy), "backup    yes", "backup    DAMAGED", "newest backup is damaged", "about 1 minute ago")
		w.Sim.DropVolume("pve1", archive)
		wantSaid(t, review(restore), "backup    MISSING")
		wantSaid(t, mustRun(t, "requests", "show", destroy), "No backup of the guest was seen")
		_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/nodes/pve1/lxc/**", Status: 500, Times: -1})
		must(t, err)
		wantSaid(t, review(destroy), "backup    DAMAGED", "as recorded")
	})
}

func TestRestoreThatNeedsRootShutsNothingDown(t *testing.T) {
	withBackedUpGuest(t, pvesim.LXC, map[string]string{"lxc.idmap": "u 0 100000 165536"}, func(w *servicetest.World, archive string) {
		w.Sim.PowerGuest(200, true)
		said, _ := runs(w.T, restoreFlags(archive, "request", "--lxc", "200", "--reason", "test", "--shut-down")...)
		wantSaid(w.T, said, "lxc.idmap", "free VMID", "pct restore")
		if open := w.Requests(); len(open) > 0 {
			w.T.Errorf("got %d requests, want none", len(open))
		}
	})
}

func TestLostGuestNeedsAttentionUntilRestored(t *testing.T) {
	withBackedUpGuest(t, pvesim.QEMU, nil, func(w *servicetest.World, archive string) {
		t := w.T
		restore := func() (result, status string) {
			nonce := requestWith(t, restoreFlags(archive, "--qemu", "200")...)
			runs(t, "approve", nonce, "--key", w.Path("key"), "--yes")
			result = w.Service.Engine.Wait(t.Context(), op.Nonce(nonce)).Detail
			status, _ = runs(t, "status")
			return result, status
		}
		_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, TaskType: "qmrestore", Stage: cluster.StageExtract, Text: "short read"})
		must(t, err)
		result, status := restore()
		wantSaid(t, result, "older backup", "qm set 200 --vmgenid 1")
		wantSaid(t, status, "web (200) failed half-way")
		w.Sim.EditGuest(200, map[string]string{"vmgenid": "5c6f0a1e-7b2d-4c3f-8a4e-9d0b1c2f3a5e"})
		if result, status = restore(); strings.Contains(status, "half-way") {
			t.Errorf("after %q, got the status\n%s", result, status)
		}
	})
}

func TestLostGuestIsClearedByRestoreToItsFreeVMID(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addGuestWith(w, pvesim.LXC, 200, nil)
		form := "vmid=200&force=1&restore=1&storage=local-lvm&ostemplate=" + addBackupOf(w, 200)
		earlier := w.Call(w.Gateway, "POST", "/nodes/pve1/lxc", form).Text() // a restore from before the loss doesn't make up for it
		wantSaid(t, w.Approved(w.Requests()[0], earlier), "OK")
		clocktest.Pass(time.Minute)

		_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, TaskType: "vzrestore", Stage: cluster.StageExtract, Text: "disk full"})
		must(t, err)
		upid := w.Call(w.Gateway, "POST", "/nodes/pve1/lxc", form).Text()
		w.Approved(w.Requests()[0], upid)
		status, _ := runs(t, "status", "--url", w.Service.URL)
		wantSaid(t, status, "failed half-way")
		clocktest.Pass(2 * time.Second)
		wantSaid(t, w.Ended(w.Call(w.Gateway, "POST", "/nodes/pve1/lxc", form).Text()), "OK")
		if status, _ = runs(t, "status", "--url", w.Service.URL); strings.Contains(status, "half-way") {
			t.Errorf("after the restore, got the status\n%s", status)
		}
	})
}

func TestStatusOfRestoreNamesDroppedKeys(t *testing.T) {
	withBackedUpGuest(t, pvesim.LXC, map[string]string{"lxc.apparmor.profile": "unconfined"}, func(w *servicetest.World, archive string) {
		nonce := requestWith(w.T, restoreFlags(archive, "--lxc", "200")...)
		wantSaid(w.T, mustRun(w.T, "approve", nonce, "--key", w.Path("key"), "--yes"), "will lose lxc.apparmor.profile")
		w.Service.Engine.Wait(w.T.Context(), op.Nonce(nonce))
		wantSaid(w.T, mustRun(w.T, "status", nonce), "did not restore lxc.apparmor.profile")
	})
}
