//go:build slow || long

package commands

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/pflag"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
)

// setupFolder makes a folder with alice's key. at returns the path of a file there.
func setupFolder(t *testing.T) (at func(name string) string) {
	t.Helper()
	dir := t.TempDir()
	at = func(name string) string { return filepath.Join(dir, name) }
	mustRun(t, "keygen", "--out", at("key"), "--person", "alice", "--no-passphrase")
	return at
}

// setupArgs returns a setup command that asks nothing.
func setupArgs(at func(name string) string, ready simcluster.Ready, more ...string) []string {
	return append([]string{
		"setup", "--config", at("site/writ.yaml"), "--url", ready.URL, "--fingerprint",
		ready.Fingerprints["pve1"], "--key", at("key.pub"), "--person", "alice",
		"--admin-password-file", ready.RootFile, "--yes",
	}, more...)
}

// initFor runs writ init, and names the host in the configuration.
func initFor(t *testing.T, at func(name string) string, url string, flags ...string) {
	t.Helper()
	mustRun(t, append([]string{"init", at("site")}, flags...)...)
	text := read(t, at("site/writ.yaml"))
	mine := strings.Replace(text, "url: https://127.0.0.1:8006", "url: "+url, 1)
	if mine == text {
		t.Fatal("the configuration names no host")
	}
	must(t, os.WriteFile(at("site/writ.yaml"), []byte(mine), 0o600))
}

func TestSetupLeadsToFirstOrder(t *testing.T) {
	ready, interrupt := startPvesim(t, "--guests", "1")
	defer interrupt()
	at := setupFolder(t)
	do := func(want int, args ...string) string {
		t.Helper()
		var out, errs bytes.Buffer
		if code := run(t.Context(), args, strings.NewReader(""), &out, &errs); code != want {
			t.Fatalf("writ %s: exit code %d, want %d\n%s%s", strings.Join(args, " "), code, want, out.String(), errs.String())
		}
		return out.String() + errs.String()
	}
	setup := []string{
		"setup", "--config", at("site/writ.yaml"), "--url", ready.URL, "--key", at("key.pub"), "--person", "alice",
		"--admin-password-file", ready.RootFile, "--yes",
	}
	fingerprint := ready.Fingerprints["pve1"]

	// Nothing is sent to an unconfirmed host.
	if said := do(2, setup...); !strings.Contains(said, fingerprint) {
		t.Errorf("without a fingerprint: %s", said)
	}
	do(1, append(setup, "--fingerprint", strings.Repeat("AA:", 31)+"AA")...)
	if _, err := os.Stat(at("site")); err == nil {
		t.Error("something was written for a host that was not recognised")
	}

	said := do(0, append(setup, "--fingerprint", fingerprint, "--json")...)
	var made struct {
		Guest int
		Next  []string
	}
	for line := range strings.Lines(said) {
		if strings.HasPrefix(line, `{"config"`) {
			must(t, json.Unmarshal([]byte(line), &made))
		}
	}
	if made.Guest == 0 || len(made.Next) != 3 {
		t.Fatalf("setup gave %+v\n%s", made, said)
	}
	password, err := os.ReadFile(ready.RootFile)
	must(t, err)
	err = filepath.WalkDir(at(""), func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		if bytes.Contains(text, bytes.TrimSpace(password)) {
			t.Errorf("%s holds the administrator's password", path)
		}
		return err
	})
	must(t, err)

	// A second time nothing is left to do, and it ends as well.
	if again := do(0, setup...); !strings.Contains(again, "has all users, roles and rights") {
		t.Errorf("a second time: %s", again)
	}
	// A lost secret is replaced after confirmation.
	secret, away := at("site/proxmox-token-secret"), at("secret")
	must(t, os.Rename(secret, away))
	if said := do(2, setup[:len(setup)-1]...); !strings.Contains(said, "pveum user token remove writ@pve look-") {
		t.Errorf("what would be taken away is not said:\n%s", said)
	}
	must(t, os.Rename(away, secret))
	do(0, "doctor", "--config", at("site/writ.yaml"))
	must(t, os.Remove(secret))
	if again := do(0, setup...); !strings.Contains(again, fmt.Sprintf("--qemu %d ", made.Guest)) {
		t.Errorf("another guest was made for the first order, besides %d:\n%s", made.Guest, again)
	}

	t.Setenv("WRIT_LISTEN", "127.0.0.1:0")
	c, err := config.Load(at("site/writ.yaml"), os.Environ())
	must(t, err)
	s, err := start(t, c, nil)
	must(t, err)
	request := do(0, "request", "--qemu", strconv.Itoa(made.Guest), "--reason", "my first request", "--url", s.URL, "--json")
	nonce := regexp.MustCompile(`[0-9a-f]{32,}`).FindString(request)
	do(0, "approve", nonce, "--key", at("key"), "--yes", "--url", s.URL)
	for {
		if said := do(0, "ops", "show", nonce, "--url", s.URL); strings.Contains(said, "succeeded") {
			break
		}
	}
	stop(t, s)

	undo := append(setup, "--undo")
	if said := do(0, undo...); !strings.Contains(said, "pveum user token remove writ@pve look-") {
		t.Errorf("undo: %s", said)
	}
	if said := do(0, undo...); !strings.Contains(said, "The host has nothing") {
		t.Errorf("undo again: %s", said)
	}
	do(0, append(setup, "--no-guest")...)
}

