//go:build slow || long

package setup

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/doctor"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
)

// playStockNode gives this machine the files of a new node, with root as the user. It returns the address under which
// workstations reach it. Tests that call it can't run in parallel.
func playStockNode(t *testing.T) (host string) {
	t.Helper()
	root, folder, keyFile := t.TempDir(), localenv.NodeFolder, localenv.NodeKeyFile
	t.Cleanup(func() { localenv.NodeFolder, localenv.NodeKeyFile = folder, keyFile })
	localenv.NodeFolder, localenv.NodeKeyFile = filepath.Join(root, "pve", "local"), filepath.Join(root, ".ssh", "id_rsa.pub")
	t.Setenv("HOME", root)
	t.Setenv("SUDO_USER", "root")
	nodes := filepath.Join(root, "pve", "nodes")
	for _, path := range []string{filepath.Join(nodes, "pve1"), filepath.Join(nodes, "pve2"), filepath.Dir(localenv.NodeKeyFile)} {
		must(t, os.MkdirAll(path, 0o700))
	}
	must(t, os.Symlink("nodes/pve1", localenv.NodeFolder))
	must(t, os.WriteFile(localenv.NodeKeyFile, []byte(newRSAKey(t)+" root@pve1\n"), 0o600))

	host = "pve1.writ.test"
	template := &x509.Certificate{
		DNSNames: []string{"localhost", "pve1", host}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback},
		NotBefore: inDays(-1), NotAfter: inDays(730),
	}
	addresses, err := net.InterfaceAddrs()
	must(t, err)
	for _, address := range addresses {
		if n, ok := address.(*net.IPNet); ok && n.IP.To4() != nil && !n.IP.IsLoopback() {
			template.IPAddresses, host = append(template.IPAddresses, n.IP), n.IP.String()
			break
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	for name, block := range map[string]*pem.Block{
		"pve-ssl.pem": {Type: "CERTIFICATE", Bytes: cert}, "pve-ssl.key": {Type: "PRIVATE KEY", Bytes: private},
	} {
		must(t, os.WriteFile(filepath.Join(localenv.NodeFolder, name), pem.EncodeToMemory(block), 0o600))
	}
	return host
}

func newRSAKey(t *testing.T) string {
	t.Helper()
	private, err := rsa.GenerateKey(rand.Reader, 3072)
	must(t, err)
	public, err := ssh.NewPublicKey(private.Public())
	must(t, err)
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(public)))
}

// An enterPresser is a screen whose user accepts every default, and agrees to the changes.
type enterPresser struct {
	strings.Builder

	keyboard  *os.File
	first     []string // answers to "Go on?" before the yes
	questions []string
}

func (p *enterPresser) Write(text []byte) (n int, err error) {
	if strings.HasSuffix(string(text), "[y/N] ") {
		p.questions = append(p.questions, string(text))
		answers := append(p.first, "y")
		p.first = answers[1:]
		_, err = p.keyboard.WriteString(answers[0] + "\n")
	} else if strings.HasSuffix(string(text), ": ") {
		p.questions = append(p.questions, string(text))
		_, err = p.keyboard.WriteString("\n")
	}
	n, _ = p.Builder.Write(text)
	return n, err
}

