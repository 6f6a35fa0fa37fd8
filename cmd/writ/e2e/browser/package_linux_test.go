//go:build slow || long

package browser

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/security"
	"github.com/chromedp/chromedp"
	"github.com/skip2/go-qrcode"
	"golang.org/x/sys/unix"

	"github.com/writ-pve/writ/adapters/pvesim"
)

const (
	nodeName    = "pve1.writ.test"
	mostAnswers = 12
)

// The README's path, on a machine that plays a node with a trusted certificate. People only type answers: the test edits
// no file of writ. It installs the package, so .ci/try-package runs it.
func TestFromPackageToPhone(t *testing.T) {
	m := newMachine(t)
	m.run("dpkg", "-i", m.deb)

	setup := m.atTerminal("writ", "setup")
	setup.answers("Password of root@pam", nodePassword)
	setup.answers("Your name (ideally your Proxmox VE user name) [alice]", "")
	setup.answers("Destroy removed guests after 14 days without asking again [yes]", "")
	setup.answers("Passphrase for your new SSH key", "")
	setup.answers("Go on?", "y")
	alice := setup.enrols()
	last := regexp.MustCompile(`\nOpen (https://` + nodeName +
		`:8007) and click Remove on the test guest, (\d+)\.\n` +
		`.*writ keep \d+\n\nTo get notices.*\n\n.*--notices ntfy\n$`).FindStringSubmatch(setup.ends())
	if last == nil || !strings.Contains(setup.screen, "The page answers at "+alice.site) {
		t.Fatalf("setup didn't check the page, or doesn't end with one thing to do:\n%s", setup.screen)
	}
	gateway, guest := last[1], last[2]
	vmid, _ := strconv.Atoi(guest)

	m.clicksRemove(gateway, "alice", guest)
	alice.open("/#/bin")
	alice.sees("One guest can still be kept")
	alice.clicks("Keep it")
	alice.sees("writ-first-order was kept.")
	if g, there := m.sim.Guest(vmid); !there || g.Protection {
		t.Fatalf("after the keep, the host has %+v", g)
	}

	invite := m.atTerminal("writ", "invite", "ben")
	invite.answers("second person", "yes")
	invite.answers("Does a shell on a node need approval [yes]", "")
	invite.answers(`May ben approve "Destroy now" [no]`, "")
	invite.answers("Void the standing order for clicks [yes]", "")
	ben := invite.enrols()
	if screen := invite.ends(); !strings.Contains(screen, "ben can now approve as operator.") ||
		!strings.Contains(screen, "no user named ben") || strings.Contains(screen, "no user named alice") {
		t.Errorf("got\n%s", screen)
	}
	m.clicksRemove(gateway, "alice", "100")
	alice.open("/")
	alice.clicks("Destroy web-1")
	alice.sees("1 approval missing")
	alice.seesNo("Approve: destroy web-1")
	ben.open("/")
	ben.clicks("Destroy web-1")
	ben.clicks("Approve: destroy web-1")
	ben.sees("web-1 is in the recycle bin", "You have approved")
	if m.answers > mostAnswers {
		t.Errorf("the path took %d answers, want at most %d", m.answers, mostAnswers)
	}
	t.Logf("%d answers\n%s\n%s", m.answers, setup.screen, invite.screen)

	m.staysAsItIs()
	for _, p := range []*person{alice, ben} { // the service will be restarted
		p.do("put the phone away", chromedp.Navigate("about:blank"))
	}
	m.servesEvents()
	m.renewsCertificate()
	m.followsCustomCertificate()
}

