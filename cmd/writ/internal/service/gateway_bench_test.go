package service

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

// A gatewayBench reaches a host over TLS in three ways: directly, through a plain reverse proxy, and through
// the gateway.
type gatewayBench struct {
	client            *http.Client
	host, plain, writ string
	sim               *pvesim.Sim
	service           *Service
	calls             *sitetest.HostCalls
}

const benchSecret = "aaaaaaaa-1111-4111-8111-111111111111"

func newGatewayBench(b *testing.B, nodes ...string) *gatewayBench {
	b.Helper()
	calls := new(sitetest.HostCalls)
	var note func(pvesim.Request)
	if len(nodes) > 0 { // the reads of a single node are too fast to be noted
		note = calls.Note
	}
	sim, err := pvesim.New(pvesim.Options{Nodes: nodes, OnRequest: note})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(sim.Close)
	sim.AddUser("writ@pve", "")
	sim.Grant("/", "writ@pve", "Administrator", true)
	if _, err := sim.AddToken("writ@pve!writ", pvesim.Token{Secret: benchSecret}); err != nil {
		b.Fatal(err)
	}
	if _, err := sim.AddGuest(pvesim.Guest{VMID: 100, Name: "web-1"}); err != nil {
		b.Fatal(err)
	}
	host, err := sim.Start(pvesim.Listen{Addr: "127.0.0.1:0"})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = host.Close() })

	cert, key := writtest.Certificate(b)
	c, err := config.Load(sitetest.New(b, filepath.Join(b.TempDir(), "w")), []string{
		"WRIT_HOST_PROXMOX_URL=" + host.URL, "WRIT_HOST_PROXMOX_CA_FILE=" + writtest.File(b, "ca.pem", string(host.CAPEM)),
		"WRIT_HOST_PROXMOX_TOKEN_ID=writ@pve!writ", "WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE=" + writtest.File(b, "secret", benchSecret),
		"WRIT_LISTEN=127.0.0.1:0", "WRIT_INSTANCE=bench", "WRIT_SERVE_PROXMOX_LISTEN=127.0.0.1:0",
		"WRIT_SERVE_PROXMOX_TLS_CERT_FILE=" + cert, "WRIT_SERVE_PROXMOX_TLS_KEY_FILE=" + key,
	})
	if err != nil {
		b.Fatal(err)
	}
	s, err := Start(b.Context(), Options{Config: c, Log: slog.New(slog.DiscardHandler), Version: "bench"})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := s.Stop(ctx); err != nil {
			b.Error(err)
		}
	})

	to, err := url.Parse(host.URL)
	if err != nil {
		b.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(to)
	known := x509.NewCertPool()
	known.AppendCertsFromPEM(host.CAPEM)
	proxy.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: known}, MaxIdleConnsPerHost: 128}
	anyone := &tls.Config{InsecureSkipVerify: true}
	plain := httptest.NewTLSServer(proxy)
	b.Cleanup(plain.Close)
	return &gatewayBench{
		client: &http.Client{Transport: &http.Transport{TLSClientConfig: anyone, MaxIdleConnsPerHost: 128}},
		host:   host.URL, plain: plain.URL, writ: s.GatewayURL, sim: sim, service: s, calls: calls,
	}
}

// read returns how long a read takes.
func (g *gatewayBench) read(b *testing.B, at, path string) time.Duration {
	b.Helper()
	r, err := http.NewRequestWithContext(b.Context(), http.MethodGet, at+"/api2/json"+path, nil)
	if err != nil {
		b.Fatal(err)
	}
	r.Header.Set("Authorization", "PVEAPIToken=writ@pve!writ="+benchSecret)
	began := time.Now()
	resp, err := g.client.Do(r)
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
	g := newGatewayBench(b)
	for name, path := range benchReads {
		b.Run(name, func(b *testing.B) {
			took := map[string][]time.Duration{}
			for b.Loop() {
				for way, at := range map[string]string{"host": g.host, "plain-proxy": g.plain, "gateway": g.writ} {
					took[way] = append(took[way], g.read(b, at, path))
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
