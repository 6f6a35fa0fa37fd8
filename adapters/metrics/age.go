package metrics

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// A lastEvent remembers when a counter of alarms last rose. Prometheus only sees an increase between two samples, so it misses an event
// before its first scrape, such as one that the service finds at its start.
type lastEvent struct{ at atomic.Pointer[time.Time] }

func (e *lastEvent) note(now time.Time) { e.at.Store(&now) }

// ageGauge returns a gauge of the seconds since the event. It is infinite until there is one.
func (e *lastEvent) ageGauge(o prometheus.GaugeOpts, now func() time.Time) prometheus.Collector {
	return prometheus.NewGaugeFunc(o, func() float64 {
		at := e.at.Load()
		if at == nil {
			return math.Inf(1)
		}
		return now().Sub(*at).Seconds()
	})
}