// With a configuration of its own, the service isn't systemd's. Setup runs it until the passkey is confirmed.
func TestSetupWithoutSystemd(t *testing.T) {
	m := newMachine(t)
	m.run("dpkg", "-i", m.deb)
	config := filepath.Join(m.dir, "site", "writ.yaml")
	setup := m.atTerminal("writ", "setup", "--config", config, "--yes", "--certificate", "/etc/pve/local/pveproxy-ssl.pem")
	setup.answers("Password of root@pam", nodePassword)
	setup.answers("Number on the page", "0000 0000")
	setup.answers("Number on the page", "link")
	setup.makesPasskey().do("put the phone away", chromedp.Navigate("about:blank"))
	setup.answers("Number on the page", setup.number)
	screen := setup.ends()
	for _, want := range []string{
		"no new passkey with the number 0000 0000", "--renew-certificate", "writ serve --config " + config, "click Remove",
	} {
		if !strings.Contains(screen, want) {
			t.Errorf("want %q in\n%s", want, screen)
		}
	}
	if said := m.run("writ", "policy", "check", filepath.Join(m.dir, "site", "policy.yaml")); !strings.Contains(said, "alice") {
		t.Errorf("the policy lacks alice:\n%s", said)
	}
}

// staysAsItIs runs setup again, with every default.
func (m *machine) staysAsItIs() {
	files := func() string {
		all := m.run("cat", "/etc/writ/writ.yaml", "/etc/writ/policy.yaml", "/etc/writ/host-trust.yaml", filepath.Join(m.dir, "calls"))
		// These calls change nothing if the timers are enabled.
		return strings.NewReplacer("enable --now writ-trust.timer\n", "", "enable --now writ-certificate.timer\n", "").Replace(all)
	}
	before := files()
	again := m.atTerminal("writ", "setup")
	again.answers("Password of root@pam", nodePassword)
	for _, question := range []string{"recycle bin [14 days]", "need approval [no]", "Certificate [unchanged]", "Notices [none]"} {
		again.answers(question, "")
	}
	if screen := again.ends(); files() != before {
		m.t.Errorf("a second run has changed files, or the service:\n%s", screen)
	}
}

// servesEvents turns the event stream on. The service's user can only read the copies of its secrets.
func (m *machine) servesEvents() {
	u, err := url.Parse(regexp.MustCompile(`esdb://.*`).FindString(m.run("writ", "setup", "--events", "yes", "--yes")))
	m.must(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(m.run("setpriv", "--reuid", "65534", "cat", u.Query().Get("tlsCAFile"))))
	conn, err := (&tls.Dialer{Config: &tls.Config{RootCAs: roots, NextProtos: []string{"h2"}}}).DialContext(m.t.Context(), "tcp", u.Host)
	m.must(err)
	m.must(conn.Close())
}

// renewsCertificate runs the timer's command after ACME has renewed the node's certificate.
func (m *machine) renewsCertificate() {
	calls := m.run("cat", filepath.Join(m.dir, "calls"))
	if !strings.Contains(calls, "enable --now writ-certificate.timer") || !strings.Contains(calls, "enable writ.service") {
		m.t.Errorf("calls of systemctl:\n%s", calls)
	}
	m.certifyNode()
	m.run("systemd-analyze", "verify", "--man=no", "/usr/lib/systemd/system/writ-certificate.timer")
	m.run("sh", "-c", `exec $(sed -n 's/^ExecStart=//p' /usr/lib/systemd/system/writ-certificate.service)`)
	copied := m.run("setpriv", "--reuid", "writ", "cat", "/etc/writ/certificate.pem")
	if !strings.HasPrefix(copied, m.run("cat", "/etc/pve/local/pveproxy-ssl.pem")) {
		m.t.Error("the service doesn't have the new certificate")
	}
	m.run("writ", "doctor") // the service still trusts the node
}

// followsCustomCertificate runs the other timer's command after the node has got a certificate that only its files vouch for.
func (m *machine) followsCustomCertificate() {
	if calls := m.run("cat", filepath.Join(m.dir, "calls")); !strings.Contains(calls, "enable --now writ-trust.timer") {
		m.t.Errorf("calls of systemctl:\n%s", calls)
	}
	m.certify(&x509.Certificate{DNSNames: []string{"other.example.org"}}, "/etc/pve/local/pveproxy-ssl")
	m.run("systemd-analyze", "verify", "--man=no", "/usr/lib/systemd/system/writ-trust.timer")
	m.run("sh", "-c", `exec $(sed -n 's/^ExecStart=//p' /usr/lib/systemd/system/writ-trust.service)`)
	if record := m.run("setpriv", "--reuid", "writ", "cat", "/etc/writ/host-trust.yaml"); !strings.Contains(record, "other.example.org") {
		m.t.Errorf("the service can't know the new certificate:\n%s", record)
	}
}

