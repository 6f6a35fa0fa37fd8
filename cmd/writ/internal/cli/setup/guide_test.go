//go:build slow || long

package setup

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/pagecert"
	"github.com/writ-pve/writ/cmd/writ/internal/renewal"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/internal/slowtest"
)

// newSite returns a site whose host has one guest.
func newSite(t *testing.T) *servicetest.World {
	t.Helper()
	s := newSiteWithNodes(t, "127.0.0.1:0", "pve1")
	must(t, simcluster.SeedGuests(s.Sim, []string{"pve1"}, 1))
	s.Setup.Args = append(s.Setup.Args, "--url", s.Host, "--fingerprint", s.Cluster.Fingerprints["pve1"])
	return s
}

// newSiteWithNodes returns a site whose flags don't name the host yet.
func newSiteWithNodes(t *testing.T, addresses string, nodes ...string) *servicetest.World {
	t.Helper()
	w := servicetest.NewStockSite(t, pvesim.Options{Nodes: nodes}, pvesim.Listen{Addr: addresses})
	s := w.AddMachine("etc")
	s.Setup = new(servicetest.Command)
	s.Setup.Args = []string{
		"setup", "--config", s.Path("writ.yaml"), "--key", newAlice(t).line, "--person", "alice",
		"--admin-password-file", w.Path(servicetest.RootPasswordFile), "--no-guest",
	}
	return s
}

func runSetup(s *servicetest.World, flags ...string) (code int, said string) {
	s.T.Helper()
	return writtest.Run(s.T, withNeighbours, slices.Concat(s.Setup.Args, flags)...)
}

// wantSetup runs setup, and checks its exit code and output.
func wantSetup(s *servicetest.World, wantCode int, wantText string, flags ...string) {
	s.T.Helper()
	if code, said := runSetup(s, flags...); code != wantCode || !strings.Contains(said, wantText) {
		s.T.Fatalf("%v: exit code %d, want %d and %q:\n%s", flags, code, wantCode, wantText, said)
	}
}

func configOf(s *servicetest.World) *config.Config {
	s.T.Helper()
	c, err := config.Load(s.Path("writ.yaml"), nil)
	must(s.T, err)
	return c
}

func configAndPolicy(s *servicetest.World) string {
	return read(s.T, s.Path("writ.yaml")) + read(s.T, s.Path("policy.yaml"))
}

// newCertificate writes a certificate and its key to NAME.crt and NAME.key.
func newCertificate(t *testing.T, stem string, until time.Time, names ...string) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{DNSNames: names, NotBefore: time.Now().Add(-48 * time.Hour), NotAfter: until}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	private, err := x509.MarshalECPrivateKey(key)
	must(t, err)
	must(t, os.WriteFile(stem+".crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), 0o600))
	must(t, os.WriteFile(stem+".key", pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private}), 0o600))
	return stem + ".crt"
}

func inDays(n int) time.Time {
	return time.Now().Add(time.Duration(n) * 24 * time.Hour).Truncate(time.Second)
}

func wantCopyExpiry(s *servicetest.World, want time.Time) {
	s.T.Helper()
	c := configOf(s)
	pair, err := files.ReadKeyPair(c.TLS.CertFile, c.TLS.KeyFile)
	must(s.T, err)
	if mode := files.Stat(c.TLS.KeyFile).Mode(); !pair.Leaf.NotAfter.Equal(want) || mode.Perm() != 0o600 {
		s.T.Errorf("the copy has mode %s and expires at %s, want 0600 and %s", mode, pair.Leaf.NotAfter, want)
	}
}

