//go:build slow || long

package setup

import (
	"crypto/x509"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/notice"
)

// eventsConnection runs setup, and returns the connection string that it prints.
func eventsConnection(s *servicetest.World, flags ...string) *url.URL {
	s.T.Helper()
	code, said := runSetup(s, append(flags, "--yes")...)
	u, err := url.Parse(regexp.MustCompile(`esdb://.*`).FindString(said))
	if code != 0 || err != nil || u.Host == "" {
		s.T.Fatalf("exit code %d, and no connection string:\n%s", code, said)
	}
	return u
}

func TestEventsKeepPasswordAndCertificate(t *testing.T) {
	s := newSite(t)
	cert := newCertificate(t, s.Path("page"), inDays(90), "writ.example.org")
	first := eventsConnection(s, append(ownPorts(t), "--certificate", cert, "--events", "yes")...)
	verify := func(u *url.URL) {
		t.Helper()
		tls, roots := configOf(s).Serve.EventsTLS, x509.NewCertPool()
		pair, err := files.ReadKeyPair(tls.CertFile, tls.KeyFile)
		must(t, err)
		authority := u.Query().Get("tlsCAFile")
		roots.AppendCertsFromPEM([]byte(read(t, authority)))
		_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: u.Hostname()})
		if must(t, err); files.Stat(tls.KeyFile).Mode().Perm() != 0o600 || files.Stat(authority).Mode().Perm() != 0o644 {
			t.Error("want a private key, and a public authority")
		}
	}
	if verify(first); first.Hostname() != "writ.example.org" {
		t.Errorf("got %s, want the page's name", first)
	}
	authority := read(t, s.Path(eventsAuthorityName))
	must(t, os.Remove(s.Path(eventsAuthorityName))) // as after a restore
	if again := eventsConnection(s, "--events", "yes"); again.String() != first.String() || read(t, s.Path(eventsAuthorityName)) != authority {
		t.Errorf("a second run has changed %s to %s, or the authority", first, again)
	}
	cert = newCertificate(t, s.Path("page"), inDays(90), "other.example.org")
	moved := eventsConnection(s, "--certificate", cert, "--events", "yes")
	if verify(moved); moved.Hostname() != "other.example.org" || moved.User.String() != first.User.String() {
		t.Errorf("got %s after %s", moved, first)
	}
	if wantSetup(s, 0, "", "--yes", "--events", "no"); configOf(s).Serve.EventsListen != "" {
		t.Errorf("got\n%s", configAndPolicy(s))
	}
	if eventsConnection(s, "--events", "yes").User.String() == first.User.String() {
		t.Error("the old password works again")
	}
}

func TestEventsLeaveOwnSettingsAlone(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wantSetup(s, 0, "", "--yes")
	must(t, files.Replace(s.Path("writ.yaml"), []byte(read(t, s.Path("writ.yaml"))+"serve: {events_listen: '127.0.0.1:2999'}\n")))
	before := configAndPolicy(s)
	if got := eventsConnection(s, "--events", "yes").String(); got != "esdb://localhost:2999?tls=false" || configAndPolicy(s) != before {
		t.Errorf("got %s, and\n%s", got, configAndPolicy(s))
	}
	if wantSetup(s, 0, "", "--yes", "--events", "no"); configOf(s).Serve.EventsListen != "" {
		t.Errorf("got\n%s", configAndPolicy(s))
	}
}

func TestSealsUseMailAccountOfNotices(t *testing.T) {
	t.Parallel()
	server, mail := writtest.MailServer(t)
	s := newSite(t)
	wantSetup(s, 0, "", "--yes", "--notices", "ops@example.org", "--mail-server", server,
		"--mail-user", "writ@example.org", "--notices-secret-file", writtest.File(t, "password", "a b\n"))
	<-mail
	wantSetup(s, 0, "Sent a test notice.", "--yes", "--seals", "Audit <audit@example.org>")
	if text := <-mail; !strings.Contains(text, "RCPT TO:<audit@example.org>") || !strings.Contains(text, "AUTH PLAIN") || len(mail) > 0 {
		t.Errorf("got %d more mails after\n%s", len(mail), text)
	}
	n := configOf(s).Notify
	if len(n) != 2 || !slices.Equal(n[1].Of, []notice.Kind{notice.Seal}) || read(t, n[1].SecretFile) != "a b\n" {
		t.Fatalf("got %+v", n)
	}
	if wantSetup(s, 0, "", "--yes", "--notices", "none", "--seals", "none"); len(configOf(s).Notify) != 0 {
		t.Errorf("got\n%s", configAndPolicy(s))
	}
}
