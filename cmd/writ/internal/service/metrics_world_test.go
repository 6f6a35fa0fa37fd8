//go:build slow || long

package service_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/request"
)

func wantMetrics(t *testing.T, s *service.Service, want map[string]float64) {
	t.Helper()
	got := service.Scrape(t, s)
	for name, value := range want {
		if v, found := got[name]; !found || v != value {
			t.Errorf("%s: got %v (found: %t), want %v", name, v, found, value)
		}
	}
}

func TestMetricsShowRequestsAndRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		wantMetrics(t, w.Service, map[string]float64{`writ_requests_open{state="needs-approval"}`: 0, `writ_bin_guests{state="waiting"}`: 0})
		w.Remove(105)
		w.Remove(911)
		w.Sign(w.Requests()[0])
		wantMetrics(t, w.Service, map[string]float64{
			`writ_requests_open{state="needs-approval"}`: 1,
			`writ_requests_open{state="approved"}`:       1,
			`writ_bin_guests{state="waiting"}`:           2,
			`writ_bin_bytes{storage="local-lvm"}`:        2 << 30,
		})
		if age := service.Scrape(t, w.Service)[`writ_requests_open_oldest_seconds{state="needs-approval"}`]; age <= 0 {
			t.Errorf("the oldest request is %v s old", age)
		}

		// The service's own work calls the host now and then, but not with each scrape.
		const scrapes = 20
		w.Calls.Take()
		for range scrapes {
			service.Scrape(t, w.Service)
		}
		if calls := w.Calls.Take(); len(calls) >= scrapes {
			t.Errorf("%d scrapes have called the host: %q", scrapes, calls)
		}

		w.Keep(105)
		w.Keep(911)
		wantMetrics(t, w.Service, map[string]float64{`writ_requests_open{state="approved"}`: 0, `writ_bin_guests{state="waiting"}`: 0})
	})
}

func TestStandbyReportsTheSameRequests(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, first, second := servicetest.NewReplicas(t)
		w.Conf = &first
		w.Start()
		_, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, sitetest.Destroy105())
		sitetest.NoError(t, err)
		standby, err := servicetest.Start(t, &second)
		sitetest.NoError(t, err)
		defer sitetest.Stop(t, standby)
		for _, s := range []*service.Service{w.Service, standby} {
			wantMetrics(t, s, map[string]float64{`writ_requests_open{state="needs-approval"}`: 1, `writ_bin_guests{state="waiting"}`: 0})
		}
	})
}

func TestScrapeReportsLastCheckOfHost(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		const failing, listed = `writ_check_failing{check="host"}`, `writ_attention_entries{kind="host"}`
		w.Until("the check at the start", w.Service.HostIsChecked)
		_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.FaultCut, Method: "GET", Path: "/version", Times: 1000})
		sitetest.NoError(t, err)
		wantMetrics(t, w.Service, map[string]float64{failing: 0, listed: 0})
		w.Service.RefreshHostHealth(t.Context()) // finds the result of the start
		w.Service.RefreshHostHealth(t.Context())
		wantMetrics(t, w.Service, map[string]float64{failing: 1, listed: 1})
	})
}
