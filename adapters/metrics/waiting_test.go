package metrics_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/metrics"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/request"
)

// withWaiting adds requests, guests and certificates to sources. Reading the first two fails with err.
func withWaiting(s metrics.Sources, err error) metrics.Sources {
	s.OpenRequests = func(context.Context) ([]request.Request, error) {
		return []request.Request{
			{MadeAt: since.Add(-time.Minute), Status: &request.Status{MissingApprovals: "1 more"}},
			{MadeAt: since.Add(-time.Hour), Status: &request.Status{MissingApprovals: "2 more"}},
			{MadeAt: since.Add(-time.Second), Status: &request.Status{MissingApprovals: "1 more"}},
			{MadeAt: since.Add(-24 * time.Hour)},
		}, err
	}
	guest := func(state bin.State, sizes map[string]int64) request.Recycled {
		return request.Recycled{Request: request.Request{Status: &request.Status{Guest: state}}, Sizes: sizes}
	}
	s.Bin = func(context.Context) ([]request.Recycled, error) {
		return []request.Recycled{
			guest(bin.StateWaiting, map[string]int64{"tank": 1, "ceph": 20}),
			guest(bin.StateWaiting, nil),
			guest(bin.StateStranded, map[string]int64{"tank": 300}),
			guest(bin.StateLeaving, map[string]int64{"tank": 4000}),
		}, err
	}
	s.Certificates = func() []metrics.Certificate {
		return []metrics.Certificate{{Name: "api", NotAfter: since.Add(time.Hour)}, {Name: "node pve1", NotAfter: since.Add(-time.Minute)}}
	}
	return s
}

func TestRequestsBinAndCertificatesAreMeasured(t *testing.T) {
	m := metrics.New("test", func() time.Time { return since })
	m.Watch(withWaiting(metrics.Sources{Engine: &standing{}, Queue: &standing{}}, nil))
	want(t, figures(t, m), map[string]string{
		`writ_requests_open{state="needs-approval"}`:                  "3",
		`writ_requests_open{state="approved"}`:                        "1",
		`writ_requests_open_oldest_seconds{state="needs-approval"}`:   "3600",
		`writ_requests_open_oldest_seconds{state="approved"}`:         "86400",
		`writ_bin_guests{state="waiting"}`:                            "2",
		`writ_bin_guests{state="stranded"}`:                           "1",
		`writ_bin_guests{state="leaving"}`:                            "1",
		`writ_bin_guests{state="due"}`:                                "0",
		`writ_bin_guests{state="gone"}`:                               "",
		`writ_bin_bytes{storage="tank"}`:                              "301",
		`writ_bin_bytes{storage="ceph"}`:                              "20",
		`writ_certificate_remaining_seconds{certificate="api"}`:       "3600",
		`writ_certificate_remaining_seconds{certificate="node pve1"}`: "-60",
	})
}

func TestUnreadableLedgerOmitsRequestsAndBin(t *testing.T) {
	m := metrics.New("test", func() time.Time { return since })
	m.Watch(withWaiting(metrics.Sources{Engine: &standing{}, Queue: &standing{}}, errors.New("no connection")))
	for name, value := range figures(t, m) {
		if strings.HasPrefix(name, "writ_requests_") || strings.HasPrefix(name, "writ_bin_") {
			t.Errorf("got %s %s", name, value)
		}
	}
}
