//go:build slow || long

package commands

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/internal/porttest"
)

// A teller is a service that says one thing to each request, and hangs up.
type teller []func(w http.ResponseWriter, lastID string)

func (said *teller) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if len(*said) == 0 {
		http.Error(w, "asked once too often", http.StatusNotFound)
		return
	}
	say := (*said)[0]
	*said = (*said)[1:]
	say(w, r.Header.Get("Last-Event-ID"))
}

// anEvent is sent to clients that continue after the previous id. Then the connection breaks.
func anEvent(t *testing.T, n int, typ, data string) func(http.ResponseWriter, string) {
	return func(w http.ResponseWriter, lastID string) {
		want := ""
		if n > 1 {
			want = fmt.Sprintf("l:s:%d", n-1)
		}
		if lastID != want {
			t.Errorf("event %d is asked for behind %q, want %q", n, lastID, want)
		}
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprintf(w, "id: l:s:%d\ndata: {\"cursor\":\"l:s:%d\",\"stream\":\"op-x\",\"revision\":%d,\"type\":%q,\"data\":%s}\n\n: half of",
			n, n, n, typ, data)
	}
}

func caughtUp(w http.ResponseWriter, _ string) {
	w.Header().Set("Content-Type", "text/event-stream")
	fmt.Fprint(w, "event: caught-up\nid: l:s:9\ndata: {}\n\n")
}

// The service disconnects slow readers, such as a pager.
func TestTailSurvivesDisconnects(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		said := &teller{anEvent(t, 1, "A", "{}"), anEvent(t, 2, "B", "{}"), caughtUp}
		srv := bubbletest.Serve(t, said)
		defer srv.Close()
		var out, errs bytes.Buffer
		code := run(t.Context(), []string{"events", "tail", "--url", srv.URL}, strings.NewReader(""), &out, &errs)
		if code != console.ExitOK || strings.Count(out.String(), "\n") != 2 || errs.Len() > 0 {
			t.Errorf("code %d, shown %q and %q; want both events and nothing else", code, &out, &errs)
		}
	})
}

// Without --follow it doesn't wait for a service that is down.
func TestTailReportsMissingEvents(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		said := &teller{anEvent(t, 1, "A", "{}"), func(http.ResponseWriter, string) { panic(http.ErrAbortHandler) }}
		srv := bubbletest.Serve(t, said)
		defer srv.Close()
		var out, errs bytes.Buffer
		code := run(t.Context(), []string{"events", "tail", "--url", srv.URL}, strings.NewReader(""), &out, &errs)
		if code != console.ExitFailed || !strings.Contains(errs.String(), "the rest comes with --from l:s:1") {
			t.Errorf("code %d, said %q; want %d and where to go on", code, &errs, console.ExitFailed)
		}
	})
}

// until ends a context when a text was written.
type until struct {
	written bytes.Buffer
	text    string
	end     context.CancelFunc
}

func (u *until) Write(b []byte) (int, error) {
	n, err := u.written.Write(b)
	if strings.Contains(u.written.String(), u.text) {
		u.end()
	}
	return n, err
}

// A proxy answers while the service restarts.
func TestTailFollowsAcrossProxyErrors(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		said := &teller{anEvent(t, 1, "A", "{}"), func(w http.ResponseWriter, _ string) {
			w.Header().Set("Content-Type", "text/html")
			w.WriteHeader(http.StatusBadGateway)
			_, _ = io.WriteString(w, "<h1>502 Bad Gateway</h1>")
		}, anEvent(t, 2, "B", "{}")}
		srv := bubbletest.Serve(t, said)
		defer srv.Close()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		out, errs := &until{text: " B ", end: cancel}, &bytes.Buffer{}
		code := run(ctx, []string{"events", "tail", "--follow", "--url", srv.URL}, strings.NewReader(""), out, errs)
		if code != console.ExitOK || !strings.Contains(out.written.String(), " B ") {
			t.Errorf("code %d, shown %q, said %q; want both events", code, &out.written, errs)
		}
	})
}

// Reasons are free text, and must not be able to fake events.
func TestTailPrintsEventsOnOneLine(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		said := &teller{
			anEvent(t, 1, "OpRefused",
				`{"agent":"lab","instance":"i","at":"2026-11-23T09:00:00Z","reason":"expired","detail":"x\n2026-11-23T09:00:00Z  op-6f1c9a0e…  3  OpSucceeded"}`),
			caughtUp,
		}
		srv := bubbletest.Serve(t, said)
		defer srv.Close()
		var out, errs bytes.Buffer
		code := run(t.Context(), []string{"events", "tail", "--url", srv.URL}, strings.NewReader(""), &out, &errs)
		if code != console.ExitOK || strings.Count(out.String(), "\n") != 1 || !strings.Contains(out.String(), "expired: x 2026") {
			t.Errorf("code %d, shown %q, said %q; want one line", code, &out, &errs)
		}
	})
}

// --follow once retried forever, and submit called the result undecided.
func TestPermanentErrorsAreNotRetried(t *testing.T) {
	t.Parallel()
	serve := func(demands tls.ClientAuthType) *httptest.Server {
		srv := httptest.NewUnstartedServer(http.NotFoundHandler())
		srv.TLS = &tls.Config{MinVersion: tls.VersionTLS13, ClientAuth: demands}
		srv.Config.ErrorLog = log.New(io.Discard, "", 0)
		srv.StartTLS()
		t.Cleanup(srv.Close)
		return srv
	}
	secure, strict := serve(tls.NoClientCert), serve(tls.RequireAnyClientCert)
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	must(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}), 0o600))
	_, port, _ := strings.Cut(strings.TrimPrefix(secure.URL, "https://"), ":")
	for name, c := range map[string]struct {
		args []string
		flag string
	}{
		"a certificate that is not trusted": {[]string{"--url", secure.URL}, "--service-ca-file"},
		"another host's certificate": {
			[]string{"--url", "https://localhost:" + port, "--service-ca-file", ca}, "--url must name the service",
		},
		"TLS where there is none": {
			[]string{"--url", strings.Replace(plain.URL, "http:", "https:", 1)}, "--url must begin with http://",
		},
		"no TLS where there is": {
			[]string{"--url", strings.Replace(secure.URL, "https:", "http:", 1)}, "--url must begin with https://",
		},
		"no client certificate": {[]string{"--url", strict.URL, "--service-ca-file", ca}, "--client-cert-file"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, command := range [][]string{
				{"events", "tail", "--follow"},
				{"submit", "--class", "guest-start", "--qemu", "105", "--node", "pve1"},
				{"void", strings.Repeat("6f1c9a0e", 4), "--reason", "x"},
			} {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				var out bytes.Buffer
				said := &until{text: "going on in", end: cancel}
				code := run(ctx, append(command, c.args...), strings.NewReader(""), &out, said)
				if text := out.String() + said.written.String(); code != console.ExitFailed ||
					!strings.Contains(text, c.flag) || strings.Count(text, "\n") != 1 {
					t.Errorf("%s: code %d, said %q; want %d and a line with %s", command[0], code, text, console.ExitFailed, c.flag)
				}
			}
		})
	}
}

func TestTailFollowsAcrossRestart(t *testing.T) {
	t.Parallel()
	addr := porttest.Refusing(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	said := &until{text: "going on in", end: cancel}
	code := run(ctx, []string{"events", "tail", "--follow", "--url", "http://" + addr}, strings.NewReader(""), io.Discard, said)
	if code != console.ExitOK || !strings.Contains(said.written.String(), "refused") {
		t.Errorf("code %d, said %q; want it to go on until it is interrupted", code, &said.written)
	}
}
