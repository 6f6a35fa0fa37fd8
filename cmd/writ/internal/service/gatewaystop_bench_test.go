//go:build slow || long

package service

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
)

// timeStop returns how long the host takes to start a task after a click on Stop.
func (s *binSite) timeStop(b *testing.B, at, ticket, csrf string) time.Duration {
	b.Helper()
	s.sim.PowerGuest(100, true)
	r, err := http.NewRequestWithContext(b.Context(), http.MethodPost, at+"/api2/extjs/nodes/pve1/qemu/100/status/stop", nil)
	if err != nil {
		b.Fatal(err)
	}
	r.Header.Set("X-Requested-With", "XMLHttpRequest")
	r.Header.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(ticket))
	r.Header.Set("CSRFPreventionToken", csrf)
	began := time.Now()
	resp, err := benchClient.Do(r)
	if err != nil {
		b.Fatal(err)
	}
	defer resp.Body.Close()
	var a sitetest.PageAnswer
	if err := json.NewDecoder(resp.Body).Decode(&a); err != nil || !sitetest.IsHostsTask(a.Text()) {
		b.Fatalf("got %+v and %v, want the host's task", a, err)
	}
	return time.Since(began)
}

// BenchmarkStop clicks Stop while a storage and another node hang, at the gateway and at the host in turn.
func BenchmarkStop(b *testing.B) {
	s, calls := newTLSSite(b, sitetest.SetupsPowerRule, "pve1", "pve2"), new(sitetest.HostCalls)
	s.onRequest = calls.Note
	s.start()
	s.sim.AddUser("ui-alice@pve", "correct horse")
	s.sim.Grant("/", "ui-alice@pve", "Administrator", true)
	ticket, csrf := s.sim.Ticket("ui-alice@pve")
	sitetest.HangStorageAndNode(b, s.sim)
	var direct, through []time.Duration
	var reads []int
	for b.Loop() {
		direct = append(direct, s.timeStop(b, s.server.URL, ticket, csrf))
		calls.Take()
		through = append(through, s.timeStop(b, s.service.GatewayURL, ticket, csrf))
		reads = append(reads, sitetest.ReadsBeforeStop(calls.Take()))
	}
	slices.Sort(direct)
	slices.Sort(through)
	slices.Sort(reads)
	middle := len(direct) / 2
	b.ReportMetric(float64(direct[middle].Microseconds()), "host-µs")
	b.ReportMetric(float64(through[middle].Microseconds()), "gateway-µs")
	b.ReportMetric(float64(slices.Max(through).Microseconds()), "slowest-gateway-µs")
	b.ReportMetric(float64(reads[middle]), "reads")
	if added := through[middle] - direct[middle]; added > 200*time.Millisecond || reads[middle] > sitetest.MostReadsBeforeStop {
		b.Errorf("the gateway adds %s and %d reads, want at most 0.2 s and %d", added, reads[middle], sitetest.MostReadsBeforeStop)
	}
}
