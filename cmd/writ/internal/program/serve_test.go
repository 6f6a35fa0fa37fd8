//go:build slow || long

package program

import (
	"context"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

func TestServeExitsWithZeroIfStoppedWhileStarting(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()

	// The start waits for the takeover, which asks the host for its time.
	host := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		interrupt()
		<-r.Context().Done()
	}))
	defer host.Close()

	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: host.Certificate().Raw})
	t.Setenv("WRIT_HOST_PROXMOX_URL", host.URL)
	t.Setenv("WRIT_HOST_PROXMOX_CA_FILE", writtest.File(t, "ca.pem", string(authority)))
	t.Setenv("WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE", writtest.File(t, "secret", "secret\n"))
	t.Setenv("WRIT_LISTEN", "127.0.0.1:0")
	args := []string{"serve", "--config", sitetest.New(t, filepath.Join(t.TempDir(), "site"))}

	var out strings.Builder
	if code := (Build{}).Run(ctx, args, nil, io.Discard, &out); code != console.ExitOK {
		t.Errorf("got exit code %d and\n%s", code, out.String())
	}
}