// rootOf signs in at a simulated cluster.
func rootOf(t *testing.T, ready simcluster.Ready) *access.Administrator {
	t.Helper()
	conf, err := api.TLSConfig(nil, []string{ready.Fingerprints["pve1"]})
	must(t, err)
	root, err := access.AdministratorWithPassword(t.Context(), ready.URL, conf,
		"root@pam", api.Secret(strings.TrimSpace(read(t, ready.RootFile))))
	must(t, err)
	return root
}

// After a default setup writ sees all backups of a guest, or that there are none. The rights of an older installation lack
// that, and doctor names what is missing.
func TestBackupsAreKnownAfterSetup(t *testing.T) {
	t.Parallel()
	ready, interrupt := startPvesim(t, "--guests", "1")
	defer interrupt()
	at := setupFolder(t)
	mustRun(t, setupArgs(at, ready, "--no-guest")...)
	plan := func() string {
		t.Helper()
		return mustRun(t, "plan", "--config", at("site/writ.yaml"), "--qemu", "100", "--json")
	}
	const gap = "backups of guest 100 on storage"
	if said := plan(); strings.Contains(said, gap) {
		t.Errorf("after setup the plan does not know the backups: %s", said)
	}
	root := rootOf(t, ready)
	var roles []struct {
		ID    string `json:"roleid"`
		Privs string `json:"privs"`
	}
	must(t, root.Do(t.Context(), http.MethodGet, "/access/roles", nil, &roles))
	for _, r := range roles {
		if !strings.HasPrefix(r.ID, "Writ-") {
			continue
		}
		older := slices.DeleteFunc(strings.Split(r.Privs, ","), func(p string) bool { return p == "VM.Backup" })
		must(t, root.Do(t.Context(), http.MethodPut, "/access/roles/"+r.ID, url.Values{"privs": {strings.Join(older, ",")}}, nil))
	}
	if said, _ := runs(t, "doctor", "--config", at("site/writ.yaml")); !strings.Contains(said, "VM.Backup") {
		t.Errorf("doctor does not name the missing right:\n%s", said)
	}
}

// It is removed only as long as it is what setup made.
func TestUndoRemovesTrialGuest(t *testing.T) {
	t.Parallel()
	ready, interrupt := startPvesim(t, "--guests", "1")
	defer interrupt()
	at := setupFolder(t)
	setup := setupArgs(at, ready)
	root := rootOf(t, ready)
	made := regexp.MustCompile(`Made the virtual machine (\d+)`)
	for _, changed := range []bool{false, true} {
		said := mustRun(t, setup...)
		found := made.FindStringSubmatch(said)
		if found == nil {
			t.Fatalf("no guest was made:\n%s", said)
		}
		guest := "/nodes/pve1/qemu/" + found[1]
		if changed {
			must(t, root.Do(t.Context(), http.MethodPut, guest+"/config", url.Values{"scsi0": {"local-lvm:1"}}, nil))
		}
		said = mustRun(t, append(setup, "--undo")...)
		if err := root.Do(t.Context(), http.MethodGet, guest+"/config", nil, nil); (err == nil) != changed {
			t.Errorf("with a disk of its own: %t; read after undo: %v\n%s", changed, err, said)
		}
	}
}

// If the configuration names the wrong cluster, the secrets still work on the right one.
func TestUndoAsksBeforeRemovingSecretsThatHostDoesNotKnow(t *testing.T) {
	t.Parallel()
	s, _ := newSetUpSite(t)
	undo := append(slices.Clone(s.Setup.Args), "--undo")
	s.Load(s.Path("site/writ.yaml"))
	secret := s.Conf.Host.Proxmox.TokenSecretFile
	mustRun(t, undo...)
	must(t, os.WriteFile(secret, []byte("secret\n"), 0o600))

	unconfirmed := slices.DeleteFunc(slices.Clone(undo), func(arg string) bool { return arg == "--yes" })
	said, _ := runs(t, unconfirmed...)
	if files.Missing(secret) || !strings.Contains(said, secret) || !strings.Contains(said, "host.proxmox.url") {
		t.Errorf("want %s named and kept, and the fix for a wrong cluster:\n%s", secret, said)
	}

	if said := mustRun(t, undo...); !files.Missing(secret) {
		t.Errorf("want %s removed:\n%s", secret, said)
	}
}

