//go:build slow || long

package commands

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/esdbserver"
	"github.com/writ-pve/writ/adapters/esdbserver/esdbservertest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/eventserver"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
)

// These variables point tests to an external EventStoreDB: a connection string without credentials
// and, with TLS, a user and the file with the password.
const (
	databaseVariable         = config.TestPrefix + "ESDB"
	databaseUserVariable     = config.TestPrefix + "ESDB_USER"
	databasePasswordVariable = config.TestPrefix + "ESDB_PASSWORD_FILE"
)

// TestServiceWithEventStoreDB creates a ledger in a database, destroys a simulated guest
// by a signed order, and restarts the service: it must lead again, know the order, and
// carry out the next. Without an external database it uses a test server that is as
// strict as one, where the service's account is an ordinary one.
//
// The database must hold no ledger yet. The test needs nothing but its own binary:
//
//	go test -tags slow -c -o writ.test ./cmd/writ/e2e/commands
//	WRIT_TEST_ESDB='esdb://node:2113?tlsCAFile=/ca.crt' WRIT_TEST_ESDB_USER=writ WRIT_TEST_ESDB_PASSWORD_FILE=/writ.password \
//	  ./writ.test -test.run TestServiceWithEventStoreDB -test.v
func TestServiceWithEventStoreDB(t *testing.T) {
	database, user, password := os.Getenv(databaseVariable), os.Getenv(databaseUserVariable), os.Getenv(databasePasswordVariable)
	administrator := ""
	if database == "" {
		database, user, password, administrator = strictDatabase(t, false)
	}
	if password != "" {
		whole, err := filepath.Abs(password)
		must(t, err)
		password = whole
	}
	w := walk{t: t}
	t.Chdir(t.TempDir())

	host := w.start("pvesim", "--dir", "sim", "--nodes", "pve1,pve2", "--guests", "3", "--task-time", "1ms", "--auth-delay", "10ms")
	hostURL := host.await(regexp.MustCompile(`(?m)^ *url +(\S+)`))
	for name, value := range map[string]string{
		"HOST_PROXMOX_URL": hostURL, "HOST_PROXMOX_TOKEN_ID": "writ@pve!writ",
		"HOST_PROXMOX_TOKEN_SECRET_FILE": "sim/pvesim-token-secret", "HOST_PROXMOX_CA_FILE": "sim/pvesim-ca.pem",
		"HOST_PROXMOX_USER": "writ-launch@pve", "HOST_PROXMOX_ROLE_PREFIX": "Writ", "HOST_PROXMOX_PASSWORD_FILE": "sim/pvesim-password",
		"LISTEN": "127.0.0.1:0", "INSTANCE": "a",
	} {
		if strings.HasSuffix(name, "_FILE") {
			value = w.path(value)
		}
		t.Setenv(config.EnvPrefix+name, value)
	}

	create := []string{"init", "lab", "--eventstoredb", database}
	if user != "" {
		create = append(create, "--eventstoredb-username", user, "--eventstoredb-password-file", password)
	}
	w.do(create...)
	if administrator != "" {
		w.do("store", "allow-account", "--config", "lab/writ.yaml", "--administrator-password-file", administrator, "--alone")
	}
	config, err := os.ReadFile("lab/writ.yaml")
	must(t, err)
	audience := regexp.MustCompile(`lab/[0-9a-f]{16}`).FindString(string(config))
	w.do("keygen", "--out", "alice.key", "--person", "alice", "--no-passphrase")
	public, err := os.ReadFile("alice.key.pub")
	must(t, err)
	policy := fmt.Sprintf(`version: 1
people:
  alice:
    keys:
      - key: %s
        format: ssh
roles:
  operator:
    holders: [alice]
    quorum: 1
    requester_counts: true
    max_lifetime: 24h
    allow:
      - classes: [guest-destroy]
        on: {vmids: [100-199]}
`, strings.TrimSpace(string(public)))
	must(t, os.WriteFile("lab/policy.yaml", []byte(policy), 0o600))
	order := func(vmid, file string) {
		w.do("sign", "--audience", audience, "--url", hostURL, "--token-id",
			"writ@pve!writ", "--token-secret-file", "sim/pvesim-token-secret",
			"--ca-file", "sim/pvesim-ca.pem", "--qemu", vmid, "--requested-by", "alice",
			"--reason", "retire it", "--key", "alice.key", "--yes", "--out", file)
	}
	order("101", "db.writ")
	order("100", "web.writ")

	for _, orders := range [][]string{{"db.writ"}, {"db.writ", "web.writ"}} {
		s := w.start("serve", "--config", "lab/writ.yaml")
		address := s.await(regexp.MustCompile(`writ serves \S+ at (\S+)`))
		for _, file := range orders {
			w.do("submit", "--url", address, file)
		}
		s.stop()
	}
	w.do("store", "verify", "--config", "lab/writ.yaml")
}

