//go:build slow || long

package commands

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"io"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// A tokensConfig is one that has a place for tokens and nothing in it.
func tokensConfig(t *testing.T) (c *config.Config, path string) {
	t.Helper()
	path = writtest.File(t, "writ.yaml", writtest.Config+"tokens_file: tokens.yaml\n")
	c, err := config.Load(path, nil)
	must(t, err)
	return c, path
}

func TestConcurrentTokenChanges(t *testing.T) {
	t.Parallel()
	c, path := tokensConfig(t)
	const each = 8
	var all sync.WaitGroup
	for _, who := range []string{"a", "b", "c"} {
		all.Go(func() {
			for i := range each {
				name := who + string(rune('0'+i))
				var errs bytes.Buffer
				if code := run(t.Context(), []string{"token", "create", name, "--scope", "read", "--config", path},
					nil, io.Discard, &errs); code != 0 {
					t.Errorf("create %s: exit code %d: %s", name, code, errs.String())
				}
				if i%2 == 1 {
					if code := run(t.Context(), []string{"token", "revoke", name, "--config", path}, nil, io.Discard, &errs); code != 0 {
						t.Errorf("revoke %s: exit code %d: %s", name, code, errs.String())
					}
				}
			}
		})
	}
	all.Wait()
	tokens, err := c.AllTokens()
	must(t, err)
	var names []string
	for _, tok := range tokens {
		names = append(names, tok.Name)
	}
	slices.Sort(names)
	if got, want := strings.Join(names, " "), "a0 a2 a4 a6 b0 b2 b4 b6 c0 c2 c4 c6"; got != want {
		t.Errorf("tokens of %s, want those of %s", got, want)
	}
	left, err := filepath.Glob(filepath.Join(filepath.Dir(path), "*"))
	if err != nil || len(left) != 3 {
		t.Errorf("files %v (%v), want only the configuration, the tokens and their revocations", left, err)
	}
}

func TestInvalidTokensFile(t *testing.T) {
	t.Parallel()
	c, path := tokensConfig(t)
	digest := strings.Repeat("ab", 32)
	one := "{name: x, sha256: " + digest + ", scopes: [read], created: 2026-11-23T09:00:00Z}"
	for name, f := range map[string]struct{ text, says string }{
		"one":             {"tokens: [" + one + "]\n", ""},
		"none":            {"tokens: []\n", ""},
		"expiring":        {"tokens: [" + strings.Replace(one, "}", ", expires: 2027-01-01T00:00:00Z}", 1) + "]\n", ""},
		"twice":           {"tokens: [" + one + ", " + one + "]\n", "name: already used by another caller"},
		"an unknown key":  {"tokens: [{nam: x}]\n", "unknown key \"tokens[0].nam\""},
		"no digest":       {"tokens: [{name: x, scopes: [read]}]\n", "sha256: missing"},
		"half a digest":   {"tokens: [{name: x, sha256: abab, scopes: [read]}]\n", "tokens[0].sha256"},
		"empty":           {"", "holds nothing"},
		"a date and time": {"tokens: [" + strings.Replace(one, "2026-11-23T09:00:00Z", "yesterday", 1) + "]\n", "tokens[0].created"},
	} {
		must(t, os.WriteFile(c.TokensFile, []byte(f.text), 0o600))
		tokens, err := c.AllTokens()
		if (err == nil) != (f.says == "") ||
			(err != nil && (!strings.Contains(err.Error(), f.says) || !strings.Contains(err.Error(), "tokens.yaml"))) {
			t.Errorf("%s: %+v, %v; want an error that names the file and says %q", name, tokens, err, f.says)
		}
		var errs bytes.Buffer
		if code := run(t.Context(), []string{"token", "ls", "--config", path}, nil, io.Discard, &errs); name == "empty" && code == 0 {
			t.Errorf("%s: listed", name)
		}
	}
}

