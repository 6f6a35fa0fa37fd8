//go:build slow || long

package packaging_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/internal/slowtest"
)

// packagesVariable names a folder with the Debian package, and with the program of the first
// release as writ-released. The tests that need it install the package on this machine, as root,
// and take it away again: .ci/run sets it.
const packagesVariable = "WRIT_TEST_PACKAGES"

const state, etc = "/var/lib/writ", "/etc/writ"

// packages returns the folder with packages, or skips the test if this machine can't install them.
func packages(t *testing.T) string {
	t.Helper()
	dir := os.Getenv(packagesVariable)
	if dir == "" {
		t.Skip("installs the package on this machine: see " + packagesVariable)
	}
	for _, path := range []string{state, etc, "/usr/bin/writ"} {
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("%s is there already: this test is for a machine without writ", path)
		}
	}
	t.Cleanup(func() {
		_ = exec.Command("dpkg", "--purge", "writ").Run()
		for _, path := range []string{state, etc} {
			if err := os.RemoveAll(path); err != nil {
				t.Error(err)
			}
		}
	})
	return dir
}

// sh runs a command of an administrator, who is there to answer no question.
func sh(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Dir = "/"
	cmd.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

func newPackage(t *testing.T, dir string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, "writ_*_amd64.deb"))
	if err != nil || len(found) != 1 {
		t.Fatalf("packages in %s: %v, %v, want one", dir, found, err)
	}
	return found[0]
}

// A running is a service under a service manager that the test plays.
type running struct {
	url    string
	cmd    *exec.Cmd
	out    *bytes.Buffer
	notify *net.UnixConn
}

// serve starts the installed service as its unit does, and waits until it answers. A service of
// today tells its manager.
func serve(t *testing.T, environ []string, tells bool) *running {
	t.Helper()
	who, err := user.Lookup("writ")
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "writ-unit") //nolint:usetesting // the service's user can't get into a test's own folder
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	r := &running{out: new(bytes.Buffer)}
	socket, address := filepath.Join(dir, "notify"), filepath.Join(dir, "address")
	if r.notify, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.notify.Close() })
	// The unit's LoadCredential: copies that the service may read.
	secrets, err := filepath.Glob(etc + "/credentials/*")
	if err != nil {
		t.Fatal(err)
	}
	for _, secret := range secrets {
		sh(t, "cp", secret, filepath.Join(dir, "credentials_"+filepath.Base(secret)))
	}
	sh(t, "chown", "-R", "writ:writ", dir)
	r.cmd = exec.Command("setpriv", "--reuid", who.Uid, "--regid", who.Gid, "--clear-groups", "--no-new-privs", "--",
		"/usr/bin/writ", "serve", "--config", etc+"/writ.yaml", "--address-file", address)
	r.cmd.Dir, r.cmd.Stderr = state, r.out
	stdout, err := r.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	r.cmd.Env = append([]string{
		"PATH=/usr/bin:/bin", "NOTIFY_SOCKET=" + socket, "WATCHDOG_USEC=600000", "CREDENTIALS_DIRECTORY=" + dir,
	}, environ...)
	if !tells { // nor does it look for credentials
		r.cmd.Env = append(r.cmd.Env, "WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE="+dir+"/credentials_proxmox-token-secret")
	}
	if err := r.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.cmd.Process.Kill() })
	// It says so as soon as it answers.
	if line, err := bufio.NewReader(stdout).ReadString('\n'); err != nil {
		t.Fatalf("the service ended: %v, %v\n%s%s", err, r.cmd.Wait(), line, r.out)
	}
	if tells {
		for _, want := range []string{"READY=1", "WATCHDOG=1"} {
			if got := r.told(t); got != want {
				t.Fatalf("the service manager was told %q, want %q\n%s", got, want, r.out)
			}
		}
	}
	text, err := os.ReadFile(address)
	if err != nil {
		t.Fatal(err)
	}
	r.url = strings.TrimSpace(string(text))
	return r
}

