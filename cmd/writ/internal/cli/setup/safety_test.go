//go:build slow || long

package setup

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/doctor"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/pagecert"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/domain/op"
)

func editFile(s *servicetest.World, name, old, replacement string) {
	s.T.Helper()
	text := read(s.T, s.Path(name))
	if !strings.Contains(text, old) {
		s.T.Fatalf("%s lacks %q", name, old)
	}
	must(s.T, os.WriteFile(s.Path(name), []byte(strings.Replace(text, old, replacement, 1)), 0o600))
}

// wantWipeRights checks the rights on the host, and what doctor and a plan say about them.
func wantWipeRights(s *servicetest.World, want bool) {
	s.T.Helper()
	c := configOf(s)
	settings, _ := pvehost.Settings(c)
	host, err := pvehost.New(settings, nil)
	must(s.T, err)
	defer host.Close()
	have, _, err := host.Access.ReadAccess(s.T.Context(), func(string) {})
	must(s.T, err)
	for _, privilege := range []string{"Sys.Modify", "Permissions.Modify"} {
		if _, held := have.Privileges(c.Host.Proxmox.User, "/")[privilege]; held != want {
			s.T.Errorf("the service user has %s on /: %t, want %t", privilege, held, want)
		}
	}
	for _, e := range have.ACL {
		if e.Who == c.Host.Proxmox.TokenID && slices.ContainsFunc(have.Roles[e.Role], func(p string) bool {
			return !strings.HasSuffix(p, ".Audit")
		}) {
			s.T.Errorf("%s has %v on %s, want only audit rights", e.Who, have.Roles[e.Role], e.Path)
		}
	}
	if user, token, _ := strings.Cut(c.Host.Proxmox.TokenID, "!"); !have.Users[user].Tokens[token].Separated {
		s.T.Error("the token has all rights of its user")
	}
	const command = "writ setup --wipe-rights yes"
	var out strings.Builder
	err = doctor.Run(s.T.Context(), &console.Console{Out: &out, Err: io.Discard, Now: time.Now, JSON: true},
		doctor.Options{Config: s.Path("writ.yaml")})
	if said := out.String(); err != nil || strings.Contains(said, "pveum") || strings.Contains(said, command) == want {
		s.T.Errorf("doctor: %v\n%s", err, said)
	}
	plan, err := host.Plan(s.T.Context(),
		op.Intent{Class: op.StorageWipe, Target: op.Target{Node: "pve1", Pool: &op.Pool{Kind: op.ZFS, Name: "tank"}}})
	if err != nil || strings.Contains(plan.Obstacles.String(), command) == want {
		s.T.Errorf("the plan has the obstacles %q, %v", plan.Obstacles, err)
	}
}

func TestSetupGrantsWipeRightsOnlyWithFlag(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wantSetup(s, 0, "", "--yes", "--recycle-bin", "14d")
	if !allows(read(t, s.Path("policy.yaml")), op.StorageWipe) {
		t.Error("the policy doesn't cover storage-wipe")
	}
	wantWipeRights(s, false)
	wantSetup(s, 0, "nearly an administrator's rights", "--yes", "--wipe-rights", "yes")
	wantSetup(s, 0, "", "--yes", "--recycle-bin", "30d") // without the flag they stay
	wantWipeRights(s, true)
	wantSetup(s, 0, "", "--yes", "--wipe-rights", "no")
	wantWipeRights(s, false)
}

func TestSetupRejectsUnconfirmedCertificateOfHost(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wantSetup(s, 0, "", "--yes")
	other := strings.Repeat("AA:", 31) + "AA"
	pinCertificate(s, other)
	before := configAndPolicy(s)
	wantSetup(s, 1, "shows another certificate", "--yes", "--fingerprint", other)
	wantSetup(s, 2, "can't be confirmed", "--yes", "--fingerprint", "")
	if configAndPolicy(s) != before {
		t.Errorf("got\n%s", configAndPolicy(s))
	}
}

func TestSetupKeepsHandEditedFiles(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wantSetup(s, 0, "", "--yes", "--recycle-bin", "14d")
	editFile(s, "policy.yaml", "undo: 14d", "undo: 14d # agreed in May\n        backup: exists\n        protect_backup: true")
	for _, name := range []string{"writ.yaml", "policy.yaml"} {
		must(t, os.WriteFile(s.Path(name), []byte(writtest.SavedAs("# Zoë's notes\n" + read(t, s.Path(name)))["by Windows"]), 0o600))
	}
	before := configAndPolicy(s)
	if wantSetup(s, 0, "", "--yes", "--recycle-bin", "14d"); configAndPolicy(s) != before {
		t.Errorf("the same answer has changed the files:\n%s", configAndPolicy(s))
	}
	wantSetup(s, 0, "", "--yes", "--recycle-bin", "30d", "--certificate", "none")
	if got := configAndPolicy(s); strings.Count(got, "# Zoë's notes") != 2 || !strings.Contains(got, "undo: 30d # agreed in May") {
		t.Errorf("got\n%s", got)
	}
	wantSetup(s, 0, "protect_backup", "--diff", "--yes", "--recycle-bin", "none")
	if config.PolicyOrNil(s.Path("policy.yaml")).Document().HasUndo() {
		t.Errorf("got\n%s", configAndPolicy(s))
	}
}