// A machine is this one, dressed as a node of Proxmox VE.
type machine struct {
	t        *testing.T
	deb, dir string
	sim      *pvesim.Sim
	answers  int

	authority    *x509.Certificate
	authorityKey *ecdsa.PrivateKey
}

// systemctl runs the installed unit's command as the unit's user, with copies of the credentials.
const systemctl = `#!/bin/sh
set -e
here=$(dirname "$0")
[ "$1" != is-system-running ] || exec echo running
echo "$*" >>"$here/calls"
[ "$1" != daemon-reload ] || exit 0
for unit; do :; done
[ "$unit" != writ ] || unit=writ.service
[ -f "/usr/lib/systemd/system/$unit" ]
case $1 in start | stop | restart) ;; *) exit 0 ;; esac
if [ -e "$here/pid" ]; then
  pid=$(cat "$here/pid") && rm "$here/pid" && kill "$pid"
  while [ -e "/proc/$pid/cwd" ]; do sleep 0.1; done
fi
[ "$1" != stop ] || exit 0
install -d -o writ -m 0500 "$here/credentials"
for secret in /etc/writ/credentials/*; do install -o writ -m 0400 "$secret" "$here/credentials/credentials_${secret##*/}"; done
cd /var/lib/writ
: >"$here/out"
env -i CREDENTIALS_DIRECTORY="$here/credentials" SSL_CERT_FILE="$SSL_CERT_FILE" setsid setpriv --reuid writ --regid writ --clear-groups --no-new-privs \
  $(sed -n 's/^ExecStart=//p' "/usr/lib/systemd/system/$unit") >"$here/out" 2>>"$here/log" </dev/null &
echo $! >"$here/pid"
until [ -s "$here/out" ]; do kill -0 $! && sleep 0.1 || exit 1; done
`

// newMachine also removes some more paths in the end.
func newMachine(t *testing.T, more ...string) *machine {
	t.Helper()
	dir := os.Getenv("WRIT_TEST_PACKAGES")
	if dir == "" {
		t.Skip("installs the package on this machine: see .ci/try-package")
	}
	debs, err := filepath.Glob(filepath.Join(dir, "writ_*_amd64.deb"))
	if err != nil || len(debs) != 1 {
		t.Fatalf("packages in %s: %v, %v, want one", dir, debs, err)
	}
	chromium(t)
	m := &machine{t: t, deb: debs[0]}
	made := append(more, "/etc/writ", "/var/lib/writ", "/etc/pve")
	for _, path := range append(made, "/usr/bin/writ") {
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("%s is there already: this test is for a machine without writ and Proxmox VE", path)
		}
	}
	hosts, err := os.ReadFile("/etc/hosts")
	m.must(err)
	m.dir, err = os.MkdirTemp("", "writ-machine") //nolint:usetesting // the service's user can't get into a test's own folder
	m.must(err)
	t.Cleanup(func() {
		if pid, err := os.ReadFile(filepath.Join(m.dir, "pid")); err == nil {
			_ = exec.Command("sh", "-c", "kill -KILL "+string(pid)).Run()
		}
		if log, _ := os.ReadFile(filepath.Join(m.dir, "log")); t.Failed() {
			t.Logf("the end of the service's log:\n%s", log[max(0, len(log)-2000):])
		}
		err := errors.Join(exec.Command("dpkg", "--purge", "writ").Run(), os.WriteFile("/etc/hosts", hosts, 0o644))
		for _, path := range append(made, m.dir) {
			err = errors.Join(err, os.RemoveAll(path))
		}
		m.must(err)
	})
	m.must(os.Chmod(m.dir, 0o755))
	m.must(os.WriteFile("/etc/hosts", []byte(string(hosts)+"\n127.0.0.1 "+nodeName+"\n"), 0o644))
	m.must(os.WriteFile(filepath.Join(m.dir, "systemctl"), []byte(systemctl), 0o755))
	m.must(os.MkdirAll("/etc/pve/local", 0o700))
	m.authority, m.authorityKey = m.certify(&x509.Certificate{
		Subject: pkix.Name{CommonName: "test authority"}, IsCA: true, BasicConstraintsValid: true,
	}, filepath.Join(m.dir, "authority"))
	m.certifyNode()
	m.startHost()
	return m
}