// cluster starts a simulated host and installs its token.
func cluster(t *testing.T) (environ []string) {
	t.Helper()
	sim, url := startHost(t)
	sim.AddUser("writ@pve", "")
	sim.Grant("/", "writ@pve", "Administrator", true)
	if _, err := sim.AddToken("writ@pve!writ", pvesim.Token{Secret: "secret"}); err != nil {
		t.Fatal(err)
	}
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	sh(t, "install", "-m", "0600", secret, etc+"/credentials/proxmox-token-secret")
	return []string{"WRIT_HOST_PROXMOX_URL=" + url, "WRIT_HOST_PROXMOX_TOKEN_ID=writ@pve!writ", "WRIT_LISTEN=127.0.0.1:0", "WRIT_INSTANCE=test"}
}

// startHost starts a simulated host. Package sitetest would link most of the program into these tests.
func startHost(t *testing.T) (sim *pvesim.Sim, url string) {
	t.Helper()
	sim, err := pvesim.New(pvesim.Options{AuthDelay: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(sim.Close)
	host, err := sim.Start(pvesim.Listen{Addr: "127.0.0.1:0", Plain: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = host.Close() })
	return sim, host.URL
}

func (r *running) told(t *testing.T) string {
	t.Helper()
	_ = r.notify.SetReadDeadline(time.Now().Add(time.Minute))
	buf := make([]byte, 256)
	n, err := r.notify.Read(buf)
	if err != nil {
		t.Fatalf("the service manager was told nothing: %v\n%s", err, r.out)
	}
	return string(buf[:n])
}

func (r *running) stop(t *testing.T) {
	t.Helper()
	if err := r.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := r.cmd.Wait(); err != nil {
		t.Fatalf("the service ended with %v\n%s", err, r.out)
	}
}

func (r *running) get(t *testing.T, path string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, r.url+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var body bytes.Buffer
	if _, err := body.ReadFrom(resp.Body); err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("GET %s: %s, %v: %s", path, resp.Status, err, body.Bytes())
	}
	return body.String()
}

func TestInstalledAndRemoved(t *testing.T) {
	dir := packages(t)
	if out := sh(t, "dpkg", "-i", newPackage(t, dir)); !strings.Contains(out, "sudo writ setup") {
		t.Errorf("the installation does not say what is next:\n%s", out)
	}
	if out := sh(t, "writ", "--version"); !regexp.MustCompile(`^writ \d+\.\d+\.\d+, commit [0-9a-f]{40} of 20\S+Z `).MatchString(out) {
		t.Errorf("writ --version: %s", out)
	}
	sh(t, "test", "-s", "/usr/share/man/man1/writ-submit.1.gz")
	sh(t, "test", "-s", "/usr/share/bash-completion/completions/writ")
	for _, part := range []string{"The Go standard library", "github.com/looplab/fsm"} {
		sh(t, "grep", "-q", "^==== "+part+".*: LICENSE$", "/usr/share/doc/writ/NOTICES.txt")
	}
	if out, err := exec.Command("writ", "serve", "--config", etc+"/writ.yaml").CombinedOutput(); err == nil ||
		!strings.Contains(string(out), "writ setup") {
		t.Errorf("serve before anything is filled in: %v\n%s", err, out)
	}
	sh(t, "writ", "init", etc, "--shared-token")
	r := serve(t, cluster(t), true)
	if got := r.get(t, "/healthz"); !strings.Contains(got, "ok") {
		t.Errorf("the service says %s", got)
	}
	r.stop(t)
	sh(t, "setpriv", "--reuid", "writ", "--regid", "writ", "--clear-groups", "--", "env", "HOME=/nonexistent", "writ", "demo", "--json")

	before := sh(t, "sh", "-c", "cd "+state+" && find ledger -type f | sort | xargs sha256sum")
	sh(t, "dpkg", "--remove", "writ")
	said := sh(t, "dpkg", "--purge", "writ")
	if !strings.Contains(said, "The ledger stays in "+state) || !strings.Contains(said, "Passwords stay in "+etc) {
		t.Errorf("a purge does not say what stays:\n%s", said)
	}
	if after := sh(t, "sh", "-c", "cd "+state+" && find ledger -type f | sort | xargs sha256sum"); after != before || before == "" {
		t.Errorf("the ledger before the package was removed:\n%s\nand after:\n%s", before, after)
	}
}

// An upgrade keeps the first release's ledger, and doesn't ask about an edited configuration.
func TestUpgraded(t *testing.T) {
	dir := packages(t)
	release, released := newPackage(t, dir), filepath.Join(dir, "writ-released")
	if _, err := os.Stat(released); err != nil {
		t.Fatal("this clone doesn't reach back to the first release: run git fetch --unshallow")
	}
	sh(t, "dpkg", "-i", older(t, release, released))

	left := t.TempDir()
	sh(t, "tar", "-C", left, "-xzf", filepath.Join(repository(t), "cmd/writ/e2e/commands/testdata/released/1/shared.tar.gz"))
	left = filepath.Join(left, "shared")
	for _, name := range []string{"ledger", "ledger-highwater"} {
		sh(t, "cp", "-r", filepath.Join(left, name), state)
	}
	sh(t, "chown", "-R", "writ:writ", state)
	config, err := os.ReadFile(filepath.Join(left, "writ.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	const path = "path: ledger"
	if !bytes.Contains(config, []byte(path)) {
		t.Fatalf("the released configuration has no %q", path)
	}
	mine := bytes.Replace(config, []byte(path), []byte("path: "+state+"/ledger"), 1)
	mine = bytes.Replace(mine, []byte("token_secret_file: "), []byte("token_secret_file: credentials/"), 1)
	for name, text := range map[string][]byte{"writ.yaml": mine, "policy.yaml": nil} {
		if text == nil {
			if text, err = os.ReadFile(filepath.Join(left, name)); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.WriteFile(filepath.Join(etc, name), text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	environ := cluster(t)
	const ops = "/v1/ops?limit=200"
	old := serve(t, environ, false)
	was := nonces(old.get(t, ops))
	old.stop(t)

	const enabled = "/etc/systemd/system/multi-user.target.wants/writ.service"
	sh(t, "mkdir", "-p", filepath.Dir(enabled))
	sh(t, "ln", "-sf", "/lib/systemd/system/writ.service", enabled)
	t.Cleanup(func() { _ = os.Remove(enabled) })

	sh(t, "dpkg", "-i", release)
	sh(t, "systemctl", "--root=/", "is-enabled", "writ.service")
	if unit, _ := os.Readlink(enabled); unit != "/usr/lib/systemd/system/writ.service" {
		t.Errorf("after the upgrade, the enabled unit is %q", unit)
	}
	if files := sh(t, "dpkg", "-L", "writ"); strings.Contains(files, "\n/lib/") {
		t.Errorf("Debian 13 forbids files under /lib:\n%s", files)
	}
	if text, err := os.ReadFile(etc + "/writ.yaml"); err != nil || !bytes.Equal(text, mine) {
		t.Errorf("the upgrade has changed the configuration: %v\n%s", err, text)
	}
	next := serve(t, environ, true)
	if is := nonces(next.get(t, ops)); is != was || was == "" {
		t.Errorf("ops before the upgrade: %s\nand after: %s", was, is)
	}
	next.stop(t)
}

// older returns today's package with the first release's program, and with the units where that release had them.
func older(t *testing.T, release, program string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "older")
	sh(t, "dpkg-deb", "-R", release, dir)
	sh(t, "install", "-m", "0755", program, dir+"/usr/bin/writ")
	sh(t, "sed", "-i", "s/^Version: .*/Version: 0.0.1-1/", dir+"/DEBIAN/control")
	sh(t, "mkdir", dir+"/lib")
	sh(t, "mv", dir+"/usr/lib/systemd", dir+"/lib")
	sh(t, "rm", "-f", dir+"/DEBIAN/md5sums")
	sh(t, "dpkg-deb", "-Znone", "-b", dir, dir+".deb")
	return dir + ".deb"
}

var nonceForm = regexp.MustCompile(`"nonce":"([0-9a-f]+)"`)

func nonces(list string) string {
	var all []string
	for _, m := range nonceForm.FindAllStringSubmatch(list, -1) {
		all = append(all, m[1])
	}
	return strings.Join(slices.Compact(all), " ") // a row's status repeats its nonce
}

func repository(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// The unit keeps the service in a narrow space: 0 is none at all, 10 all of the machine.
func TestTheUnitIsHardened(t *testing.T) {
	slowtest.Program(t, "systemd-analyze")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, "systemd-analyze", "security", "--offline=true", "--threshold=20", "writ.service").CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("Overall exposure level")) {
		t.Errorf("%v\n%s", err, out)
	}
}
