//go:build slow || long

package commands

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
)

// startPvesim runs the program's pvesim until interrupt is called, and returns what it printed when
// it was ready.
func startPvesim(t *testing.T, args ...string) (ready simcluster.Ready, interrupt func() (code int)) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	r, w := io.Pipe()
	ended := make(chan int, 1)
	go func() {
		ended <- run(ctx, append([]string{"pvesim", "--json"}, args...), strings.NewReader(""), w, io.Discard)
		_ = w.Close()
	}()
	if err := json.NewDecoder(r).Decode(&ready); err != nil {
		cancel()
		t.Fatalf("pvesim said %v and ended with %d", err, <-ended)
	}
	return ready, func() int {
		cancel()
		return <-ended
	}
}

// guestsOf asks a cluster's own interface which guests there are.
func guestsOf(t *testing.T, client *http.Client, url string) int {
	t.Helper()
	defer client.CloseIdleConnections()
	resp, err := client.Get(url + "/sim/guests") //nolint:noctx // the server ends with the test
	must(t, err)
	defer resp.Body.Close()
	var guests []map[string]any
	must(t, json.NewDecoder(resp.Body).Decode(&guests))
	return len(guests)
}

func TestPvesim(t *testing.T) {
	t.Parallel()
	ready, interrupt := startPvesim(t, "--nodes", "a,b", "--listen-each", "--guests", "7")
	pem, err := os.ReadFile(ready.CAFile)
	must(t, err)
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(pem)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}}}
	var text strings.Builder
	if ready.Text(&text); !strings.Contains(text.String(), ready.Fingerprints["a"]) {
		t.Errorf("people don't see the certificate's fingerprint:\n%s", text.String())
	}
	if len(ready.URLs) != 2 || len(ready.Fingerprints) != 2 {
		t.Errorf("%d URLs and %d fingerprints, want one for each of two nodes", len(ready.URLs), len(ready.Fingerprints))
	}
	for _, url := range ready.URLs {
		if got := guestsOf(t, client, url); got != 7 || len(ready.Guests) != 7 {
			t.Errorf("%d guests there, %d announced, want 7", got, len(ready.Guests))
		}
	}
	if info, err := os.Stat(ready.SecretFile); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("secret file: %v, %v, want mode 0600", info, err)
	}
	if code := interrupt(); code != console.ExitOK {
		t.Errorf("exit code %d, want 0", code)
	}
	if _, err := os.Stat(filepath.Dir(ready.SecretFile)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the temporary folder is still there (%v), want it gone", err)
	}
}

func TestPvesimKeepsNamedFolder(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "sim")
	for range 2 { // a second run replaces what the first left
		ready, interrupt := startPvesim(t, "--http", "--dir", dir, "--guests", "0")
		if ready.CAFile != "" || !strings.HasPrefix(ready.URL, "http://127.0.0.1:") {
			t.Errorf("CA %q and URL %s, want no TLS", ready.CAFile, ready.URL)
		}
		if got := guestsOf(t, &http.Client{Transport: &http.Transport{}}, ready.URL); got != 0 {
			t.Errorf("%d guests, want none", got)
		}
		if code := interrupt(); code != console.ExitOK {
			t.Errorf("exit code %d, want 0", code)
		}
		if _, err := os.Stat(ready.SecretFile); err != nil {
			t.Errorf("secret file: %v, want it kept", err)
		}
	}
}

// A running service reconnects.
func TestPvesimRestart(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "sim")
	first, interrupt := startPvesim(t, "--dir", dir)
	held := make(map[string]string) // what a service has read at its start
	for _, file := range []string{first.CAFile, first.SecretFile, first.PasswordFile, first.RootFile} {
		data, err := os.ReadFile(file)
		must(t, err)
		held[file] = string(data)
	}
	interrupt()
	again, interrupt := startPvesim(t, "--dir", dir, "--seed", "2")
	defer interrupt()
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(held[first.CAFile]))
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}}}
	if got := guestsOf(t, client, first.URL); got != 3 {
		t.Errorf("%d guests at the address of before, want 3", got)
	}
	for file, want := range held {
		if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("%s: got %q, %v, want %q as before", filepath.Base(file), got, err, want)
		}
	}
	c, err := config.Load(again.ConfigFile, nil)
	must(t, err)
	host, err := pvehost.Open(c, nil)
	must(t, err)
	defer host.Close()
	if _, err := host.ForeignAttempts(t.Context(), func(string) bool { return true }); err != nil { // as the service user
		t.Errorf("the service user can't look at its tokens: %v", err)
	}
}

func TestPvesimRejectsInvalidFlags(t *testing.T) {
	for name, args := range map[string][]string{
		"bad node name":       {"--nodes", "pve_1"},
		"one node twice":      {"--nodes", "a,a"},
		"too many guests":     {"--guests", "1000000"},
		"an address and name": {"--listen", "nowhere"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("TMPDIR", t.TempDir())
			var errs strings.Builder
			code := run(t.Context(), append([]string{"pvesim"}, args...), strings.NewReader(""), io.Discard, &errs)
			if code == console.ExitOK || errs.Len() == 0 {
				t.Errorf("exit code %d with %q, want an error", code, errs.String())
			}
			leftNothing(t, os.Getenv("TMPDIR"))
		})
	}
}

func TestPvesimAddsZFSOnRequest(t *testing.T) {
	t.Parallel()
	for flag, want := range map[string]bool{"--zfs": true, "--zfs=false": false} {
		ready, interrupt := startPvesim(t, "--http", flag)
		resp, err := http.Get(ready.URL + "/sim/storages") //nolint:noctx // the server ends with the test
		must(t, err)
		body, err := io.ReadAll(resp.Body)
		must(t, err)
		resp.Body.Close()
		if got := strings.Contains(string(body), `"id":"local-zfs","type":"zfspool"`); got != want {
			t.Errorf("%s: storages %s, want local-zfs: %t", flag, body, want)
		}
		interrupt()
	}
}

func TestPvesimFrontPageSaysHowToRemoveAGuest(t *testing.T) {
	t.Parallel()
	ready, interrupt := startPvesim(t, "--http")
	defer interrupt()

	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get(ready.URL) //nolint:noctx // the server ends with the test
	must(t, err)
	defer resp.Body.Close()

	page, err := io.ReadAll(resp.Body)
	must(t, err)
	if resp.StatusCode != http.StatusOK || !strings.Contains(string(page), "writ request") {
		t.Errorf("got %s: %s", resp.Status, page)
	}
}
