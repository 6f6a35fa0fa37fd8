//go:build slow || long

package commands

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

// A question at a terminal begins like this. Each time it is asked it gets the next answer.
type question struct {
	begins  string
	answers []string
}

const interrupt = "\x03" // Ctrl-C

// atTerminal runs writ for a person at a terminal of 80 columns, until it ends, and takes the
// answers away that were given.
func atTerminal(t *testing.T, dir string, questions []question, args ...string) (screen string, code int) {
	t.Helper()
	cmd := writCommand(t, args...)
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir, "TERM=xterm", "PATH=/usr/bin:/bin"}
	return runAtTerminal(t, cmd, questions)
}

// runAtTerminal runs a command whose standard error may go to a file.
func runAtTerminal(t *testing.T, cmd *exec.Cmd, questions []question) (screen string, code int) {
	t.Helper()
	person, program := newTerminal(t)
	late := time.AfterFunc(2*time.Minute, func() { _ = cmd.Process.Kill() })
	defer late.Stop()
	if cmd.Stdin, cmd.Stdout = program, program; cmd.Stderr == nil {
		cmd.Stderr = program
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	must(t, cmd.Start())
	_ = program.Close()
	buf, answered := make([]byte, 4096), 0
	for {
		n, err := person.Read(buf)
		if err != nil { // it has ended, and the terminal with it
			break
		}
		screen += string(buf[:n])
		line := screen[max(answered, strings.LastIndexByte(screen, '\n')+1):]
		for i, q := range questions {
			if !strings.HasPrefix(line, q.begins) || !strings.HasSuffix(line, " ") {
				continue
			}
			if len(q.answers) == 0 {
				_ = cmd.Process.Kill()
				t.Errorf("asked once more: %s", line)
				break
			}
			answer := q.answers[0]
			questions[i].answers = q.answers[1:]
			if answer != interrupt {
				answer += "\n"
			}
			answered = len(screen)
			if _, err := person.WriteString(answer); err != nil {
				t.Fatal(err)
			}
			break
		}
	}
	_ = cmd.Wait()
	return strings.ReplaceAll(screen, "\r\n", "\n"), cmd.ProcessState.ExitCode()
}

func newTerminal(t *testing.T) (person, program *os.File) {
	t.Helper()
	person, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	t.Cleanup(func() { _ = person.Close() })
	fd := int(person.Fd())
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		err = unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 80})
	}
	if err == nil {
		program, err = os.OpenFile("/dev/pts/"+strconv.Itoa(number), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	// The kernel sends the signal of Ctrl-C first, and then drops what is on its way to the screen:
	// also a quick program's last words.
	var modes *unix.Termios
	if err == nil {
		modes, err = unix.IoctlGetTermios(int(program.Fd()), unix.TCGETS)
	}
	if err == nil {
		modes.Lflag |= unix.NOFLSH
		err = unix.IoctlSetTermios(int(program.Fd()), unix.TCSETS, modes)
	}
	must(t, err)
	return person, program
}

// Questions first get an invalid answer, then Ctrl-C, and the right answer when setup runs again.
func TestSetupInteractive(t *testing.T) {
	t.Parallel()
	host, end := startPvesim(t, "--guests", "1")
	defer end()
	dir := t.TempDir()
	if screen, code := atTerminal(t, dir, nil, "keygen", "--out", "my key", "--person", "alice", "--no-passphrase"); code != 0 {
		t.Fatal(screen)
	}
	public, err := os.ReadFile(filepath.Join(dir, "my key.pub"))
	must(t, err)
	root, err := os.ReadFile(host.RootFile)
	must(t, err)
	password, address := string(bytes.TrimSpace(root)), strings.TrimPrefix(host.URL, "https://")
	questions := []question{
		{
			"Address of one node", []string{
				"my server", "ftp://" + address, interrupt, " " + address + "/ ", host.URL, host.URL + "/api2/json",
			},
		},
		{"Is it the same?", []string{interrupt, "y", "y"}},
		{"Password of root@pam", []string{"wrong", interrupt, "", password, password, password, password, password, password}},
		{"Your name", []string{"Alice Smith", interrupt, "alice", "alice", "alice", "alice", "alice"}},
		{"Certificate", []string{"http://writ.example.org", "~/nowhere.pem", interrupt, "none", "none", "none", "none"}},
		{"Destroy removed guests", []string{"perhaps", interrupt, "no", "no", "no", "no"}},
		{"Your public SSH key", []string{"~/nowhere.pub", "'my key'", interrupt, "~/my key.pub", string(bytes.TrimSpace(public))}},
		{"Go on?", []string{interrupt, "9", "d", "2", "4", "6", "yes"}},
		{"How long do removed guests", []string{"a while", "1 week"}},
		{"Does stopping", []string{"perhaps", "yes"}},
		{"Notices", []string{"pigeon", ""}},
	}

	var screens string
	for runs := 1; ; runs++ {
		screen, code := atTerminal(t, dir, questions, "setup", "--config", "site/writ.yaml")
		screens += screen
		if strings.Contains(screen, password) {
			t.Fatalf("the password is shown:\n%s", screen)
		}
		if code == 0 {
			break
		}
		if !strings.Contains(screen, "Interrupted. ") || runs == 12 || t.Failed() {
			t.Fatalf("run %d: exit code %d\n%s", runs, code, screens)
		}
	}
	for _, q := range questions {
		if len(q.answers) > 0 {
			t.Errorf("%s: not asked for %q\n%s", q.begins, q.answers, screens)
		}
	}
	if !strings.Contains(read(t, filepath.Join(dir, "site/policy.yaml")), "undo: 7d") || !strings.Contains(screens, "All is set up.") {
		t.Error(screens)
	}
	for _, want := range []string{"pveum user add", "+     allow:", "Recycle bin   7 days", "Stop, reboot  need approval"} {
		if !strings.Contains(screens, want) {
			t.Errorf("want %q in\n%s", want, screens)
		}
	}
}

// It adds all nodes that answer with their own certificate, also to an existing configuration. The
// guest for the first order is on the node that was named.
func TestSetupConfiguresEveryNode(t *testing.T) {
	t.Parallel()
	ready, interrupt := startPvesim(t, "--guests", "0", "--nodes", "pve1,pve2,pve3", "--listen", "127.0.0.1:0,127.0.0.2")
	defer interrupt()
	for name, after := range map[string]bool{"from nothing": false, "after init": true} {
		t.Run(name, func(t *testing.T) {
			at := setupFolder(t)
			if after {
				initFor(t, at, ready.URLs["pve2"])
			}
			said := mustRun(t, "setup", "--config", at("site/writ.yaml"), "--url",
				ready.URLs["pve2"], "--fingerprint", ready.Fingerprints["pve2"],
				"--key", at("key.pub"), "--person", "alice", "--admin-password-file", ready.RootFile, "--yes")
			if !strings.Contains(said, "Node pve3 could not be reached") ||
				!strings.Contains(said, "Put the addresses of pve1, pve2 into") {
				t.Errorf("got %s, want each node named", said)
			}
			c, err := config.Load(at("site/writ.yaml"), nil)
			must(t, err)
			p := c.Host.Proxmox
			if len(p.Nodes) != 2 || p.Nodes["pve1"] != ready.URLs["pve1"] || p.Nodes["pve2"] != ready.URLs["pve2"] || !p.FollowsRenewals() {
				t.Errorf("got nodes %v and the trust file %q, want pve1 and pve2 with a trust file", p.Nodes, p.TrustFile)
			}
		})
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(read(t, ready.CAFile)))
	client := &http.Client{
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}, DisableKeepAlives: true},
	}
	resp, err := client.Get(ready.URL + "/sim/guests") //nolint:noctx // the server ends with the test
	must(t, err)
	defer resp.Body.Close()
	if guests, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(guests), `"node":"pve2"`) {
		t.Errorf("got %s, %v, want the guest on pve2", guests, err)
	}
}