// issue writes a client's certificate and key, and its authority's certificate.
func issue(t *testing.T, subject pkix.Name) (caFile, certFile, keyFile string) {
	t.Helper()
	caKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	ca := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "ca"}, NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	leaf := &x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: subject, NotAfter: time.Now().Add(time.Hour),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	write := func(name, kind string, der []byte, err error) string {
		must(t, err)
		return writtest.File(t, name, string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
	}
	caDER, err := x509.CreateCertificate(rand.Reader, ca, ca, caKey.Public(), caKey)
	caFile = write("ca.pem", "CERTIFICATE", caDER, err)
	leafDER, err := x509.CreateCertificate(rand.Reader, leaf, ca, key.Public(), caKey)
	certFile = write("client.pem", "CERTIFICATE", leafDER, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	return caFile, certFile, write("client.key", "PRIVATE KEY", keyDER, err)
}

// This test uses the complete service over TLS, with metrics and events over HTTP/2.
func TestClientCertificates(t *testing.T) {
	t.Parallel()
	c := newServiceConfig(t)
	c.TLS = selfSigned(t)
	caFile, certFile, keyFile := issue(t, pkix.Name{CommonName: "prometheus", Organization: []string{"Lab"}})
	c.Clients = config.Clients{CAFile: caFile, Certificates: []config.Client{
		{Name: "prometheus", Subject: "CN=prometheus,O=Lab", Scopes: []route.Scope{route.ScopeRead}},
	}}
	s, err := start(t, c, nil)
	must(t, err)
	defer stop(t, s)
	ask := func(args ...string) (int, string) {
		var out, errs strings.Builder
		code := run(t.Context(), append(args, "--url", s.URL, "--service-ca-file", c.TLS.CertFile), strings.NewReader(""), &out, &errs)
		return code, out.String() + errs.String()
	}
	if code, text := ask("ops", "ls"); code != console.ExitFailed || !strings.Contains(text, "unauthorized") {
		t.Errorf("without anything: exit code %d: %s; want it refused", code, text)
	}
	if code, text := ask("ops", "ls", "--client-cert-file", certFile, "--client-key-file", keyFile); code != 0 {
		t.Errorf("with the certificate: exit code %d: %s", code, text)
	}
	if code, text := ask("ops", "ls", "--client-cert-file", certFile); code != console.ExitUsage {
		t.Errorf("with half of it: exit code %d: %s", code, text)
	}
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	must(t, err)
	roots := x509.NewCertPool()
	text, err := os.ReadFile(c.TLS.CertFile)
	if err != nil || !roots.AppendCertsFromPEM(text) {
		t.Fatalf("read the service's certificate: %v", err)
	}
	web := &http.Client{
		Transport: &http.Transport{
			ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{
				RootCAs: roots, Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12,
			},
		},
	}
	defer web.CloseIdleConnections()
	fetch := func(path string) *http.Response {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL+path, nil)
		must(t, err)
		resp, err := web.Do(r)
		must(t, err)
		if resp.StatusCode != http.StatusOK || resp.ProtoMajor != 2 {
			t.Errorf("GET %s: %s over %s, want 200 over HTTP/2", path, resp.Status, resp.Proto)
		}
		return resp
	}
	resp := fetch("/metrics")
	figures, _ := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	for _, want := range []string{
		`writ_view_caught_up{view="recoveryqueue"} 1`, `writ_queue_limit 1024`,
		`writ_launching_halted 0`, `writ_ops_in_flight{state="launching"} 0`,
		`writ_http_requests_total{operation="GET /v1/ops",status="401"} 1`,
		`writ_build_info{version="test"} 1`, `writ_ledger_disk_free_bytes `, `go_goroutines `,
	} {
		if !bytes.Contains(figures, []byte(want)) {
			t.Errorf("the figures lack %s:\n%s", want, figures)
		}
	}
	events := fetch("/v1/events")
	seen := make([]byte, 0, 4096)
	for !bytes.Contains(seen, []byte("event: caught-up")) {
		b := make([]byte, 1024)
		n, err := events.Body.Read(b)
		if seen = append(seen, b[:n]...); err != nil {
			t.Fatalf("events: %v after %s", err, seen)
		}
	}
	if !bytes.Contains(seen, []byte(`"type":"PolicyLoaded"`)) {
		t.Errorf("events %s, want the policy among them", seen)
	}
	_ = events.Body.Close()

	required := *c
	required.Clients.Required = true
	conf := &tls.Config{MinVersion: tls.VersionTLS12}
	if err := required.Clients.RequestCertificates(conf); err != nil || conf.ClientAuth != tls.RequireAndVerifyClientCert {
		t.Errorf("required: %v, %v; want it demanded", conf.ClientAuth, err)
	}
	if err := (config.Clients{CAFile: c.Policy.Path}).RequestCertificates(conf); err == nil ||
		!strings.Contains(err.Error(), "clients.ca_file") {
		t.Errorf("authorities that are none: %v, want an error of clients.ca_file", err)
	}
}

