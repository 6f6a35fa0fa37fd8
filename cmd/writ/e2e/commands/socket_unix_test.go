//go:build unix && (slow || long)

package commands

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/signedop/passkeytest"
	"github.com/writ-pve/writ/internal/socketdir"
)

// The service has tokens, and a certificate that no client trusts.
func TestSocketConfirmsPasskeysWithTLS(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, err := socketdir.Make()
	must(err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	path := sitetest.New(t, dir)
	cert, key := writtest.Certificate(t)
	for _, v := range append(sitetest.Cluster(t), "WRIT_TLS_CERT_FILE="+cert, "WRIT_TLS_KEY_FILE="+key,
		"WRIT_TOKENS_FILE=tokens.yaml", "WRIT_CONFIG="+path, "SUDO_USER=ben") {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
	const page = "https://writ.example.org"
	old, err := passkeytest.New("writ.example.org", page)
	must(err)
	must(os.WriteFile(filepath.Join(dir, "policy.yaml"),
		[]byte("version: 1\npeople:\n  ben:\n    keys:\n      - key: "+old.Line()+"\n        format: webauthn\nroles: {}\n"), 0o600))
	c, err := config.Load(path, os.Environ())
	must(err)

	// A crash leaves the socket behind.
	stale, err := net.ListenUnix("unix", &net.UnixAddr{Name: c.SocketPath()})
	must(err)
	stale.SetUnlinkOnClose(false)
	must(stale.Close())
	s, err := start(t, c, nil)
	must(err)
	defer func() {
		if stop(t, s); os.Remove(c.SocketPath()) == nil {
			t.Error("the socket outlives the service")
		}
	}()
	if info, err := os.Stat(c.SocketPath()); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("socket: got %v, %v, want the mode 0600", info, err)
	}

	local, err := apiclient.Local(c)
	must(err)
	phone, err := passkeytest.New("writ.example.org", page)
	must(err)
	signature, err := phone.SignAs(signedop.NewPasskeySSHNamespace, []byte(signedop.NewPasskeyMessage))
	must(err)
	reply, err := local.Do(t.Context(), http.MethodPost, "/v1/passkeys",
		map[string]any{"key": phone.Line(), "credential": "abc", "origin": page, "signature": signature})
	must(err)
	var made requests.NewPasskey
	must(json.Unmarshal(reply.Body, &made))
	for person, want := range map[string]int{"ben": 1, "anna": 0} {
		var waiting requests.WaitingPasskeyList
		if err := local.Get(t.Context(), "/v1/passkeys/"+person, &waiting); err != nil || len(waiting.Passkeys) != want {
			t.Errorf("waiting passkeys of %s: got %v, %v, want %d", person, waiting, err, want)
		}
	}
	var out strings.Builder
	quoted := strings.ReplaceAll(made.Number, "-", " ") // as the page shows it
	code := run(t.Context(), []string{"passkey", "confirm", "ben", quoted}, nil, &out, &out)
	if code != 0 || !strings.Contains(out.String(), "ben holds no role") {
		t.Errorf("passkey confirm: exit code %d: %s", code, &out)
	}

	out.Reset()
	run(t.Context(), []string{"doctor"}, nil, &out, &out)
	for _, want := range []string{"it says that it is healthy", cert + ": valid until"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("doctor doesn't say %q:\n%s", want, &out)
		}
	}

	// The headers of the socket don't authenticate anywhere else.
	remote := &apiclient.Client{Base: s.URL, HTTP: trusting(t, cert)}
	reply, err = remote.DoWith(t.Context(),
		http.Header{route.PersonHeader: {"ben"}, route.UserHeader: {"ben"}}, http.MethodGet, "/v1/session", nil)
	if err != nil || reply.Status != http.StatusUnauthorized {
		t.Errorf("over the network: got %d, %v, want 401", reply.Status, err)
	}
}

func trusting(t *testing.T, certFile string) *http.Client {
	t.Helper()
	pem, err := os.ReadFile(certFile)
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(pem) {
		t.Fatalf("%s: no certificate: %v", certFile, err)
	}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
}