func TestSetupChangesOnlyWhatIsAskedFor(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wantSetup(s, 0, "All is set up.", "--yes")
	if c := configOf(s); c.Listen != config.DefaultListen || c.Serve.ProxmoxListen != "" ||
		config.PolicyOrNil(c.Policy.Path).Document().HasUndo() {
		t.Fatalf("with the flags of earlier versions:\n%s", configAndPolicy(s))
	}
	before := configAndPolicy(s)
	wantSetup(s, 0, "All is set up.", "--yes")
	wantSetup(s, 0, "Nothing needs to change.", "--yes", "--notices", "none")
	wantSetup(s, 2, "+         undo: 30d", "--diff", "--recycle-bin", "30 days") // it shows the change, and can't ask
	if configAndPolicy(s) != before {
		t.Fatalf("the files have changed:\n%s", configAndPolicy(s))
	}
	wantSetup(s, 0, "pveum role", "--yes", "--recycle-bin", "30 days")
	if c, doc := configOf(s), config.PolicyOrNil(s.Path("policy.yaml")).Document(); c.Serve.ProxmoxListen != "" ||
		!doc.HasUndo() || len(doc.WithoutApproval) > 0 || len(doc.Roles[everydayRole].Allow) != 1 {
		t.Fatalf("after --recycle-bin:\n%s", configAndPolicy(s))
	}
	wantSetup(s, 0, "guest-reboot", "--yes", "--complete-policy", "yes", "--approve-stop", "no")
	wantSetup(s, 0, "Without approval, no longer allowed: guest-stop", "--yes", "--approve-stop", "yes")
}

func TestSetupWithoutCertificateSaysWhatWorks(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wantSetup(s, 0, "To add the phone later", "--yes", "--certificate", "none")
	c := configOf(s)
	doc := config.PolicyOrNil(c.Policy.Path).Document()
	if !strings.HasPrefix(c.Serve.URL, "http://localhost:") ||
		!strings.HasPrefix(c.Serve.ProxmoxListen, "127.0.0.1:") || c.TokensFile == "" ||
		doc.Roles[everydayRole].Allow[0].Undo != "14d" || len(doc.WithoutApproval) != 2 {
		t.Errorf("got\n%s", configAndPolicy(s))
	}
}

func TestSetupCopiesAndRenewsCertificate(t *testing.T) {
	t.Parallel()
	s, first, second := newSite(t), inDays(10), inDays(90)
	stem := filepath.Join(t.TempDir(), "my certificate")
	wantSetup(s, 2, "expired on", "--yes", "--certificate", newCertificate(t, stem, inDays(-1), "writ.example.org"))
	wantSetup(s, 2, "--name is required", "--yes", "--certificate", newCertificate(t, stem, first, "*.example.org"))
	wantSetup(s, 2, "not writ.example.com", "--yes", "--certificate", stem+".crt", "--name", "writ.example.com")
	wantSetup(s, 0, "doesn't trust the certificate", "--yes", "--certificate", stem+".crt", "--name", "Writ.example.org")
	if c := configOf(s); !strings.HasPrefix(c.Serve.URL, "https://writ.example.org:") ||
		!strings.HasPrefix(c.Host.Proxmox.WebURL, "https://writ.example.org:") {
		t.Errorf("got\n%s", configAndPolicy(s))
	}
	wantCopyExpiry(s, first)
	newCertificate(t, stem, second, "other.example.org")
	wantSetup(s, 1, "not for writ.example.org", "--renew-certificate")
	wantCopyExpiry(s, first)
	if last, _, err := renewal.Last(s.Dir()); last.Failures != 1 || !strings.Contains(last.Error, "not for writ.example.org") {
		t.Errorf("the service would learn %+v, %v", last, err)
	}
	newCertificate(t, stem, second, "writ.example.org")
	wantSetup(s, 0, "was renewed", "--renew-certificate")
	wantCopyExpiry(s, second)
	if last, found, err := renewal.Last(s.Dir()); !found || last.Failures > 0 {
		t.Errorf("after the renewal, the service would learn %+v, %v", last, err)
	}

	wantSetup(s, 0, "https://writ.example.org:8443  to  http://127.0.0.1:", "--yes", "--certificate", "https://Writ.example.org:443/")
	if c := configOf(s); c.Serve.URL != "https://writ.example.org" || c.TLS.CertFile != "" ||
		!strings.HasPrefix(c.Listen, "127.0.0.1:") || !files.Missing(s.Path(pagecert.CopyName)) {
		t.Errorf("behind a proxy:\n%s", configAndPolicy(s))
	}
}

