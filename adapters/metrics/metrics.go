// Package metrics counts what a service does, for Prometheus.
//
// It only observes. A [Metrics] wraps the ledger and the host for the engine, counts HTTP requests,
// and reads the queue and the views on each scrape. The wrappers never change a call, a response or
// an error.
//
// Counters start at zero with the process. Totals over the life of a ledger come from the ledger.
//
// Label values come from closed sets: classes, reasons, kinds, the names of operations, nodes and storages. Nonces and
// the names of people, guests and callers are never labels.
package metrics

import (
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Histogram buckets, in seconds. An append takes as long as an fsync, from tens of microseconds up. A request may wait for an op
// to end.
var (
	appendBuckets  = []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10}
	requestBuckets = []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10, 60, 300}
)

// Metrics holds the service's metrics, and implements httpapi.Observer. It is safe for concurrent use.
type Metrics struct {
	registry *prometheus.Registry
	now      func() time.Time
	began    time.Time

	started   *prometheus.CounterVec
	ended     *prometheus.CounterVec
	refusals  *prometheus.CounterVec
	contested prometheus.Counter
	lateCall  lastEvent
	bypassed  prometheus.Counter
	bypass    lastEvent
	appends   *prometheus.HistogramVec
	newest    newest
	attempts  *prometheus.HistogramVec
	claims    sync.Map // when each attempt in flight began, by its id

	hostCalls  *prometheus.HistogramVec
	hostErrors *prometheus.CounterVec

	requests     *prometheus.CounterVec
	requestTimes *prometheus.HistogramVec
	gateway      *prometheus.CounterVec
	gatewayTimes *prometheus.HistogramVec
	subscribers  prometheus.Gauge
	left         *prometheus.CounterVec
}

// New returns metrics that start at zero, in a registry of their own.
func New(version string, now func() time.Time) *Metrics {
	m := &Metrics{registry: prometheus.NewRegistry(), now: now, began: now()}
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
		m.registry.MustRegister(v)
		return v
	}
	histogram := func(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
		v := prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, labels)
		m.registry.MustRegister(v)
		return v
	}

	m.started = counter("writ_ops_started_total", "Attempts that this process claimed by recording OpStarted.", "class")
	m.ended = counter("writ_ops_ended_total",
		"Attempts that this process ended, by result (succeeded, failed or voided), "+
			"kind of failure and effect on the host.", "class", "result", "kind", "effect")
	m.attempts = histogram("writ_attempt_seconds",
		"Duration of the attempts that this process ended, from the claim to the end on record. outcome: succeeded, failed.",
		attemptBuckets, "class", "outcome")
	m.refusals = counter(
		"writ_refusals_total",
		"Submissions that the gate refused, including those that were not recorded individually.", "reason",
	)

	m.appends = histogram("writ_append_seconds",
		"Duration of appends to the ledger, including group commit and fsync. "+
			"outcome: ok, lost (another writer was first), invalid, unknown.",
		appendBuckets, "outcome")

	m.hostCalls = histogram("writ_host_call_seconds", "Duration of calls to the host, by call.", requestBuckets, "call")
	m.hostErrors = counter("writ_host_errors_total",
		"Calls to the host that failed. "+
			"kind: definite (it started nothing), other-copy (ALARM), timeout, cancelled, "+
			"unreachable, other.", "call", "kind")

	m.requests = counter("writ_http_requests_total", "HTTP requests, by operation and status.", "operation", "status")
	m.requestTimes = histogram(
		"writ_http_request_seconds", "Duration of HTTP requests, including waits for ops and event streams.",
		requestBuckets, "operation",
	)

	m.gateway = counter("writ_gateway_requests_total",
		"Requests that the Proxmox VE gateway forwarded, by method and by the status that the client received.", "method", "status")
	m.gatewayTimes = histogram("writ_gateway_request_seconds",
		"Duration of forwarded requests, including the host's time and uploads. Consoles are excluded.", requestBuckets, "method")

	m.left = counter(
		"writ_subscribers_left_total",
		"Subscribers that disconnected. why: gone, slow, stopping, unauthorized, unavailable.", "why",
	)
	m.contested = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "writ_contested_total", Help: "ALARM: tasks that the host started for attempts that had ended.",
	})
	lateCallAge := m.lateCall.ageGauge(prometheus.GaugeOpts{
		Name: "writ_contested_age_seconds", Help: "Time since writ_contested_total last rose; +Inf if it hasn't.",
	}, now)
	m.bypassed = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "writ_bypassed_total", Help: "ALARM: guests, disks, pools and backups that were destroyed outside writ.",
	})
	bypassAge := m.bypass.ageGauge(prometheus.GaugeOpts{
		Name: "writ_bypassed_age_seconds", Help: "Time since writ_bypassed_total last rose; +Inf if it hasn't.",
	}, now)
	m.subscribers = prometheus.NewGauge(prometheus.GaugeOpts{Name: "writ_subscribers", Help: "Subscribers that are following the ledger."})

	build := prometheus.NewGaugeVec(
		prometheus.GaugeOpts{Name: "writ_build_info", Help: "Always 1; the version is a label."}, []string{"version"},
	)
	build.WithLabelValues(version).Set(1)

	m.startAtZero()
	m.registry.MustRegister(m.contested, lateCallAge, m.bypassed, bypassAge, m.subscribers, build,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Handler serves the metrics. Concurrent scrapes share one collection, so readers of the web page can't crowd out Prometheus.
func (m *Metrics) Handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{CoalesceGather: true, ErrorHandling: promhttp.ContinueOnError})
}

// Request implements httpapi.Observer.
func (m *Metrics) Request(operation string, status int, took time.Duration) {
	m.requests.WithLabelValues(operation, strconv.Itoa(status)).Inc()
	m.requestTimes.WithLabelValues(operation).Observe(took.Seconds())
}

// GatewayRequest counts a request that the Proxmox VE gateway forwarded.
func (m *Metrics) GatewayRequest(method string, status int, took time.Duration) {
	switch method {
	case http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete:
	default:
		method = "other" // clients choose the method, and label values must be bounded
	}
	m.gateway.WithLabelValues(method, strconv.Itoa(status)).Inc()
	if status != http.StatusSwitchingProtocols {
		m.gatewayTimes.WithLabelValues(method).Observe(took.Seconds())
	}
}

// Subscribers implements httpapi.Observer.
func (m *Metrics) Subscribers(n int) { m.subscribers.Set(float64(n)) }

// SubscriberLeft implements httpapi.Observer.
func (m *Metrics) SubscriberLeft(why string) { m.left.WithLabelValues(why).Inc() }
