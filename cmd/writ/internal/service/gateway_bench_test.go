//go:build slow || long

package service

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

const benchSecret = "aaaaaaaa-1111-4111-8111-111111111111"

// benchClient keeps its connections, and accepts the benchmarks' own certificates.
var benchClient = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, MaxIdleConnsPerHost: 128}}

// newTLSSite returns a site that isn't started yet. It has only guest 100, and its host and gateway use TLS.
func newTLSSite(b *testing.B, withoutApproval string, nodes ...string) *binSite {
	b.Helper()
	s := newBinSite(b)
	s.nodes, s.guests = nodes, 0
	s.must(os.WriteFile(s.conf.Policy.Path, []byte("version: 1\npeople: {}\nroles: {}\nwithout_approval: "+withoutApproval), 0o600))
	s.conf.Serve.ProxmoxTLS.CertFile, s.conf.Serve.ProxmoxTLS.KeyFile = writtest.Certificate(b)
	return s
}

// startPlainProxy starts a reverse proxy that checks nothing, and returns its URL.
func startPlainProxy(b *testing.B, host *pvesim.Server) string {
	b.Helper()
	to, err := url.Parse(host.URL)
	if err != nil {
		b.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(to)
	known := x509.NewCertPool()
	known.AppendCertsFromPEM(host.CAPEM)
	proxy.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: known}, MaxIdleConnsPerHost: 128}
	plain := httptest.NewTLSServer(proxy)
	b.Cleanup(plain.Close)
	return plain.URL
}

// timeRead returns how long a read takes.
func timeRead(b *testing.B, at, path string) time.Duration {
	b.Helper()
	r, err := http.NewRequestWithContext(b.Context(), http.MethodGet, at+"/api2/json"+path, nil)
	if err != nil {
		b.Fatal(err)
	}
	r.Header.Set("Authorization", "PVEAPIToken=writ@pve!writ="+benchSecret)
	began := time.Now()
	resp, err := benchClient.Do(r)
	if err != nil {
		b.Fatal(err)
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode != http.StatusOK {
		b.Fatal(resp.Status, err)
	}
	return time.Since(began)
}

// benchReads has one call that pveproxy answers directly, and one that it forwards to pvedaemon.
// Clients drop the connection after the second kind.
var benchReads = map[string]string{"config": "/nodes/pve1/qemu/100/config", "status": "/nodes/pve1/qemu/100/status/current"}

// BenchmarkGatewayRead takes turns, so that other load affects all three ways.
func BenchmarkGatewayRead(b *testing.B) {
	s := newTLSSite(b, "[]", "pve1")
	s.start()
	ways := map[string]string{"host": s.server.URL, "plain-proxy": startPlainProxy(b, s.server), "gateway": s.service.GatewayURL}
	for name, path := range benchReads {
		b.Run(name, func(b *testing.B) {
			took := map[string][]time.Duration{}
			for b.Loop() {
				for way, at := range ways {
					took[way] = append(took[way], timeRead(b, at, path))
				}
			}
			median := func(way string) float64 {
				slices.Sort(took[way])
				return float64(took[way][len(took[way])/2].Microseconds())
			}
			for way := range took {
				b.ReportMetric(median(way), way+"-µs")
			}
			b.ReportMetric(median("gateway")-median("host"), "added-µs")
		})
	}
}