// withoutRootsPowers returns a command that runs this program as a user to whom file permissions
// apply.
func withoutRootsPowers(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	must(t, err)
	program := filepath.Join(t.TempDir(), "writ") // under this name the test program is writ
	must(t, os.Symlink(self, program))
	if os.Geteuid() != 0 {
		return exec.Command(program, args...)
	}
	needTools(t, "setpriv")
	return exec.Command("setpriv", append([]string{"--bounding-set=-dac_override,-dac_read_search", program}, args...)...)
}

// In a package, root owns the secrets. Without sudo, setup can't read them and must not replace
// them at the host.
func TestSetupWithoutSudoKeepsSecrets(t *testing.T) {
	t.Parallel()
	ready, interrupt := startPvesim(t, "--guests", "1")
	defer interrupt()
	at := setupFolder(t)
	initFor(t, at, ready.URL, "--state", at("state"))
	setup := func(config string) []string {
		return []string{
			"setup", "--config", config, "--fingerprint", ready.Fingerprints["pve1"], "--key", at("key.pub"), "--person", "alice",
			"--admin-password-file", ready.RootFile, "--yes", "--no-guest",
		}
	}
	mustRun(t, setup(at("site/writ.yaml"))...)

	secrets := at("site/credentials")
	must(t, os.Chmod(secrets, 0))
	out, err := withoutRootsPowers(t, setup(at("site/writ.yaml"))...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "run the command with sudo") {
		t.Errorf("%v\n%s", err, out)
	}
	must(t, os.Chmod(secrets, 0o700))
	if said, code := runs(t, "doctor", "--config", at("site/writ.yaml")); code != 0 {
		t.Errorf("afterwards the service can't use its host any more:\n%s", said)
	}

	// A restore as root leaves files that the service can't read.
	must(t, os.WriteFile(at("site/writ.yaml"), []byte(read(t, at("site/writ.yaml"))+"\ntokens_file: tokens.yaml\n"), 0o600))
	must(t, os.WriteFile(at("site/tokens.yaml"), []byte("tokens: []\n"), 0))
	serve := withoutRootsPowers(t, "serve", "--config", at("site/writ.yaml"))
	serve.Env = append(os.Environ(), "WRIT_LISTEN=127.0.0.1:0")
	if out, err := serve.CombinedOutput(); err == nil || !strings.Contains(string(out), "tokens.yaml: permission denied\n") ||
		!strings.Contains(string(out), "sudo chown writ FILE") {
		t.Errorf("%v\n%s", err, out)
	}

	// Without write access, setup fails before it asks questions.
	must(t, os.Mkdir(at("locked"), 0o500))
	out, err = withoutRootsPowers(t, append(setup(at("locked/site/writ.yaml")), "--url", ready.URL)...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "locked: permission denied") ||
		!strings.Contains(string(out), "run the command with sudo") {
		t.Errorf("%v\n%s", err, out)
	}
}
