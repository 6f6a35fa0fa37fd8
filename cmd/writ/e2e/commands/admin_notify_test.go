//go:build slow || long

package commands

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/admin"
)

// runNotifyTest runs writ notify test for one recipient with more keys. The files are beside the configuration.
func runNotifyTest(t *testing.T, keys string, files map[string]string) (code int, said string) {
	t.Helper()
	path := sitetest.New(t, filepath.Join(t.TempDir(), "w"))
	files[filepath.Base(path)] = contentOf(t, path) + "\nnotify: [{name: them, url_file: url, " + keys + "}]\n"
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(filepath.Dir(path), name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return writtest.Run(t, admin.Commands, "notify", "test", "--config", path)
}

func contentOf(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// serveTCP calls handle with each connection, closes it, and returns the address.
func serveTCP(t *testing.T, handle func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() { handle(c); _ = c.Close() }()
		}
	}()
	return l.Addr().String()
}

// Collectors with a list of allowed senders accept the connection first.
func TestNotifyTestReportsClosedConnection(t *testing.T) {
	t.Parallel()
	address := serveTCP(t, func(c net.Conn) { _, _ = c.Read(make([]byte, 1)) })
	code, said := runNotifyTest(t, "type: syslog", map[string]string{"url": "tcp://" + address})
	if code != 1 || !strings.Contains(said, "has closed the connection") {
		t.Errorf("got %d and %q", code, said)
	}
}

func TestCollectorsGetClientCertificates(t *testing.T) {
	t.Parallel()
	certFile, keyFile := writtest.Certificate(t)
	otherCert, otherKey := writtest.Certificate(t)
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		t.Fatal(err)
	}
	demands := &tls.Config{
		Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert,
		ClientCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13,
	}
	demands.ClientCAs.AddCert(pair.Leaf)
	syslog := serveTCP(t, func(c net.Conn) { _, _ = io.Copy(io.Discard, tls.Server(c, demands)) })
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	web.TLS, web.Config.ErrorLog = demands, log.New(io.Discard, "", 0)
	web.StartTLS()
	t.Cleanup(web.Close)
	for kind, address := range map[string]string{"syslog": "tls://" + syslog, "http-json": web.URL, "splunk, secret_file: token": web.URL} {
		for keys, want := range map[string]string{
			", cert_file: cert, key_file: key": "taken",
			"":                                 "the server asks for a client certificate",
			", cert_file: other-cert, key_file: other-key": "check that the server trusts the certificate",
		} {
			code, said := runNotifyTest(t, fmt.Sprintf("type: %s, ca_file: cert%s", kind, keys), map[string]string{
				"url": address, "token": "TOKEN\n", "cert": contentOf(t, certFile), "key": contentOf(t, keyFile),
				"other-cert": contentOf(t, otherCert), "other-key": contentOf(t, otherKey),
			})
			if (code == 0) != (want == "taken") || !strings.Contains(said, want) {
				t.Errorf("%s%s: got %d and %q, want %q", kind, keys, code, said, want)
			}
		}
	}
}

func TestNotifyTestHasLinkAndDetailsLikeRealNotices(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		t.Setenv("WRIT_SERVE_URL", "https://writ.example.org")
		got := make(chan []byte, 1)
		hook := bubbletest.Serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			got <- body
		}))
		t.Cleanup(hook.Close)
		code, said := runNotifyTest(t, "type: webhook, secret_file: secret",
			map[string]string{"url": hook.URL, "secret": "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"})
		if code != 0 {
			t.Fatal(said)
		}
		if body := string(<-got); !strings.Contains(body, `"link":"https://writ.example.org/#/"`) || !strings.Contains(body, `"details":{`) {
			t.Errorf("got %s", body)
		}
	})
}
