//go:build slow || long

package apiclient

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

func TestOpenFindsTheServiceOfTheConfiguration(t *testing.T) {
	t.Setenv(config.PathVariable, writtest.File(t, "writ.yaml", writtest.Config+"listen: 127.0.0.1:7599\n"))
	for address, want := range map[string]string{"": "http://127.0.0.1:7599", "http://127.0.0.1:7600": "http://127.0.0.1:7600"} {
		t.Setenv(config.URLVariable, address)
		c, err := Flags{}.Open()
		if err != nil || c.Base != want {
			t.Errorf("with $%s=%q: got %+v, %v, want %s", config.URLVariable, address, c, err, want)
		}
	}
}

func TestForbiddenSocketAdvisesSudo(t *testing.T) {
	failing := func(err error) *http.Client {
		return newHTTP(&http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return nil, err }})
	}
	c := &Client{
		Base: "https://127.0.0.1:1", HTTP: failing(syscall.ECONNREFUSED),
		socket: &socket{http: failing(&closedSocketError{"ledger.sock", fs.ErrPermission})},
	}
	if _, err := c.Session(t.Context()); !errors.Is(err, syscall.ECONNREFUSED) || !strings.Contains(err.Error(), "with sudo") {
		t.Errorf("got %v, want the advice to use sudo, and the network's error", err)
	}
}

func TestStoppedPackageNamesSystemctlAndJournal(t *testing.T) {
	refuse := func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	c := &Client{Base: "https://0.0.0.0:7420", HTTP: newHTTP(&http.Transport{DialContext: refuse}), packaged: true}
	_, err := c.Session(t.Context())
	if !errors.Is(err, syscall.ECONNREFUSED) {
		t.Fatalf("got %v, want a refused connection", err)
	}
	if said := err.Error(); !strings.Contains(said, "systemctl") || !strings.Contains(said, "journalctl") || strings.Contains(said, "7420") {
		t.Errorf("got %s", said)
	}
}
