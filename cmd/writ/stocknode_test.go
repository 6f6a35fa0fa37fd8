package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/internal/slowtest"
)

// A stockSite is a simulated host with the guest web-1, and a folder for writ.
type stockSite struct {
	t   *testing.T
	sim *pvesim.Sim
	url string
	at  func(name string) string
}

const stockPassword = "root-password"

func newStockSite(t *testing.T) stockSite {
	t.Helper()
	sim, err := pvesim.New(pvesim.Options{AuthDelay: -1})
	must(t, err)
	t.Cleanup(sim.Close)
	sim.SetPassword("root@pam", stockPassword)
	_, err = sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 100, Name: "web-1", Disks: []string{"local-lvm:1"}})
	must(t, err)
	server, err := sim.Start(pvesim.Listen{Addr: "127.0.0.1:0", Plain: true})
	must(t, err)
	t.Cleanup(func() { _ = server.Close() })
	return stockSite{t, sim, server.URL, setupFolder(t)}
}

// setup returns the command, for a policy with a recycle bin. Later flags replace earlier ones.
func (s stockSite) setup(more ...string) []string {
	return append([]string{
		"setup", "--config", s.at("site/writ.yaml"), "--url", s.url, "--key", s.at("key.pub"), "--person", "alice", "--no-guest",
		"--admin-password-file", writtest.File(s.t, "password", stockPassword+"\n"), "--recycle-bin", "14d", "--yes",
	}, more...)
}

func (s stockSite) serve() *service.Service {
	s.t.Helper()
	c, err := config.Load(s.at("site/writ.yaml"), []string{"WRIT_LISTEN=127.0.0.1:0"})
	must(s.t, err)
	running, err := start(s.t, c, nil)
	must(s.t, err)
	return running
}

// request makes a request as alice, and returns its nonce.
func (s stockSite) request(running *service.Service, what ...string) string {
	s.t.Helper()
	args := append([]string{"request", "--reason", "no longer needed", "--url", running.URL, "--json"}, what...)
	return regexp.MustCompile(`[0-9a-f]{32,}`).FindString(mustRun(s.t, args...))
}

func TestSetupAcceptsAddressAsPeoplePasteIt(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	s := newStockSite(t)
	for _, end := range []string{"/api2/json", "/api2/json/", "/#v1:0:18:4:::::::", "/?console=kvm"} {
		mustRun(t, s.setup("--url", s.url+end)...)
	}
	if text := read(t, s.at("site/writ.yaml")); !strings.Contains(text, "url: "+s.url+"\n") {
		t.Errorf("want the address alone in\n%s", text)
	}
}

func TestSetupSavesNoAddressThatIsNoNode(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	s, other := newStockSite(t), httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	if said, code := runs(t, s.setup("--url", other.URL)...); code == 0 || !strings.Contains(said, "Nothing was saved") {
		t.Errorf("exit code %d:\n%s", code, said)
	}
	mustRun(t, s.setup()...)
}

func TestSetupCoversStorageThatIsAddedLater(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	s := newStockSite(t)
	mustRun(t, s.setup()...)
	running := s.serve()
	defer stop(t, running)
	s.sim.AddStorage(pvesim.Storage{ID: "nas", Type: "dir", Path: "/mnt/nas", Content: []string{"backup"}})
	backup, err := s.sim.AddBackup(100, "nas")
	must(t, err)
	nonce := s.request(running, "--class", "backup-delete", "--node", "pve1", "--volume", backup.VolID)
	mustRun(t, "approve", nonce, "--key", s.at("key"), "--yes", "--url", running.URL)
	for said := ""; !strings.Contains(said, "succeeded"); {
		if said, _ = runs(t, "ops", "show", nonce, "--url", running.URL); strings.Contains(said, "failed") {
			t.Fatal(said)
		}
	}
	mustRun(t, "audit", "verify", "--url", running.URL)
}

func TestUndoFirstKeepsGuestsInBin(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	s := newStockSite(t)
	mustRun(t, s.setup()...)
	refuses := func(want string, args []string) {
		t.Helper()
		if said, code := runs(t, args...); code == 0 || !strings.Contains(said, want) || !strings.Contains(said, "web-1") {
			t.Fatalf("exit code %d, want %q and the guest's name:\n%s", code, want, said)
		}
	}
	isProtected := func() bool {
		g, there := s.sim.Guest(100)
		if !there {
			t.Fatal("the guest is gone")
		}
		return g.Protection
	}
	running := s.serve()
	s.request(running, "--qemu", "100")
	stop(t, running)
	refuses("start the service", s.setup("--undo"))

	running = s.serve()
	refuses("Keep them all?", s.setup("--undo", "--yes=false"))
	if !isProtected() {
		t.Fatal("the guest was kept without consent")
	}
	refuses("Now stop the service", s.setup("--undo"))
	stop(t, running)
	if said := mustRun(t, s.setup("--undo")...); !strings.Contains(said, "pveum user delete") || isProtected() {
		t.Errorf("the guest is protected: %t\n%s", isProtected(), said)
	}
}

// A purge of the package removes configuration and policy. The ledger and the secrets stay.
func TestSetupAfterPurgeKeepsLedger(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	s := newStockSite(t)
	mustRun(t, s.setup()...)
	before := s.serve()
	s.request(before, "--qemu", "100")
	stop(t, before)
	must(t, os.Remove(s.at("site/writ.yaml")))
	must(t, os.Remove(s.at("site/policy.yaml")))

	if said := mustRun(t, s.setup()...); !strings.Contains(said, "ledger of an earlier installation") || strings.Contains(said, "pveum") {
		t.Errorf("want the same ledger, and the same users on the host:\n%s", said)
	}
	after := s.serve()
	defer stop(t, after)
	if after.Audience != before.Audience {
		t.Errorf("the audience is %s, and was %s", after.Audience, before.Audience)
	}
	mustRun(t, "keep", "--qemu", "100", "--url", after.URL)
}
