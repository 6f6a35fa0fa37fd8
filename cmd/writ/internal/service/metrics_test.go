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

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/request"
)

// scrape returns the service's metrics by name and labels.
func scrape(t *testing.T, s *Service) map[string]float64 {
	t.Helper()
	all := make(map[string]float64)
	for line := range strings.Lines(answerOf(t, s, "GET", "/metrics", "")) {
		if i := strings.LastIndex(line, " "); strings.HasPrefix(line, "writ_") {
			value, err := strconv.ParseFloat(strings.TrimSpace(line[i:]), 64)
			noError(t, err)
			all[line[:i]] = value
		}
	}
	return all
}

func wantMetrics(t *testing.T, s *Service, want map[string]float64) {
	t.Helper()
	got := scrape(t, s)
	for name, value := range want {
		if v, found := got[name]; !found || v != value {
			t.Errorf("%s: got %v (found: %t), want %v", name, v, found, value)
		}
	}
}

func TestMetricsShowRequestsAndRecycleBin(t *testing.T) {
	t.Parallel()
	w := newRecyclingWorld(t)
	wantMetrics(t, w.service, map[string]float64{`writ_requests_open{state="needs-approval"}`: 0, `writ_bin_guests{state="waiting"}`: 0})
	w.remove(105)
	w.remove(911)
	w.sign(w.requests()[0])
	wantMetrics(t, w.service, map[string]float64{
		`writ_requests_open{state="needs-approval"}`: 1,
		`writ_requests_open{state="approved"}`:       1,
		`writ_bin_guests{state="waiting"}`:           2,
		`writ_bin_bytes{storage="local-lvm"}`:        2 << 30,
	})
	if age := scrape(t, w.service)[`writ_requests_open_oldest_seconds{state="needs-approval"}`]; age <= 0 {
		t.Errorf("the oldest request is %v s old", age)
	}

	// The service's own work calls the host now and then, but not with each scrape.
	const scrapes = 20
	w.calls.take()
	for range scrapes {
		scrape(t, w.service)
	}
	if calls := w.calls.take(); len(calls) >= scrapes {
		t.Errorf("%d scrapes have called the host: %q", scrapes, calls)
	}

	w.keep(105)
	w.keep(911)
	wantMetrics(t, w.service, map[string]float64{`writ_requests_open{state="approved"}`: 0, `writ_bin_guests{state="waiting"}`: 0})
}

func TestStandbyReportsTheSameRequests(t *testing.T) {
	t.Parallel()
	w, first, second := newReplicas(t)
	w.conf = &first
	w.start()
	_, err := w.service.desk.Make(t.Context(), request.Caller{Name: "alice"}, destroy105())
	noError(t, err)
	standby, err := startTest(t, &second)
	noError(t, err)
	defer stopTest(t, standby)
	for _, s := range []*Service{w.service, standby} {
		wantMetrics(t, s, map[string]float64{`writ_requests_open{state="needs-approval"}`: 1, `writ_bin_guests{state="waiting"}`: 0})
	}
}

func TestScrapeReportsLastCheckOfHost(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	const failing, listed = `writ_check_failing{check="host"}`, `writ_attention_entries{kind="host"}`
	w.until("the check at the start", w.service.hostHealth.fresh.Load)
	_, err := w.sim.Inject(cluster.Fault{Kind: cluster.FaultCut, Method: "GET", Path: "/version", Times: 1000})
	noError(t, err)
	wantMetrics(t, w.service, map[string]float64{failing: 0, listed: 0})
	w.service.hostHealth.refresh(t.Context()) // finds the result of the start
	w.service.hostHealth.refresh(t.Context())
	wantMetrics(t, w.service, map[string]float64{failing: 1, listed: 1})
}

func TestCertificatesOfServiceAndNodesAreMeasured(t *testing.T) {
	t.Parallel()
	node := httptest.NewTLSServer(nil)
	defer node.Close()
	c := testConfig(t)
	c.Host.Proxmox.Nodes = map[string]string{"pve2": node.URL}
	c.Host.Proxmox.Fingerprints = []string{strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(node.Certificate().Raw)), " ", ":")}
	s, err := startTest(t, c)
	noError(t, err)
	defer stopTest(t, s)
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
	for _, cert := range (metricSources{&Service{opts: Options{Config: own}}}).certificates() {
		names = append(names, cert.Name)
		if left := time.Until(cert.NotAfter); left <= 0 || left > time.Hour {
			t.Errorf("%s expires in %s, want within an hour", cert.Name, left)
		}
	}
	if want := []string{"api", "gateway", "events", "notify siem"}; !slices.Equal(names, want) {
		t.Errorf("got %q, want %q", names, want)
	}
}