// strictDatabase is a server as strict as EventStoreDB, with an ordinary account and
// an administrator.
func strictDatabase(t *testing.T, projections bool) (connection, user, passwordFile, administratorFile string) {
	t.Helper()
	files := selfSigned(t)
	passwordFile, administratorFile = writtest.File(t, "writ.password", "ordinary\n"), writtest.File(t, "admin.password", "administrator\n")
	behind := storetest.NewMemory("0000000000000000").Served()
	cfg := esdbservertest.Strict(behind, esdbservertest.Options{
		Delay: 2 * time.Millisecond, Ordinary: []string{"writ", "billing", "other"}, Projections: projections,
	})
	cfg.Users = map[string]esdbserver.Password{"admin": "administrator", "writ": "ordinary", "billing": "ordinary", "other": "ordinary"}
	server, err := eventserver.Start("127.0.0.1:0", cfg, config.EventAccess{Cert: files.CertFile, Key: files.KeyFile})
	must(t, err)
	t.Cleanup(func() {
		now, cancel := context.WithCancel(context.Background())
		cancel() // no caller is waiting
		_ = server.Stop(now)
	})
	return "esdb://" + server.Addr + "?tlsCAFile=" + url.QueryEscape(files.CertFile), "writ", passwordFile, administratorFile
}

func TestAllowAccountAcceptsUnfinishedCopy(t *testing.T) {
	source, user, password, administrator := strictDatabase(t, false)
	dir := filepath.Join(t.TempDir(), "lab")
	walk{t}.do("init", dir, "--eventstoredb", source, "--eventstoredb-username", user, "--eventstoredb-password-file", password)

	target, user, _, _ := strictDatabase(t, false)
	t.Setenv(config.EnvPrefix+"STORE_EVENTSTOREDB_CONNECTION", target)
	path := filepath.Join(dir, "writ.yaml")
	c, err := config.Load(path, os.Environ())
	must(t, err)
	unfinished, err := ledger.CreateTarget(t.Context(), c, "3f9c2ab41d6e4a70", slog.New(slog.DiscardHandler))
	must(t, err)
	must(t, unfinished.Close())

	wantSaid(t, mustRun(t, "store", "allow-account", "--config", path, "--administrator-password-file", administrator), user)
}

// A walk uses the program as people do.
type walk struct{ t *testing.T }

func (w walk) path(file string) string {
	whole, err := filepath.Abs(file)
	if err != nil {
		w.t.Fatal(err)
	}
	return whole
}

// do runs a command that must succeed.
func (w walk) do(args ...string) {
	w.t.Helper()
	var out bytes.Buffer
	ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Minute)
	defer cancel()
	if code := run(ctx, args, strings.NewReader(""), &out, &out); code != 0 {
		w.t.Fatalf("writ %s: exit code %d\n%s", strings.Join(args, " "), code, out.Bytes())
	}
}

// A running command ends when it is stopped, or with the test.
type running struct {
	t      *testing.T
	name   string
	cancel context.CancelFunc
	ended  chan int

	mu     sync.Mutex // guards said
	said   bytes.Buffer
	spoken chan struct{} // holds one element when there is more to read
}

func (w walk) start(args ...string) *running {
	ctx, cancel := context.WithCancel(context.Background())
	r := &running{t: w.t, name: args[0], cancel: cancel, ended: make(chan int, 1), spoken: make(chan struct{}, 1)}
	go func() { r.ended <- run(ctx, args, strings.NewReader(""), r, r) }()
	w.t.Cleanup(r.stop)
	return r
}

// Write implements io.Writer.
func (r *running) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case r.spoken <- struct{}{}:
	default:
	}
	return r.said.Write(p)
}

func (r *running) text() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.said.String()
}

// await returns the first group of an expression once it was printed.
func (r *running) await(what *regexp.Regexp) string {
	r.t.Helper()
	late := time.After(2 * time.Minute)
	for {
		if found := what.FindStringSubmatch(r.text()); found != nil {
			return found[1]
		}
		select {
		case <-r.spoken:
		case code := <-r.ended:
			r.ended <- code
			r.t.Fatalf("writ %s ended with %d:\n%s", r.name, code, r.text())
		case <-late:
			r.t.Fatalf("writ %s did not say %s:\n%s", r.name, what, r.text())
		}
	}
}

// stop interrupts the command and waits for its end.
func (r *running) stop() {
	r.cancel()
	code := <-r.ended
	r.ended <- code
	if code != 0 {
		r.t.Errorf("writ %s ended with %d:\n%s", r.name, code, r.text())
	}
}