// pressEnter runs setup at a terminal, and returns the screen.
func pressEnter(t *testing.T, flags []string, first ...string) *enterPresser {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	defer keyboard.Close()
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	must(t, err)
	must(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	terminal, err := os.OpenFile("/dev/pts/"+strconv.Itoa(number), os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	defer terminal.Close()
	screen := &enterPresser{keyboard: keyboard, first: first}
	cmd := newSetupCmd(&app{&console.Console{In: terminal, Out: screen, Err: screen, Now: time.Now}})
	cmd.SetArgs(flags)
	if err := cmd.ExecuteContext(t.Context()); err != nil {
		t.Fatalf("%v\n%s", err, screen.String())
	}
	return screen
}

// without returns a command line without one flag and its value.
func without(args []string, flag string) []string {
	i := slices.Index(args, flag)
	return slices.Concat(args[:i], args[i+2:])
}

// asOnNode returns the flags that a node would make unnecessary, and free ports.
func asOnNode(s *servicetest.World) []string {
	args := without(without(s.Setup.Args, "--key"), "--person")
	flags := slices.DeleteFunc(args[1:], func(flag string) bool { return flag == "--no-guest" })
	return append(flags, ownPorts(s.T)...)
}

func TestSummaryShowsDetailsAndKeepsOtherAnswers(t *testing.T) {
	playStockNode(t)
	typed := pressEnter(t, asOnNode(newSite(t)), "d", "1", "5", "7")
	got := regexp.MustCompile(`(?m)^\w+ \w+|^Certificate \[own\]`).FindAllString(strings.Join(typed.questions, "\n"), -1)
	want := "Your name, Destroy removed, Passphrase for, Go on, Go on, Your name, Go on, Certificate [own], Go on, " +
		"Your public, Passphrase for, Go on"
	if strings.Join(got, ", ") != want {
		t.Errorf("got the questions %q, want %s", got, want)
	}
	for _, want := range []string{
		"Phones can't make passkeys", "pveum user add", "standing_undo: true", "IN ACCEPT -source +dc/management", "ssh-keygen -p",
		"root@pam may destroy", "is in force",
	} {
		if !strings.Contains(typed.String(), want) {
			t.Errorf("want %q in\n%s", want, typed)
		}
	}
}

// Without systemd, a signature is what makes setup start the service.
func TestLaterStartOnStockNodeHasNoWarning(t *testing.T) {
	playStockNode(t)
	s := newSite(t)
	pressEnter(t, asOnNode(s))
	code, said := writtest.Run(t, Commands, "setup", "--config", s.Path("writ.yaml"), "--yes", "--empty-bin", "yes")
	if code != 0 || !strings.Contains(said, "is in force") || strings.Contains(said, "Warning:") || strings.Contains(said, "firewall") {
		t.Errorf("exit code %d:\n%s", code, said)
	}
}

func TestPressingEnterOnStockNode(t *testing.T) {
	host, s := playStockNode(t), newSite(t)
	typed := pressEnter(t, asOnNode(s))
	screen := typed.String()
	t.Logf("%d questions, %d words:\n%s", len(typed.questions), len(strings.Fields(screen)), screen)
	// The password is the fifth, and has a file here.
	if got := strings.Join(typed.questions, ""); len(typed.questions) != 4 ||
		!regexp.MustCompile(`(?s)Your name.*after 14 days without asking again.*Passphrase.*Go on`).MatchString(got) {
		t.Errorf("got the questions %q", typed.questions)
	}
	summary := strings.Split(regexp.MustCompile(`(?s)Setup will do this.*\[y/N\] `).FindString(screen), "\n")
	tooWide := func(line string) bool {
		return len(strings.NewReplacer(s.Dir(), "/etc/writ", os.Getenv("HOME"), "/root").Replace(line)) > 80
	}
	if len(summary) < 10 || len(summary) > 24 || slices.ContainsFunc(summary, tooWide) {
		t.Errorf("the summary doesn't fit one screen:\n%s", screen)
	}
	endsWithNotices := regexp.MustCompile(`writ setup --notices ntfy.*\n$`).MatchString(screen)
	if !endsWithNotices || regexp.MustCompile(`pveum|IN ACCEPT`).MatchString(screen) {
		t.Errorf("want notices in the last line, and no details:\n%s", screen)
	}
	for _, want := range []string{"phones can't approve", "Without a passphrase", "for root@pam is in force", "All is set up."} {
		if !strings.Contains(screen, want) {
			t.Errorf("want %q in\n%s", want, screen)
		}
	}
	if strings.Contains(screen, "id_rsa") || strings.Contains(screen, "writ invite") {
		t.Errorf("setup offers the cluster's key, or a passkey:\n%s", screen)
	}
	c := configOf(s)
	if !strings.HasPrefix(c.Host.Proxmox.WebURL, "https://"+host+":") || !strings.HasPrefix(c.Serve.ProxmoxListen, "0.0.0.0:") ||
		!strings.HasPrefix(c.Serve.URL, "https://pve1.writ.test:") {
		t.Errorf("workstations can't reach this:\n%s", configAndPolicy(s))
	}
	if !strings.HasPrefix(read(t, c.TLS.CertFile), read(t, filepath.Join(localenv.NodeFolder, "pve-ssl.pem"))) {
		t.Error("the service doesn't have the node's certificate")
	}
	doctorOnly := func(c *console.Console) []*cobra.Command { return []*cobra.Command{doctor.NewCommand(c)} }
	_, said := writtest.Run(t, doctorOnly, "doctor", "--bypass", "--config", s.Path("writ.yaml"))
	if want := "+dc/management -p tcp -dport " + strings.TrimPrefix(c.Serve.ProxmoxListen, "0.0.0.0:"); !strings.Contains(said, want) {
		t.Errorf("want %q in\n%s", want, said)
	}
	s.Conf = c
	s.Start()
	defer s.Stop()
	_, said = writtest.Run(t, doctorOnly, "doctor", "--json", "--config", s.Path("writ.yaml"))
	var diagnosis doctor.Diagnosis
	must(t, json.Unmarshal([]byte(said), &diagnosis))
	for _, f := range diagnosis.Checks {
		if (f.State == doctor.Warn || f.State == doctor.Fail) && f.Check != "fsync" { // that depends on this machine's load
			t.Errorf("doctor: %+v", f)
		}
	}
	t.Setenv("WRIT_CONFIG", s.Path("writ.yaml"))
	for _, line := range []string{"request 100 --reason retired", "approve web-1 --yes"} {
		if code, said := writtest.Run(t, approvals.Commands, writtest.Words(line)...); code != 0 {
			t.Errorf("writ %s: exit code %d:\n%s", line, code, said)
		}
	}
	key := filepath.Join(filepath.Dir(localenv.NodeKeyFile), "writ_"+currentUserName())
	signer, err := ssh.ParsePrivateKey([]byte(read(t, key)))
	must(t, err)
	if !strings.Contains(configAndPolicy(s), strings.TrimSpace(string(ssh.MarshalAuthorizedKey(signer.PublicKey())))) ||
		files.Stat(key).Mode().Perm() != 0o600 {
		t.Errorf("the new key has the mode %s, or isn't in\n%s", files.Stat(key).Mode(), configAndPolicy(s))
	}
}

func TestSetupNeverChoosesClusterKeyAndDoctorWarnsOfIt(t *testing.T) {
	playStockNode(t)
	s := newSite(t)
	s.Setup.Args = without(s.Setup.Args, "--key")
	wantSetup(s, 2, "--key is required", "--yes")
	wantSetup(s, 0, "of alice is the one that the cluster's nodes use", "--yes", "--key", localenv.NodeKeyFile)

	other := newRSAKey(t)
	for line, want := range map[string]bool{
		strings.TrimSuffix(read(t, localenv.NodeKeyFile), " root@pve1\n"): true,
		other + " root@pve2":   true,
		other + " root@pve3":   true,
		other + " root@laptop": false,
		other:                  false,
	} {
		if got := thisnode.IsClusterKey(line, []string{"pve3"}); got != want {
			t.Errorf("…%s: got %t", line[len(line)-20:], got)
		}
	}
	localenv.NodeFolder = filepath.Join(t.TempDir(), "missing")
	if got := usualKey(); got != localenv.NodeKeyFile {
		t.Errorf("on a machine that is no node, the default is %q", got)
	}
}
