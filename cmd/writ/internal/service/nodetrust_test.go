//go:build slow || long

package service

import (
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
)

// No request goes to pve2, so only the service's own look finds its certificate.
func TestUntrustedIdleNodeGetsNotice(t *testing.T) {
	t.Parallel()
	c := testConfig(t)
	stranger := httptest.NewUnstartedServer(nil)
	stranger.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	stranger.StartTLS()
	defer stranger.Close()
	c.Host.Proxmox.Nodes = map[string]string{"pve2": stranger.URL}
	s, err := startTest(t, c)
	if err != nil {
		t.Fatal(err)
	}
	defer sitetest.Stop(t, s)
	s.nodeCertificates.look(t.Context())
	s.watch.update(t.Context(), clock.System{}.Now())
	if got := fmt.Sprint(s.watch.notices()); !strings.Contains(got, "certificate of node pve2") || !strings.Contains(got, "writ trust") {
		t.Errorf("got the notices %s, want one with the node and the command", got)
	}
}