func TestSetupErrorsNameFlags(t *testing.T) {
	ready, interrupt := startPvesim(t, "--guests", "1")
	defer interrupt()
	at := setupFolder(t)
	must(t, os.WriteFile(at("wrong"), []byte("wrong\n"), 0o600))
	right := map[string]string{
		"config": at("site/writ.yaml"), "url": ready.URL,
		"fingerprint": ready.Fingerprints["pve1"], "person": "alice", "key": at("key.pub"),
		"admin": "root@pam", "admin-password-file": ready.RootFile, "vmids": "100-199",
	}
	wrong := map[string][]string{
		"config": {at("site/other.yaml")}, "url": {
			"", "my server", "ftp://127.0.0.1", ready.URL + "/x", "http://192.0.2.1:8006",
		}, "fingerprint": {"AA:BB"}, "within": {"100", "qemu/999"},
		"person": {"Alice Smith"}, "key": {"", at("none.pub"), at("key"), "ssh-rsa AAAA alice"}, "vmids": {"all", "1-9"},
		"admin": {"root"}, "admin-password-file": {at("none"), at("wrong")},
		"admin-token": {"root"}, "admin-token-secret-file": {at("none")},
		"events": {"perhaps"}, "seals": {"pigeon"},
		"empty-bin": {"perhaps"}, "recycle-bin": {"1 month"}, "approve-stop": {"perhaps"}, "complete-policy": {"perhaps"},
		"wipe-rights": {"perhaps"}, "certificate": {at("none"), "http://writ.example.org"}, "notices": {"pigeon"},
		"load-draft": {"perhaps"}, "request-again": {"perhaps"},
	}
	for _, alone := range []string{
		"certificate-key", "name", "gateway-url", "notices-secret-file", "mail-server", "mail-user", "mail-from",
	} {
		wrong[alone] = []string{"x"}
	}
	setup, _, err := newRootCmd(&console.Console{}).Find([]string{"setup"})
	must(t, err)
	setup.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "string" && wrong[f.Name] == nil && f.Name != "start" {
			t.Errorf("--%s is not tried", f.Name)
		}
	})
	for flag, values := range wrong {
		for _, value := range values {
			given := maps.Clone(right)
			given[flag] = value
			if strings.HasPrefix(flag, "admin-token") {
				delete(given, "admin-password-file")
				given["admin-token"], given["admin-token-secret-file"] = "root@pam!setup", at("wrong")
				given[flag] = value
			}
			args := []string{"setup", "--yes", "--no-guest"}
			for name, v := range given {
				if v != "" {
					args = append(args, "--"+name, v)
				}
			}
			t.Setenv("HOME", at("")) // where no key is
			var out, errs bytes.Buffer
			code := run(t.Context(), args, strings.NewReader(""), &out, &errs)
			if code == 0 || !strings.Contains(errs.String(), "--"+flag) {
				t.Errorf("--%s %q: exit code %d, and the flag is not named:\n%s", flag, value, code, errs.String())
			}
			if _, err := os.Stat(at("site")); err == nil {
				t.Errorf("--%s %q: files were written", flag, value)
			}
			must(t, os.RemoveAll(at("site")))
		}
	}
}

func TestSetupAfterInit(t *testing.T) {
	t.Parallel()
	ready, interrupt := startPvesim(t, "--guests", "1")
	defer interrupt()
	at := setupFolder(t)
	initFor(t, at, ready.URL)
	mustRun(t, "setup", "--config", at("site/writ.yaml"), "--fingerprint", ready.Fingerprints["pve1"], "--key",
		at("key.pub"), "--person", "alice", "--admin-password-file", ready.RootFile, "--yes", "--no-guest")
}

// Another server could collect the administrator's password.
func TestSetupSendsNothingToUnconfirmedHost(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	other := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	defer other.Close()
	at := setupFolder(t)
	fingerprint := strings.Repeat("AA:", 31) + "AA"
	setup := []string{
		"setup", "--url", other.URL, "--key", at("key.pub"), "--person", "alice",
		"--admin-password-file", writtest.File(t, "password", "secret\n"), "--yes",
	}
	for how, more := range map[string][]string{
		"no fingerprint":      {"--config", at("new/writ.yaml")},
		"another fingerprint": {"--config", at("new/writ.yaml"), "--fingerprint", fingerprint},
		"one on file":         {"--config", at("site/writ.yaml")},
	} {
		if how == "one on file" {
			initFor(t, at, other.URL+"\n    fingerprints: ["+fingerprint+"]")
		}
		if said, code := runs(t, append(setup, more...)...); code == 0 || !strings.Contains(said, "certificate") || requests.Load() != 0 {
			t.Errorf("%s: exit code %d, and %d requests were sent:\n%s", how, code, requests.Load(), said)
		}
	}
}

