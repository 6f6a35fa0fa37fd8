package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// A Certificate is a TLS certificate on which the service depends.
type Certificate struct {
	// Name says whose it is, such as "gateway" or "node pve1". It must be unique.
	Name     string
	NotAfter time.Time
}

var descExpiry = desc("writ_certificate_remaining_seconds",
	"Time until a certificate expires; negative afterwards. "+
		"certificate: api, gateway, events, database, node NAME, host, or notify NAME.", "certificate")

// certificates collects the time until certificates expire.
type certificates struct {
	list func() []Certificate
	now  func() time.Time
}

// Describe implements [prometheus.Collector].
func (certificates) Describe(ch chan<- *prometheus.Desc) { ch <- descExpiry }

// Collect implements [prometheus.Collector].
func (c certificates) Collect(ch chan<- prometheus.Metric) {
	for _, cert := range c.list() {
		remaining := cert.NotAfter.Sub(c.now())
		ch <- prometheus.MustNewConstMetric(descExpiry, prometheus.GaugeValue, remaining.Seconds(), cert.Name)
	}
}