// The script answers as cmd/tailscale/cli does: both files on standard output, and no certificate for another name.
func TestSetupWithTailscale(t *testing.T) {
	probe, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.7:0")
	slowtest.Need(t, "the loopback address 127.0.0.7, as on Linux", err == nil)
	_ = probe.Close()
	s, dir, until := newSite(t), t.TempDir(), inDays(90)
	newCertificate(t, filepath.Join(dir, "ts"), until, "pve1.tail1234.ts.net")
	script := "#!/bin/sh\ncd " + files.ShellQuote(dir) + `
case "$*" in
'status --json') cat status ;;
'cert --cert-file=- --key-file=- pve1.tail1234.ts.net') cat ts.crt ts.key ;;
*) echo "invalid domain" >&2; exit 1 ;;
esac
`
	must(t, os.WriteFile(filepath.Join(dir, "tailscale"), []byte(script), 0o700))
	defer func(command string) { localenv.Tailscale = command }(localenv.Tailscale)
	localenv.Tailscale = filepath.Join(dir, "tailscale")
	status := func(state, domains string) {
		must(t, os.WriteFile(filepath.Join(dir, "status"),
			fmt.Appendf(nil, `{"BackendState": %q, "TailscaleIPs": ["127.0.0.7"], "CertDomains": %s}`, state, domains), 0o600))
	}
	status("NeedsLogin", "null")
	wantSetup(s, 2, "Tailscale is not running", "--yes", "--certificate", "tailscale")
	status("Running", "null")
	wantSetup(s, 2, "turn on MagicDNS and HTTPS", "--yes", "--certificate", "tailscale")
	status("Running", `["pve1.tail1234.ts.net"]`)
	if found := new(guide).findRoute(t.Context()); found != "tailscale" {
		t.Errorf("the default is %s", found)
	}
	wantSetup(s, 0, "All is set up.", "--yes", "--certificate", "tailscale")
	c := configOf(s)
	if !strings.HasPrefix(c.Serve.URL, "https://pve1.tail1234.ts.net:") || !strings.HasPrefix(c.Serve.ProxmoxListen, "127.0.0.7:") {
		t.Errorf("got\n%s", configAndPolicy(s))
	}
	newCertificate(t, filepath.Join(dir, "ts"), until.Add(time.Hour), "pve1.tail1234.ts.net")
	wantSetup(s, 0, "was renewed", "--renew-certificate")
	wantCopyExpiry(s, until.Add(time.Hour))
}

func TestSetupKeepsNameOfPasskeys(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wantSetup(s, 0, "", "--yes", "--certificate", "https://writ.example.org")
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	point, err := private.PublicKey.Bytes()
	must(t, err)
	blob := ssh.Marshal(struct{ Type, Curve, Point, Site string }{ssh.KeyAlgoSKECDSA256, "nistp256", string(point), "writ.example.org"})
	p, err := readPolicyDraft(s.Path("policy.yaml"))
	must(t, err)
	p.AddKey("ben", gate.Key{Key: ssh.KeyAlgoSKECDSA256 + " " + base64.StdEncoding.EncodeToString(blob), Format: "webauthn"})
	must(t, p.Write())
	before := configAndPolicy(s)
	for _, other := range []string{"https://new.example.org", "https://writ.example.org:444", "none"} {
		wantSetup(s, 2, "the passkeys of ben only work on https://writ.example.org,", "--yes", "--certificate", other)
	}
	if configAndPolicy(s) != before {
		t.Errorf("got\n%s", configAndPolicy(s))
	}
	wantSetup(s, 0, "", "--yes", "--certificate", "https://writ.example.org")
	wantSetup(s, 0, "https://new.example.org", "--yes", "--certificate", "https://new.example.org", "--change-name")
}