// Without a terminal, administrators with a second factor need a token.
func TestSetupWithToken(t *testing.T) {
	t.Parallel()
	ready, interrupt := startPvesim(t, "--guests", "1")
	defer interrupt()
	root := rootOf(t, ready)
	var made struct {
		Value string `json:"value"`
	}
	must(t, root.Do(t.Context(), http.MethodPost, api.TokensPath("root@pam")+"/setup", url.Values{"privsep": {"0"}}, &made))
	at := setupFolder(t)
	said := mustRun(t, "setup", "--config", at("site/writ.yaml"), "--url", ready.URL,
		"--fingerprint", ready.Fingerprints["pve1"], "--key", at("key.pub"),
		"--person", "alice", "--admin-token", "root@pam!setup", "--admin-token-secret-file",
		writtest.File(t, "secret", made.Value+"\n"), "--yes")
	if !strings.Contains(said, "All is set up.") {
		t.Error(said)
	}
	err := filepath.WalkDir(at(""), func(path string, d os.DirEntry, err error) error {
		if err == nil && !d.IsDir() && strings.Contains(read(t, path), made.Value) {
			t.Errorf("%s holds the administrator's token", path)
		}
		return err
	})
	must(t, err)
}

// The configuration also works after the cluster has restarted, without variables or edits.
func TestInitWithSimulatedCluster(t *testing.T) {
	t.Parallel()
	at := setupFolder(t)
	do := func(want int, args ...string) string {
		t.Helper()
		var out bytes.Buffer
		if code := run(t.Context(), args, strings.NewReader(""), &out, &out); code != want {
			t.Fatalf("writ %s: exit code %d, want %d\n%s", strings.Join(args, " "), code, want, out.String())
		}
		return out.String()
	}
	cluster := []string{"--dir", at("a cluster"), "--nodes", "pve1,pve2"}
	first, interrupt := startPvesim(t, cluster...)
	said := do(0, "init", at("lab"), "--pvesim", at("a cluster"), "--person", "alice", "--key", at("key.pub"))
	if !strings.Contains(said, "alice needs no second person") {
		t.Errorf("got\n%s\nwant it to say what alice may do", said)
	}
	if said := do(0, "policy", "check", at("lab/policy.yaml")); !strings.Contains(said, "no errors") {
		t.Errorf("the policy: %s", said)
	}
	if said := do(0, "doctor", "--config", at("lab/"+config.FileName)); !strings.Contains(said, "0 failures") {
		t.Errorf("doctor:\n%s", said)
	}
	if code := interrupt(); code != 0 {
		t.Fatalf("pvesim: exit code %d", code)
	}
	again, interrupt := startPvesim(t, cluster...)
	defer interrupt()
	if again.URL != first.URL {
		t.Errorf("started again, the cluster is at %s, and was at %s", again.URL, first.URL)
	}
	do(0, "plan", "--config", at("lab/"+config.FileName), "--qemu", "100")

	// While it runs, its files stay as they are.
	was, err := os.ReadFile(again.SecretFile)
	must(t, err)
	if said := do(console.ExitFailed, append([]string{"pvesim"}, cluster...)...); !strings.Contains(said, "--listen 127.0.0.1:0") {
		t.Errorf("a second cluster in the folder: %s", said)
	}
	if is, err := os.ReadFile(again.SecretFile); err != nil || !bytes.Equal(is, was) {
		t.Errorf("the secret of the cluster that runs was replaced (%v)", err)
	}
}

// Nothing is written.
func TestInitRejectsInvalidPerson(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	bad := filepath.Join(dir, "bad.pub")
	must(t, os.WriteFile(bad, []byte("ssh-ed25519 nonsense\n"), 0o600))
	interrupted, interrupt := context.WithCancel(t.Context())
	interrupt()
	for name, c := range map[string]struct {
		ctx  context.Context
		args []string
		says string
	}{
		"a key that is none":           {t.Context(), []string{"--person", "alice", "--key", bad}, "--key: "},
		"a person without a key":       {t.Context(), []string{"--person", "alice"}, "--key FILE.pub"},
		"an empty variable":            {t.Context(), []string{"--key", ""}, "--key is given and empty"},
		"interrupted, with no cluster": {interrupted, []string{"--pvesim", dir}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			lab := filepath.Join(t.TempDir(), "lab")
			var out bytes.Buffer
			code := run(c.ctx, append([]string{"init", lab}, c.args...), nil, &out, &out)
			if code == 0 || !strings.Contains(out.String(), c.says) {
				t.Errorf("exit code %d: %s, want it to say %q", code, out.String(), c.says)
			}
			if _, err := os.Stat(lab); err == nil {
				t.Error("something was written")
			}
		})
	}
}
