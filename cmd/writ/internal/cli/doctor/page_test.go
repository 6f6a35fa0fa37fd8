//go:build slow || long

package doctor

import (
	"crypto/x509"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/internal/porttest"
)

func newDoctor(t *testing.T, keys string) *doctor {
	t.Helper()
	conf, err := config.Load(writtest.File(t, "writ.yaml", writtest.Config+keys), nil)
	if err != nil {
		t.Fatal(err)
	}
	return &doctor{conf: conf, now: time.Now, progress: func(string) {}}
}

func wantFinding(t *testing.T, dr *doctor, state State, text string) {
	t.Helper()
	if got := dr.diagnosis.Checks; len(got) != 1 || got[0].State != state || !strings.Contains(got[0].Found, text) {
		t.Errorf("got %+v, want %s: %s", got, state, text)
	}
}

func TestOwnCertificateExpires(t *testing.T) {
	cert, key := writtest.Certificate(t) // valid for two hours, of which one is left
	for later, want := range map[time.Duration]State{0: OK, 45 * time.Minute: Warn, 2 * time.Hour: Fail} {
		dr := newDoctor(t, "tls: {cert_file: "+cert+", key_file: "+key+"}\n")
		dr.now = func() time.Time { return time.Now().Add(later) }
		dr.checkOwnCertificates()
		wantFinding(t, dr, want, cert)
	}
	const day = 24 * time.Hour
	for left, want := range map[time.Duration]State{20 * day: OK, 13 * day: Warn} {
		dr, end := newDoctor(t, ""), time.Now().Add(left)
		dr.checkExpiry("a proxy", &x509.Certificate{NotBefore: end.Add(-90 * day), NotAfter: end})
		wantFinding(t, dr, want, "a proxy")
	}
}

func TestPageMustLeadToWrit(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, map[string]string{
			"/healthz": `{"status":"ok"}`, "/readyz": `{"ready":true,"checks":{"ledger":"ok"}}`,
		}[r.URL.Path])
	}))
	defer service.Close()
	other, untrusted := httptest.NewServer(http.NotFoundHandler()), httptest.NewTLSServer(service.Config.Handler)
	defer other.Close()
	defer untrusted.Close()
	closed := &httptest.Server{URL: "http://" + porttest.Refusing(t)}
	for _, c := range []struct {
		listen, page *httptest.Server
		state        State
		found        string
	}{
		{service, service, OK, "leads to writ"},
		{service, closed, Warn, "doesn't lead to writ"},
		{service, other, Warn, "another server answers there (404"},
		{service, untrusted, Warn, "certificate"},
		{closed, service, Warn, "while the service doesn't answer"},
	} {
		dr := newDoctor(t, "listen: "+strings.TrimPrefix(c.listen.URL, "http://")+"\nserve: {url: "+
			strings.Replace(c.page.URL, "127.0.0.1", "localhost", 1)+"}\n")
		dr.checkPage(t.Context())
		wantFinding(t, dr, c.state, c.found)
	}
}

func TestServiceMustReadItsKey(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root gives files to others")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const service = 64_900
	key := writtest.File(t, "key.pem", "")
	dr := newDoctor(t, "")
	dr.conf.TLS.KeyFile = key
	must(os.WriteFile(dr.conf.Store.HighWater, nil, 0o600))
	must(os.Chown(dr.conf.Store.HighWater, service, service))
	for _, dir := range []string{filepath.Dir(key), filepath.Dir(filepath.Dir(key)), filepath.Dir(dr.conf.Store.HighWater)} {
		must(os.Chmod(dir, 0o755))
	}
	dr.checkReadable(t.Context())
	wantFinding(t, dr, Fail, "can't read "+key)

	dr.diagnosis.Checks = nil
	must(os.Chown(key, service, service))
	if dr.checkReadable(t.Context()); len(dr.diagnosis.Checks) > 0 {
		t.Errorf("its own key: got %+v", dr.diagnosis.Checks)
	}
	must(os.Chmod(filepath.Dir(key), 0o700))
	dr.checkReadable(t.Context())
	wantFinding(t, dr, Fail, "can't read "+key)
}