// signInWith opens a link as the page does, at the address where the service listens, and then asks
// with the cookie who one is.
func signInWith(t *testing.T, service, page, link string) httpapi.Session {
	t.Helper()
	secret, ok := strings.CutPrefix(link, page+"/#/sign-in/")
	if !ok {
		t.Fatalf("link %q, want one to %s", link, page)
	}
	ask := func(method, body string, cookies []*http.Cookie) (*http.Response, []byte) {
		r, err := http.NewRequestWithContext(t.Context(), method, service+"/v1/session", strings.NewReader(body))
		must(t, err)
		r.Host = strings.TrimPrefix(strings.TrimPrefix(page, "http://"), "https://")
		r.Header.Set("Origin", page)
		r.Header.Set("Content-Type", "application/json")
		for _, c := range cookies {
			r.AddCookie(c)
		}
		resp, err := writtest.Client.Do(r)
		must(t, err)
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s %s: %d %s, %v", method, r.URL, resp.StatusCode, text, err)
		}
		return resp, text
	}
	in, _ := ask(http.MethodPost, `{"secret":"`+secret+`"}`, nil)
	_, text := ask(http.MethodGet, "", in.Cookies())
	var who httpapi.Session
	must(t, json.Unmarshal(text, &who))
	return who
}

func TestTokenCreateWeb(t *testing.T) {
	c, path := tokensConfig(t)
	writ := func(code int, want string, args ...string) string {
		t.Helper()
		var out strings.Builder
		got := run(t.Context(), append(args, "--config", path), strings.NewReader(""), &out, &out)
		if got != code || !strings.Contains(out.String(), want) {
			t.Fatalf("writ %v: exit code %d, want %d and %q in:\n%s", args, got, code, want, out.String())
		}
		return out.String()
	}
	out := writ(0, "http://localhost:7420/#/sign-in/writ_", "token", "create", "alice", "--web")
	_, secret, _ := strings.Cut(out, "/#/sign-in/")
	secret, _, _ = strings.Cut(secret, "\n")
	writ(0, "", "token", "create", "alice", "--web") // for another browser
	tokens, err := c.AllTokens()
	if err != nil || len(tokens) != 1 || len(tokens[0].Links) != 2 || tokens[0].Owner != "alice" || len(tokens[0].Scopes) != 5 {
		t.Fatalf("got %+v, %v; want one entry with two links, for which alice asks herself", tokens, err)
	}
	text, err := os.ReadFile(c.TokensFile)
	if err != nil || strings.Contains(string(text), secret) || strings.Contains(string(text), "0000000") {
		t.Errorf("the file holds a secret, or a digest of nothing (%v):\n%s", err, text)
	}
	writ(1, "alice is known already, and has the scopes", "token", "create", "alice", "--web", "--scope", "read")
	writ(1, "alice is known already, and has the scopes", "token", "create", "alice", "--scope", "read")
	writ(0, "token of alice", "token", "create", "alice", "--scope", "void,resolve,request,submit,read")
	writ(1, "there is a token of alice", "token", "create", "alice", "--scope", "read")
	writ(0, " 2 ", "token", "ls")
	writ(0, "revoked", "token", "revoke", "alice")
	if tokens, err := c.AllTokens(); err != nil || len(tokens) != 0 {
		t.Errorf("after revoking: %+v, %v", tokens, err)
	}
	t.Setenv("WRIT_SERVE_URL", "https://writ.example.org")
	writ(0, "https://writ.example.org/#/sign-in/writ_", "token", "create", "alice", "--web")
	t.Setenv("WRIT_SERVE_WEB", "false")
	writ(1, "serve.web is false", "token", "create", "bob", "--web")
	t.Setenv("WRIT_SERVE_WEB", "true")
	t.Setenv("WRIT_SERVE_URL", "http://192.168.1.5:7420")
	writ(1, "IP address", "token", "create", "bob", "--web")
}

func TestNewTokenWorksAtOnce(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		site := sitetest.New(t, filepath.Join(t.TempDir(), "w"))
		must(t, os.WriteFile(site, []byte(read(t, site)+"tokens_file: tokens.yaml\n"), 0o600))
		host := servicetest.NewStockSite(t, pvesim.Options{}, pvesim.Listen{Plain: true})
		c, err := config.Load(site, append(prepareRecycleBin(host), "WRIT_TOKEN=from-the-manual"))
		must(t, err)
		s, err := start(t, c, nil)
		must(t, err)
		defer stop(t, s)
		for _, name := range []string{"a", "b", "c"} { // the service's own check can't catch them all by chance
			file := filepath.Join(t.TempDir(), "token")
			mustRun(t, "token", "create", name, "--scope", "read", "--config", site, "--out", file)
			mustRun(t, "ops", "ls", "--url", s.URL, "--token-file", file)
		}
	})
}