// The copy would put the private key into a file that everyone can read, and a change of route would delete that file.
func TestSetupKeepsOwnFileWithNameOfCopy(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	cert := newCertificate(t, s.Path("mine"), inDays(90), "writ.example.org")
	must(t, os.WriteFile(s.Path(pagecert.CopyName), []byte(read(t, cert)), 0o644))
	wantSetup(s, 2, "give it another name", "--yes", "--certificate", s.Path(pagecert.CopyName), "--certificate-key", s.Path("mine.key"))
	wantSetup(s, 2, "give it another name", "--yes", "--certificate", cert)
	if read(t, s.Path(pagecert.CopyName)) != read(t, cert) {
		t.Fatal("the file was overwritten")
	}
	must(t, os.Remove(s.Path(pagecert.CopyName)))
	wantSetup(s, 0, "", "--yes", "--certificate", cert)
	wantSetup(s, 2, "name the original", "--yes", "--certificate", s.Path(pagecert.CopyName))
}

const serviceUID = 64_900

// Otherwise the service's user could name any key on the machine, and get a copy.
func TestRenewalAsRootRejectsSourceOfAnotherUser(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root gives files to others")
	}
	s := newSite(t)
	wantSetup(s, 0, "", "--yes", "--certificate", newCertificate(t, filepath.Join(t.TempDir(), "mine"), inDays(90), "writ.example.org"))
	for _, path := range []string{s.Path(pagecert.SourceName), s.Path("writ.yaml"), s.Dir()} {
		must(t, os.Chown(path, serviceUID, serviceUID))
		wantSetup(s, 1, "another user than root can change "+path+":", "--renew-certificate")
		must(t, os.Chown(path, 0, 0))
	}
	must(t, os.Chmod(s.Path(pagecert.SourceName), 0o666))
	wantSetup(s, 1, "another user than root", "--renew-certificate")
}

// Without a network device, this machine can't resolve its own name in the tailnet.
func TestPageCheckWithTailscaleNeedsNoDNS(t *testing.T) {
	t.Parallel()
	stem := filepath.Join(t.TempDir(), "ts")
	pair, err := files.ReadKeyPair(newCertificate(t, stem, inDays(90), "pve1.invalid"), stem+".key")
	must(t, err)
	page := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"checks": {"ledger": "ok"}}`)
	}))
	page.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	page.StartTLS()
	defer page.Close()
	g := guide{
		app: &app{&console.Console{Now: time.Now}}, conf: &config.Config{Listen: page.Listener.Addr().String()},
		answers: answers{route: &pageRoute{source: new(pagecert.Source), pair: pair}},
	}
	for name, valid := range map[string]bool{"pve1.invalid": true, "other.invalid": false} {
		g.conf.Serve.URL = "https://" + name + ":7420"
		if err := g.checkPage(t.Context()); (err == nil) != valid {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestSetupSavesLoginAtMailServer(t *testing.T) {
	t.Parallel()
	server, _ := writtest.MailServer(t)
	s := newSite(t)
	wantSetup(s, 0, "Sent a test notice.", "--yes", "--notices", "Ops <ops@example.org>", "--mail-server", server,
		"--mail-user", "writ@example.org", "--notices-secret-file", writtest.File(t, "password", "a b\n"))
	n := configOf(s).Notify[0]
	if n.Mail.To[0] != "ops@example.org" || n.Mail.From != "writ@example.org" || read(t, n.SecretFile) != "a b\n" {
		t.Errorf("got %+v", n)
	}
}

func TestSetupSendsTestMail(t *testing.T) {
	t.Parallel()
	server, mail := writtest.MailServer(t)
	wantSetup(newSite(t), 0, "Sent a test notice.", "--yes", "--notices", "ops@example.org", "--mail-server", server)
	select {
	case text := <-mail:
		if !strings.Contains(text, "RCPT TO:<ops@example.org>") || !strings.Contains(text, "\nSubject: ") {
			t.Errorf("got\n%s", text)
		}
	default:
		t.Error("no mail has arrived")
	}
}

// A link signs in as the caller of that name. With another owner, the person could approve their own requests.
func TestInviteRejectsNameOfAnothersToken(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wantSetup(s, 0, "", "--yes", "--certificate", "none")
	tokens := "tokens:\n  - {name: ben, owner: alice, scopes: [read, request], sha256: " + strings.Repeat("ab", 32) +
		", created: 2026-01-01T00:00:00Z}\n"
	must(t, files.Replace(configOf(s).TokensFile, []byte(tokens)))
	code, said := writtest.Run(t, withNeighbours, "invite", "ben", "--config", s.Path("writ.yaml"))
	if code != 2 || !strings.Contains(said, "belongs to alice") {
		t.Errorf("exit code %d:\n%s", code, said)
	}
}
