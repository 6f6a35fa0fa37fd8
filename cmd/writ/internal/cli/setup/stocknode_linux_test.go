package setup

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/doctor"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/machine"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
	"github.com/writ-pve/writ/internal/slowtest"
)

// playStockNode gives this machine the files of a new node, with root as the user. It returns the address under which
// workstations reach it. Tests that call it can't run in parallel.
func playStockNode(t *testing.T) (host string) {
	t.Helper()
	root, folder, keyFile := t.TempDir(), machine.NodeFolder, machine.NodeKeyFile
	t.Cleanup(func() { machine.NodeFolder, machine.NodeKeyFile = folder, keyFile })
	machine.NodeFolder, machine.NodeKeyFile = filepath.Join(root, "pve", "local"), filepath.Join(root, ".ssh", "id_rsa.pub")
	t.Setenv("HOME", root)
	t.Setenv("SUDO_USER", "root")
	for _, path := range []string{machine.NodeFolder, filepath.Dir(machine.NodeKeyFile), filepath.Join(root, "pve", "nodes", "pve2")} {
		must(t, os.MkdirAll(path, 0o700))
	}
	must(t, os.WriteFile(machine.NodeKeyFile, []byte(newRSAKey(t)+" root@pve1\n"), 0o600))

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
		must(t, os.WriteFile(filepath.Join(machine.NodeFolder, name), pem.EncodeToMemory(block), 0o600))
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

	keyboard *os.File
}

func (p *enterPresser) Write(text []byte) (n int, err error) {
	if strings.HasSuffix(string(text), "[y/N] ") {
		_, err = p.keyboard.WriteString("y\n")
	} else if strings.HasSuffix(string(text), ": ") {
		_, err = p.keyboard.WriteString("\n")
	}
	n, _ = p.Builder.Write(text)
	return n, err
}

// pressEnter runs setup at a terminal, and returns the screen.
func pressEnter(t *testing.T, flags []string) string {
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
	screen := &enterPresser{keyboard: keyboard}
	cmd := newSetupCmd(&app{&console.Console{In: terminal, Out: screen, Err: screen, Now: time.Now}})
	cmd.SetArgs(flags)
	if err := cmd.ExecuteContext(t.Context()); err != nil {
		t.Fatalf("%v\n%s", err, screen.String())
	}
	return screen.String()
}

// without returns the site's flags, except for one with its value.
func (s site) without(flag string) []string {
	i := slices.Index(s.flags, flag)
	return slices.Concat(s.flags[:i], s.flags[i+2:])
}

func TestPressingEnterOnStockNode(t *testing.T) {
	slowtest.OnlyInCI(t)
	host, s := playStockNode(t), newSite(t)
	screen := pressEnter(t, s.without("--key")[1:])
	for _, want := range []string{
		"Certificate [own]", "Phones can't make passkeys", "to make one [new]",
		"Without a passphrase", "IN ACCEPT -source +dc/management", "--name management", "All is set up.",
	} {
		if !strings.Contains(screen, want) {
			t.Errorf("want %q in\n%s", want, screen)
		}
	}
	if strings.Contains(screen, "id_rsa") || strings.Contains(screen, "writ invite alice") {
		t.Errorf("setup offers the cluster's key, or a passkey:\n%s", screen)
	}
	c := s.config()
	if !strings.HasPrefix(c.Host.Proxmox.WebURL, "https://"+host+":") || !strings.HasPrefix(c.Serve.ProxmoxListen, "0.0.0.0:") ||
		!strings.HasPrefix(c.Serve.URL, "https://pve1.writ.test:") {
		t.Errorf("workstations can't reach this:\n%s", s.files())
	}
	if !strings.HasPrefix(read(t, c.TLS.CertFile), read(t, filepath.Join(machine.NodeFolder, "pve-ssl.pem"))) {
		t.Error("the service doesn't have the node's certificate")
	}
	doctorOnly := func(c *console.Console) []*cobra.Command { return []*cobra.Command{doctor.NewCommand(c)} }
	_, said := writtest.Run(t, doctorOnly, "doctor", "--bypass", "--config", s.path("writ.yaml"))
	if want := "+dc/management -p tcp -dport " + strings.TrimPrefix(c.Serve.ProxmoxListen, "0.0.0.0:"); !strings.Contains(said, want) {
		t.Errorf("want %q in\n%s", want, said)
	}
	key := filepath.Join(filepath.Dir(machine.NodeKeyFile), "writ_alice")
	signer, err := ssh.ParsePrivateKey([]byte(read(t, key)))
	must(t, err)
	if !strings.Contains(s.files(), strings.TrimSpace(string(ssh.MarshalAuthorizedKey(signer.PublicKey())))) ||
		files.Stat(key).Mode().Perm() != 0o600 {
		t.Errorf("the new key has the mode %s, or isn't in\n%s", files.Stat(key).Mode(), s.files())
	}
}

func TestSetupNeverChoosesClusterKeyAndDoctorWarnsOfIt(t *testing.T) {
	slowtest.OnlyInCI(t)
	playStockNode(t)
	s := newSite(t)
	s.flags = s.without("--key")
	s.setup(2, "--key is required", "--yes")
	s.setup(0, "of alice is the one that the cluster's nodes use", "--yes", "--key", machine.NodeKeyFile)

	other := newRSAKey(t)
	for line, want := range map[string]bool{
		strings.TrimSuffix(read(t, machine.NodeKeyFile), " root@pve1\n"): true,
		other + " root@pve2":   true,
		other + " root@pve3":   true,
		other + " root@laptop": false,
		other:                  false,
	} {
		if got := thisnode.IsClusterKey(line, []string{"pve3"}); got != want {
			t.Errorf("…%s: got %t", line[len(line)-20:], got)
		}
	}
	machine.NodeFolder = filepath.Join(t.TempDir(), "missing")
	if got := usualKey(); got != machine.NodeKeyFile {
		t.Errorf("on a machine that is no node, the default is %q", got)
	}
}
