//go:build slow || long

package commands

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
)

// newStockSite returns a host with the guest web-1, before writ setup. Alice's SSH key is in the file "key".
func newStockSite(t *testing.T) *servicetest.World {
	t.Helper()
	m := servicetest.NewStockSite(t, pvesim.Options{}, pvesim.Listen{Plain: true})
	_, err := m.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 100, Name: "web-1", Disks: []string{"local-lvm:1"}})
	must(t, err)
	addAlicesKey(m)
	return m
}

func addAlicesKey(w *servicetest.World) {
	w.T.Helper()
	mustRun(w.T, "keygen", "--out", w.Path("key"), "--person", "alice", "--no-passphrase")
}

// prepareRecycleBin adds two guests, and returns the variables that connect a service with a recycle bin to the cluster.
func prepareRecycleBin(w *servicetest.World) (environ []string) {
	w.T.Helper()
	for _, vmid := range []int{105, 106} {
		_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: fmt.Sprint("app-", vmid), MACs: []string{""}})
		must(w.T, err)
	}
	return append(w.AddServiceToken(), "WRIT_HOST_PROXMOX_USER="+simcluster.ServiceUser,
		"WRIT_HOST_PROXMOX_PASSWORD_FILE="+writtest.File(w.T, "password", simcluster.AddServiceUser(w.Sim)+"\n"))
}

// setupCommand returns the command, for a policy with a recycle bin. Later flags replace earlier ones.
func setupCommand(m *servicetest.World, more ...string) []string {
	return append([]string{
		"setup", "--config", m.Path("site/writ.yaml"), "--url", m.Host, "--key", m.Path("key.pub"), "--person", "alice", "--no-guest",
		"--admin-password-file", m.Path(servicetest.RootPasswordFile), "--recycle-bin", "14d", "--yes",
	}, more...)
}

func startAfterSetup(m *servicetest.World) *service.Service {
	m.T.Helper()
	m.Load(m.Path("site/writ.yaml"), "WRIT_LISTEN=127.0.0.1:0")
	m.Start()
	return m.Service
}

// requestAsAlice makes a request as alice, and returns its nonce.
func requestAsAlice(m *servicetest.World, running *service.Service, what ...string) string {
	m.T.Helper()
	args := append([]string{"request", "--reason", "no longer needed", "--url", running.URL, "--json"}, what...)
	return regexp.MustCompile(`[0-9a-f]{32,}`).FindString(mustRun(m.T, args...))
}

func TestSetupAcceptsAddressAsPeoplePasteIt(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newStockSite(t)
		for _, end := range []string{"/api2/json", "/api2/json/", "/#v1:0:18:4:::::::", "/?console=kvm"} {
			mustRun(t, setupCommand(s, "--url", s.Host+end)...)
		}
		if text := read(t, s.Path("site/writ.yaml")); !strings.Contains(text, "url: "+s.Host+"\n") {
			t.Errorf("want the address alone in\n%s", text)
		}
	})
}

func TestSetupSavesNoAddressThatIsNoNode(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s, other := newStockSite(t), bubbletest.Serve(t, http.NotFoundHandler())
		if said, code := runs(t, setupCommand(s, "--url", other.URL)...); code == 0 || !strings.Contains(said, "Nothing was saved") {
			t.Errorf("exit code %d:\n%s", code, said)
		}
		mustRun(t, setupCommand(s)...)
	})
}

func TestSetupCoversStorageThatIsAddedLater(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newStockSite(t)
		mustRun(t, setupCommand(s)...)
		running := startAfterSetup(s)
		s.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "dir", Path: "/mnt/nas", Content: []string{"backup"}})
		backup, err := s.Sim.AddBackup(100, "nas")
		must(t, err)
		nonce := requestAsAlice(s, running, "--class", "backup-delete", "--node", "pve1", "--volume", backup.VolID)
		mustRun(t, "approve", nonce, "--key", s.Path("key"), "--yes", "--url", running.URL)
		for said := ""; !strings.Contains(said, "succeeded"); {
			if said, _ = runs(t, "ops", "show", nonce, "--url", running.URL); strings.Contains(said, "failed") {
				t.Fatal(said)
			}
		}
		mustRun(t, "audit", "verify", "--url", running.URL)
	})
}

func TestUndoFirstKeepsGuestsInBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newStockSite(t)
		mustRun(t, setupCommand(s)...)
		refuses := func(want string, args []string) {
			t.Helper()
			if said, code := runs(t, args...); code == 0 || !strings.Contains(said, want) || !strings.Contains(said, "web-1") {
				t.Fatalf("exit code %d, want %q and the guest's name:\n%s", code, want, said)
			}
		}
		isProtected := func() bool {
			g, there := s.Sim.Guest(100)
			if !there {
				t.Fatal("the guest is gone")
			}
			return g.Protection
		}
		running := startAfterSetup(s)
		requestAsAlice(s, running, "--qemu", "100")
		s.Stop()
		refuses("start the service", setupCommand(s, "--undo"))

		startAfterSetup(s)
		refuses("Keep them all?", setupCommand(s, "--undo", "--yes=false"))
		if !isProtected() {
			t.Fatal("the guest was kept without consent")
		}
		refuses("Now stop the service", setupCommand(s, "--undo"))
		s.Stop()
		if said := mustRun(t, setupCommand(s, "--undo")...); !strings.Contains(said, "pveum user delete") || isProtected() {
			t.Errorf("the guest is protected: %t\n%s", isProtected(), said)
		}
	})
}

// A purge of the package removes configuration and policy. The ledger and the secrets stay.
func TestSetupAfterPurgeKeepsLedger(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newStockSite(t)
		mustRun(t, setupCommand(s)...)
		before := startAfterSetup(s)
		requestAsAlice(s, before, "--qemu", "100")
		s.Stop()
		must(t, os.Remove(s.Path("site/writ.yaml")))
		must(t, os.Remove(s.Path("site/policy.yaml")))

		if said := mustRun(t, setupCommand(s)...); !strings.Contains(said, "ledger of an earlier installation") || strings.Contains(said, "pveum") {
			t.Errorf("want the same ledger, and the same users on the host:\n%s", said)
		}
		after := startAfterSetup(s)
		if after.Audience != before.Audience {
			t.Errorf("the audience is %s, and was %s", after.Audience, before.Audience)
		}
		mustRun(t, "keep", "--qemu", "100", "--url", after.URL)
	})
}