func (m *machine) certifyNode() {
	m.certify(&x509.Certificate{DNSNames: []string{nodeName}}, "/etc/pve/local/pveproxy-ssl")
}

// certify writes STEM.pem and STEM.key. The first certificate is the authority.
func (m *machine) certify(template *x509.Certificate, stem string) (*x509.Certificate, *ecdsa.PrivateKey) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	m.must(err)
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(90*24*time.Hour)
	issuer, issuerKey := m.authority, m.authorityKey
	if issuer == nil {
		issuer, issuerKey = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer, key.Public(), issuerKey)
	m.must(err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	m.must(err)
	m.must(os.WriteFile(stem+".pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o644))
	m.must(os.WriteFile(stem+".key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600))
	cert, err := x509.ParseCertificate(der)
	m.must(err)
	return cert, key
}

// startHost serves the simulated API on a node's port, with the node's certificate.
func (m *machine) startHost() {
	var err error
	m.sim, err = pvesim.New(pvesim.Options{AuthDelay: -1})
	m.must(err)
	m.t.Cleanup(m.sim.Close)
	m.sim.SetPassword("root@pam", nodePassword)
	m.sim.AddUser("alice@pve", nodePassword)
	m.sim.Grant("/", "alice@pve", "Administrator", true)
	_, err = m.sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 100, Name: "web-1", Disks: []string{"local-lvm:4"}, MACs: []string{""}})
	m.must(err)
	api, err := m.sim.Start(pvesim.Listen{Addr: "127.0.0.1:0", Plain: true})
	m.must(err)
	m.t.Cleanup(func() { _ = api.Close() })
	front, err := tls.Listen("tcp", "127.0.0.1:8006", &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair("/etc/pve/local/pveproxy-ssl.pem", "/etc/pve/local/pveproxy-ssl.key")
		return &pair, err
	}})
	m.must(err)
	m.t.Cleanup(func() { _ = front.Close() })
	go func() {
		for {
			outer, err := front.Accept()
			if err != nil {
				return
			}
			if inner, err := net.Dial("tcp", strings.TrimPrefix(api.URL, "http://")); err == nil {
				go func() { _, _ = io.Copy(inner, outer); _ = inner.Close() }()
				go func() { _, _ = io.Copy(outer, inner); _ = outer.Close() }()
			}
		}
	}()
}

// command returns a command as alice runs it with sudo.
func (m *machine) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(m.t.Context(), args[0], args[1:]...)
	cmd.Dir = "/"
	cmd.Env = []string{
		"PATH=" + m.dir + ":/usr/sbin:/usr/bin:/sbin:/bin", "SUDO_USER=alice", "HOME=" + m.dir,
		"NO_COLOR=1", "SSL_CERT_FILE=" + filepath.Join(m.dir, "authority.pem"),
	}
	return cmd
}

func (m *machine) run(args ...string) string {
	m.t.Helper()
	out, err := m.command(args...).CombinedOutput()
	if err != nil {
		m.t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return string(out)
}

func (m *machine) clicksRemove(gateway, user, vmid string) {
	m.t.Helper()
	trusted := x509.NewCertPool()
	trusted.AddCert(m.authority)
	browser := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted}, DisableKeepAlives: true}}
	clickRemove(m.t, browser, gateway, user, vmid)
}

