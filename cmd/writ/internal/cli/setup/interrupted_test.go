//go:build slow || long

package setup

import (
	"crypto/ed25519"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/adapters/esdbserver/esdbservertest"
	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/eventserver"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
)

// Package e2e/interrupts interrupts setup after each step. These tests cover the layouts that it can't reach.

func quietApp() *app { return &app{Console: &console.Console{Out: io.Discard, Err: io.Discard}} }

func TestSetupOfPackageGoesOnAfterPolicyWasReplaced(t *testing.T) {
	etc := t.TempDir()
	policy := "# my notes\n" + initFlags{agent: "lab"}.fill("0123456789abcdef").Replace(initPolicy)
	must(t, os.WriteFile(filepath.Join(etc, config.FileName), []byte(config.Shipped), 0o600))
	must(t, os.WriteFile(filepath.Join(etc, policyName), []byte(policy), 0o600))

	in, err := newInitializer(etc, initFlags{keepsLedger: true})
	if err != nil || in.stateDir != config.PackagedState {
		t.Fatalf("got %+v, %v, want the ledger in %s", in, err, config.PackagedState)
	}

	_, err = quietApp().initialize(t.Context(), etc, initFlags{agent: "lab", state: t.TempDir(), keepsLedger: true})
	must(t, err)
	if got := read(t, filepath.Join(etc, policyName)); got != policy {
		t.Errorf("the policy has become\n%s", got)
	}
}

func TestSetupOnlyReplacesMarkOfEmptyLedger(t *testing.T) {
	const earlier = "0123456789abcdef"
	for position, replaces := range map[eventstore.Position]bool{0: true, 7: false} {
		dir := t.TempDir()
		mark := highwater.At(config.DefaultHighWater(filepath.Join(dir, config.LedgerFolder)))
		must(t, mark.Keep(t.Context(), leader.Mark{Ledger: earlier, Position: position}))

		made, err := quietApp().initialize(t.Context(), dir, initFlags{agent: "lab", keepsLedger: true})

		now, _, _ := mark.Seen(t.Context())
		if (err == nil) != replaces || (now.Ledger != earlier) != replaces || made.Ledger == earlier {
			t.Errorf("position %d: got %+v, %v, and the mark %+v", position, made, err, now)
		}
	}
}

func TestSetupFindsItsLedgerInDatabase(t *testing.T) {
	behind := storetest.NewMemory("0000000000000000").Served()
	server, err := eventserver.Start("127.0.0.1:0", esdbservertest.Strict(behind, esdbservertest.Options{}), config.EventAccess{})
	must(t, err)
	t.Cleanup(func() { _ = server.Stop(t.Context()) })
	f := initFlags{agent: "lab", keepsLedger: true, db: config.EventStoreDB{Connection: "esdb://" + server.Addr + "?tls=false"}}

	dir := t.TempDir()
	first, err := quietApp().initialize(t.Context(), dir, f)
	must(t, err)
	must(t, os.Remove(first.Config))

	if again, err := quietApp().initialize(t.Context(), dir, f); err != nil || again.Ledger != first.Ledger {
		t.Errorf("got %+v, %v, want the ledger %s", again, err, first.Ledger)
	}

	elsewhere := t.TempDir()
	_, err = quietApp().initialize(t.Context(), elsewhere, f)
	if left, _ := os.ReadDir(elsewhere); !errors.Is(err, esdb.ErrExists) || len(left) > 0 {
		t.Errorf("on another machine: got %v and the files %v, want ErrExists and none", err, left)
	}
}

func TestSetupRecoversPublicHalfOfItsKey(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	want, err := writfile.PublicLine(public, "alice")
	must(t, err)

	for _, passphrase := range []string{"", "secret"} {
		path := filepath.Join(t.TempDir(), "writ_alice")
		must(t, writfile.WritePrivateKey(path, private, "alice", []byte(passphrase)))

		must(t, recoverPublicKey(path, "alice"))

		if got := read(t, path+".pub"); got != want+"\n" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestSetupKeepsSecretIfHostRefusesNewToken(t *testing.T) {
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadRequest) }))
	defer host.Close()
	session := &setupSession{Administrator: access.AdministratorWithToken(host.URL, nil, "root@pam!setup", "secret")}
	file := writtest.File(t, "secret", "working\n")

	err := session.makeToken(t.Context(), file, access.Step{Method: http.MethodPost, Path: "/access/users/writ@pve/token/look"})
	if err == nil || read(t, file) != "working\n" {
		t.Errorf("got %v, want an error and the old secret", err)
	}

	must(t, os.WriteFile(file, []byte("made by hand\n"), 0o600))
	if lacksSecret(file) {
		t.Error("a secret that people have saved since counts as lost")
	}
}
