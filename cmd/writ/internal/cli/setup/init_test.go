//go:build slow || long

package setup

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// Also with every optional key.
func TestInitConfigurationIsValid(t *testing.T) {
	for name, db := range map[string]config.EventStoreDB{
		"in a folder": {}, "in a database": {Connection: "esdb://n:2113", Username: "writ", PasswordFile: "pw"},
	} {
		t.Run(name, func(t *testing.T) { exampleIsTrue(t, db) })
	}
}

func exampleIsTrue(t *testing.T, db config.EventStoreDB) {
	t.Helper()
	fill := initFlags{agent: "lab", db: db}.fill("0123456789abcdef")
	plain := fill.Replace(initConfig)
	if c, err := config.Load(writtest.File(t, "writ.yaml", plain), nil); err != nil ||
		c.Host.Proxmox.User != "writ-01234567@pve" || c.Host.Proxmox.PasswordFile == "" {
		t.Errorf("as written: %v, %+v, want a service user", err, c)
	}
	shared := initFlags{agent: "lab", db: db, sharedToken: true}.fill("0123456789abcdef").Replace(initConfig)
	if c, err := config.Load(writtest.File(t, "writ.yaml", shared), nil); err != nil || c.Host.Proxmox.User != "" {
		t.Errorf("as written with one shared token: %v, %+v, want no service user", err, c)
	}
	var all []string
	for line := range strings.Lines(plain) {
		// A commented line is an example if it looks like YAML under this file's keys.
		text := strings.TrimLeft(line, " ")
		if example, ok := strings.CutPrefix(text, "# "); ok && looksLikeKey(example) && !strings.Contains(example, "fingerprints") {
			indent := line[:len(line)-len(text)]
			line = indent + example
		}
		all = append(all, line)
	}
	var c config.Config
	if _, err := files.ParseYAML("example", []byte(strings.Join(all, "")), &c); err != nil {
		t.Errorf("with every example: %v\n%s", err, strings.Join(all, ""))
	}
	if c.Store.Remote() != (db.Connection != "") || len(c.Tokens) != 1 || c.Limits.Queue != 1024 || c.Log.Format != "text" ||
		c.Host.Proxmox.Nodes["pve1"] == "" || time.Duration(c.Host.Proxmox.Timeouts.Launch) != 2*time.Minute {
		t.Errorf("with every example: %+v, want the examples in it", c)
	}
	policy := writtest.File(t, "policy.yaml", fill.Replace(initPolicy))
	p, err := config.ReadPolicy(policy)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.Compile(1); err != nil {
		t.Errorf("the example policy: %v", err)
	}
}

// looksLikeKey tells a line of YAML from a sentence.
func looksLikeKey(s string) bool {
	trimmed := strings.TrimPrefix(strings.TrimSpace(s), "- ")
	key, _, ok := strings.Cut(trimmed, ":")
	return ok && key != "" && strings.Trim(key, "abcdefghijklmnopqrstuvwxyz_0123456789") == "" && !strings.Contains(trimmed, "//www")
}