func (m *machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// A terminal runs a command that asks questions.
type terminal struct {
	*machine

	cmd      *exec.Cmd
	keyboard *os.File
	output   chan string // closed when the command has ended
	screen   string
	answered int    // how much of the screen
	number   string // of the newest passkey
}

func (m *machine) atTerminal(args ...string) *terminal {
	m.t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	m.must(err)
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	m.must(errors.Join(err, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0)))
	device, err := os.OpenFile("/dev/pts/"+strconv.Itoa(number), os.O_RDWR|unix.O_NOCTTY, 0)
	m.must(err)
	defer device.Close()
	at := &terminal{machine: m, cmd: m.command(args...), keyboard: keyboard, output: make(chan string, 1<<16)}
	at.cmd.Stdin, at.cmd.Stdout, at.cmd.Stderr = device, device, device
	at.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	m.must(at.cmd.Start())
	var reading sync.WaitGroup
	reading.Go(func() {
		defer close(at.output)
		for buf := make([]byte, 4096); ; {
			n, err := keyboard.Read(buf)
			if err != nil {
				return
			}
			at.output <- strings.ReplaceAll(string(buf[:n]), "\r", "")
		}
	})
	m.t.Cleanup(func() { _ = at.cmd.Process.Kill(); reading.Wait(); _ = keyboard.Close() })
	return at
}

var questionForm = regexp.MustCompile(`(: |\[y/N\] )$`)

// nextQuestion reads until a question is open. It returns "" once the command has ended.
func (at *terminal) nextQuestion() string {
	at.t.Helper()
	for {
		if line := at.screen[max(at.answered, strings.LastIndexByte(at.screen, '\n')+1):]; questionForm.MatchString(line) {
			return line
		}
		select {
		case text, open := <-at.output:
			if !open {
				return ""
			}
			at.screen += text
		case <-time.After(2 * patience):
			at.t.Fatalf("the command hangs:\n%s", at.screen)
		}
	}
}

// readUntil reads until a question is open, or with "" until the command has ended.
func (at *terminal) readUntil(question string) {
	at.t.Helper()
	if got := at.nextQuestion(); !strings.Contains(got, question) || (question == "" && got != "") {
		at.t.Fatalf("waiting for %q:\n%s", question, at.screen)
	}
}

func (at *terminal) answers(question, answer string) {
	at.t.Helper()
	at.readUntil(question)
	at.answered = len(at.screen)
	at.machine.answers++
	_, err := at.keyboard.WriteString(answer + "\n")
	at.must(err)
}

// enrols makes a passkey, and types its number.
func (at *terminal) enrols() *person {
	at.t.Helper()
	p := at.makesPasskey()
	at.answers("Number on the page", at.number)
	p.sees("Your new passkey is confirmed")
	return p
}

// makesPasskey follows the QR code on a phone.
func (at *terminal) makesPasskey() *person {
	at.t.Helper()
	at.readUntil("Number on the page")
	link := regexp.MustCompile(`(https://` + nodeName + `:\d+)(/#/sign-in/\S+)`).FindStringSubmatch(at.screen[at.answered:])
	if link == nil {
		at.t.Fatalf("no link:\n%s", at.screen)
	}
	code, err := qrcode.New(link[0], qrcode.Low)
	if at.must(err); !strings.Contains(at.screen, code.ToSmallString(false)) {
		at.t.Errorf("no QR code of the link:\n%s", at.screen)
	}
	p := newPerson(at.t, link[1])
	// Chromium has its own list of authorities. clicksRemove and setup verify the certificate.
	_, err = chromedp.Call(p.ctx, security.SetIgnoreCertificateErrors, security.SetIgnoreCertificateErrorsParams{Ignore: true})
	p.must(err)
	p.isOnAPhone()
	p.open(link[2])
	p.clicks("Sign in")
	p.sees("Your keys")
	p.clicks(get[string](p, `document.querySelector('form button').innerText`)) // a passkey, or another one
	p.sees("Type this number into the terminal")
	p.seesNo("writ passkey confirm")
	at.number = get[string](p, `document.querySelector('.number').innerText`)
	return p
}

func (at *terminal) ends() string {
	at.t.Helper()
	at.readUntil("")
	if err := at.cmd.Wait(); err != nil {
		at.t.Fatalf("%v\n%s", err, at.screen)
	}
	return at.screen
}
