//go:build slow || long

package service

import (
	"crypto/sha256"
	"fmt"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
)

// scrape returns the service's metrics by name and labels.
func scrape(t *testing.T, s *Service) map[string]float64 {
	t.Helper()
	all := make(map[string]float64)
	for line := range strings.Lines(answerOf(t, s, "GET", "/metrics", "")) {
		if i := strings.LastIndex(line, " "); strings.HasPrefix(line, "writ_") {
			value, err := strconv.ParseFloat(strings.TrimSpace(line[i:]), 64)
			sitetest.NoError(t, err)
			all[line[:i]] = value
		}
	}
	return all
}

func TestCertificatesOfServiceAndNodesAreMeasured(t *testing.T) {
	t.Parallel()
	node := httptest.NewTLSServer(nil)
	defer node.Close()
	c := testConfig(t)
	c.Host.Proxmox.Nodes = map[string]string{"pve2": node.URL}
	c.Host.Proxmox.Fingerprints = []string{strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(node.Certificate().Raw)), " ", ":")}
	s, err := startTest(t, c)
	sitetest.NoError(t, err)
	defer sitetest.Stop(t, s)
	s.nodeCertificates.look(t.Context())
	got := scrape(t, s)[`writ_certificate_remaining_seconds{certificate="node pve2"}`]
	if want := time.Until(node.Certificate().NotAfter).Seconds(); got < want || got > want+time.Hour.Seconds() {
		t.Errorf("the node's certificate: got %v s, want %v s", got, want)
	}

	var pair config.TLS
	pair.CertFile, pair.KeyFile = writtest.Certificate(t)
	own := &config.Config{
		TLS: pair, Notify: []config.Notify{{Name: "siem", CertFile: pair.CertFile, KeyFile: pair.KeyFile}, {Name: "chat"}},
	}
	own.Serve.ProxmoxTLS, own.Serve.EventsTLS = pair, pair
	var names []string
	for _, cert := range (metricSources{&Service{Store: &ledger.Ledger{}, opts: Options{Config: own}}}).certificates() {
		names = append(names, cert.Name)
		if left := time.Until(cert.NotAfter); left <= 0 || left > time.Hour {
			t.Errorf("%s expires in %s, want within an hour", cert.Name, left)
		}
	}
	if want := []string{"api", "gateway", "events", "notify siem"}; !slices.Equal(names, want) {
		t.Errorf("got %q, want %q", names, want)
	}
}