// It replaces a package's unchanged files, but no others.
func TestInitFillsPackagedFiles(t *testing.T) {
	etc, state := filepath.Join(t.TempDir(), "etc"), filepath.Join(t.TempDir(), "state")
	write := func(text string) {
		t.Helper()
		if err := os.MkdirAll(etc, 0o755); err != nil {
			t.Fatal(err)
		}
		for name, content := range map[string]string{"writ.yaml": text, "policy.yaml": config.ShippedPolicy} {
			if err := os.WriteFile(filepath.Join(etc, name), []byte(content), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	initialize := func() (int, string) {
		return writtest.Run(t, withNeighbours, "init", etc, "--state", state)
	}

	write(config.Shipped + "agent: mine\n")
	if code, out := initialize(); code == 0 {
		t.Fatalf("an edited file was overwritten:\n%s", out)
	}
	write(config.Shipped + "# a note of mine\n")
	if _, err := config.Load(filepath.Join(etc, "writ.yaml"), nil); err == nil ||
		!strings.Contains(err.Error(), "move it away, then run writ setup") {
		t.Errorf("serving with comments alone: %v", err)
	}
	write(config.Shipped)
	if _, err := config.Load(filepath.Join(etc, "writ.yaml"), nil); err == nil || !strings.Contains(err.Error(), "writ setup") {
		t.Errorf("serving with the file as it came: %v, want one that names what is missing", err)
	}
	if code, out := initialize(); code != 0 {
		t.Fatalf("exit code %d:\n%s", code, out)
	}
	c, err := config.Load(filepath.Join(etc, "writ.yaml"), nil)
	if err != nil {
		t.Fatal(err)
	}
	if want := filepath.Join(state, "ledger"); c.Store.Embedded.Path != want {
		t.Errorf("the ledger is in %s, want %s", c.Store.Embedded.Path, want)
	}
	if want := filepath.Join(etc, "credentials", "proxmox-password"); c.Host.Proxmox.PasswordFile != want {
		t.Errorf("the password is read from %s, want %s", c.Host.Proxmox.PasswordFile, want)
	}
	// The service, which is another user than root, has to read it.
	if info, err := os.Stat(filepath.Join(etc, "writ.yaml")); err != nil || info.Mode().Perm() != 0o644 {
		t.Errorf("the configuration's mode: %v, %v, want 0644 as before", info.Mode(), err)
	}
	if code, out := initialize(); code == 0 {
		t.Errorf("a second time:\n%s", out)
	}
}

func TestInitWritesNothingAfterAFailedCheck(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // ends the wait for the simulated cluster
	a := &app{Console: &console.Console{Out: io.Discard, Err: io.Discard}}
	missing := filepath.Join(t.TempDir(), "missing")

	for want, f := range map[string]initFlags{
		"--agent: ":                 {agent: "no name"},
		"--key: ":                   {agent: "lab", person: "alice", key: missing},
		"--person: whose key?":      {agent: "lab", person: "alice"},
		"--recycle-bin: ":           {agent: "lab", recycleBin: "soon"},
		"--recycle-bin needs --key": {agent: "lab", recycleBin: "14d"},
		"interrupted while waiting": {agent: "lab", pvesim: missing},
	} {
		dir := filepath.Join(t.TempDir(), "lab")
		if _, err := a.initialize(ctx, dir, f); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if !files.Missing(dir) {
			t.Errorf("%q: the folder was created", want)
		}
	}
}

func TestInitNamesTheFolderThatItCannotCreate(t *testing.T) {
	for _, name := range []string{"state", credentialsFolder} {
		blocker := writtest.File(t, name, "")
		dir := filepath.Dir(blocker)

		code, out := writtest.Run(t, Commands, "init", dir, "--state", filepath.Join(dir, "state"))
		if code == 0 || !strings.Contains(out, "make "+blocker) {
			t.Errorf("a file in place of %s: exit code %d:\n%s", name, code, out)
		}
	}
}

func TestInitReusesALedgerOnlyForSetup(t *testing.T) {
	a := &app{Console: &console.Console{Out: io.Discard, Err: io.Discard}}
	f := initFlags{agent: "lab", state: t.TempDir()}
	first, err := a.initialize(t.Context(), t.TempDir(), f)
	must(t, err)

	if _, err := a.initialize(t.Context(), t.TempDir(), f); err == nil || !strings.Contains(err.Error(), "exists") {
		t.Errorf("init with an existing ledger: %v", err)
	}

	f.keepsLedger = true
	again, err := a.initialize(t.Context(), t.TempDir(), f)
	if err != nil || again.Audience != first.Audience || !again.ledgerWasThere {
		t.Errorf("got %+v, %v, want the audience %s", again, err, first.Audience)
	}

	f.state = filepath.Dir(writtest.File(t, config.LedgerFolder, "not a ledger"))
	dir := t.TempDir()
	if _, err := a.initialize(t.Context(), dir, f); err == nil || !files.Missing(filepath.Join(dir, policyName)) {
		t.Errorf("with an unreadable ledger: got %v, want an error and no policy", err)
	}
}
