// Package sitetest makes ledgers and simulated clusters for tests of the service. It doesn't import the service, so tests
// inside that package can use it. Package servicetest adds a running service.
package sitetest

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
)

// New creates a folder with a ledger, a policy that allows nothing and a configuration without a
// reachable host. It returns the path of the configuration.
func New(tb testing.TB, dir string) (configFile string) {
	tb.Helper()
	const id = eventstore.LedgerID("3f9c2ab41d6e4a70")
	ledger, configFile := filepath.Join(dir, "ledger"), filepath.Join(dir, "writ.yaml")
	must := func(err error) {
		tb.Helper()
		if err != nil {
			tb.Fatal(err)
		}
	}
	must(os.MkdirAll(ledger, 0o700))
	must(pebblestore.Create(ledger, id, pebblestore.Options{}))
	must(highwater.At(ledger+"-highwater").Keep(tb.Context(), leader.Mark{Ledger: id, At: time.Now().UTC()}))
	must(os.WriteFile(filepath.Join(dir, "policy.yaml"), []byte("version: 1\npeople: {}\nroles: {}\n"), 0o600))
	must(os.WriteFile(configFile, []byte("agent: lab\nstore: {embedded: {path: ledger}}\npolicy: {path: policy.yaml}\n"+
		"host: {proxmox: {url: \"https://127.0.0.1:1\", token_id: \"writ@pve!writ\", token_secret_file: token-secret}}\n"), 0o600))
	return configFile
}

// Cluster starts a simulated cluster, and returns the variables that connect a service to it.
func Cluster(t *testing.T) (environ []string) {
	t.Helper()
	sim, err := pvesim.New(pvesim.Options{AuthDelay: -1})
	if err != nil {
		t.Fatal(err)
	}
	sim.AddUser("writ@pve", "")
	sim.Grant("/", "writ@pve", "Administrator", true)
	if _, err := sim.AddToken("writ@pve!writ", pvesim.Token{Secret: "secret"}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(sim.Close)
	server := bubbletest.ServeCluster(t, sim, pvesim.Listen{Addr: "127.0.0.1:0", Plain: true})
	return []string{
		"WRIT_HOST_PROXMOX_URL=" + server.URL, "WRIT_HOST_PROXMOX_TOKEN_ID=writ@pve!writ", "WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE=" +
			writtest.File(t, "secret", "secret\n"),
		"WRIT_LISTEN=127.0.0.1:0", "WRIT_INSTANCE=test",
	}
}

// LedgerIsFree checks that no process uses a ledger.
func LedgerIsFree(t testing.TB, dir string) {
	t.Helper()
	store, err := pebblestore.Open(dir, pebblestore.Options{})
	if err != nil {
		t.Fatalf("the ledger is still held: %v", err)
	}
	if err := store.Close(); err != nil {
		t.Error(err)
	}
}

func NoError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// AwaitReady waits until a service is ready, which includes its first comparison with the host.
func AwaitReady(t *testing.T, s interface{ Ready() <-chan struct{} }) {
	t.Helper()
	select {
	case <-s.Ready():
	case <-time.After(2 * time.Minute):
		t.Fatal("the service isn't ready after two minutes")
	}
}

// Stop stops a service.
func Stop(t *testing.T, s interface{ Stop(context.Context) error }) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := s.Stop(ctx); err != nil {
		t.Errorf("stop: %v", err)
	}
}