func TestSetupSendsTestNotice(t *testing.T) {
	t.Parallel()
	got := make(chan string, 3)
	ntfy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if got <- string(body); r.Header.Get("Authorization") != "Bearer tk_1" {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer ntfy.Close()
	s := newSite(t)
	wantSetup(s, 1, "the test notice was not sent", "--yes", "--notices", ntfy.URL+"/mine")
	if n := configOf(s).Notify; len(n) != 0 || !files.Missing(s.Path("ntfy-address")) {
		t.Errorf("a recipient that refused the test was saved: %+v", n)
	}
	wantSetup(s, 0, "Sent a test notice.", "--yes", "--notices", ntfy.URL+"/mine", "--notices-secret-file", writtest.File(t, "token", "tk_1\n"))
	if body := <-got; !strings.Contains(body, `"topic":"mine"`) || strings.Contains(configAndPolicy(s), "/mine") || len(configOf(s).Notify) != 1 {
		t.Errorf("got the notice %s, and\n%s", body, configAndPolicy(s))
	}
	ntfy.Close() // no mail server is there either
	wantSetup(s, 1, "the test notice was not sent", "--yes", "--notices",
		"Ops <ops@example.org>", "--mail-server", ntfy.Listener.Addr().String(),
		"--mail-user", "writ@example.org", "--notices-secret-file", writtest.File(t, "password", "a b\n"))
	if n := configOf(s).Notify; len(n) != 1 || n[0].Type != "ntfy" || !files.Missing(s.Path("mail-password")) {
		t.Errorf("got %+v, want the recipient that works", n)
	}
	wantSetup(s, 0, "", "--yes", "--notices", "none")
	if n := configOf(s).Notify; len(n) != 0 {
		t.Errorf("got %+v, want no recipient", n)
	}
}

func TestChoosePortSkipsUsedOnes(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	used := l.Addr().(*net.TCPAddr).Port
	if got, err := choosePort("page-port", 0, loopback, "", used, used+1); err != nil || got <= used+1 {
		t.Errorf("got %d, %v, want a port after %d", got, err, used+1)
	}
	if _, err := choosePort("page-port", used, loopback, "", pagePort, 0); err == nil {
		t.Error("a used port as a flag: got no error")
	}
	if got, err := choosePort("page-port", 0, loopback, ":"+strconv.Itoa(used), pagePort, 0); err != nil || got != used {
		t.Errorf("got %d, %v, want the service's own port", got, err)
	}
}

func TestSetupFindsGuestByMACAddress(t *testing.T) {
	t.Parallel()
	sim, err := pvesim.New(pvesim.Options{AuthDelay: -1})
	must(t, err)
	defer sim.Close()
	sim.SetPassword("root@pam", "secret")
	for i, kind := range []pvesim.Guest{{Kind: pvesim.QEMU}, {Kind: pvesim.LXC}} {
		kind.VMID, kind.Name, kind.Disks, kind.MACs = 100+i, "web", []string{"local-lvm:1"}, []string{"BC:24:11:00:0A:0" + strconv.Itoa(i)}
		_, err := sim.AddGuest(kind)
		must(t, err)
	}
	server, err := sim.Start(pvesim.Listen{Addr: "127.0.0.1:0", Plain: true})
	must(t, err)
	defer server.Close()
	root, err := access.AdministratorWithPassword(t.Context(), server.URL, nil, "root@pam", "secret")
	must(t, err)
	for last, want := range []string{"qemu/100", "lxc/101", ""} {
		got, err := (&setupSession{Administrator: root}).guestsWith(t.Context(),
			[]net.Interface{{}, {HardwareAddr: net.HardwareAddr{0xbc, 0x24, 0x11, 0, 10, byte(last)}}})
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
}

// People add the phone later by ordering a certificate on the node, which replaces the pinned one.
func TestSetupFollowsNewCertificateOfHost(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wantSetup(s, 0, "", "--yes")
	pin := s.Setup.Args[slices.Index(s.Setup.Args, "--fingerprint")+1]
	pinCertificate(s, strings.Repeat("AA:", 31)+"AA")
	wantSetup(s, 0, "certificate differs", "--yes")
	if got := configOf(s).Host.Proxmox.Fingerprints; len(got) != 1 || got[0] != pin {
		t.Errorf("got %v, want %s", got, pin)
	}
}
