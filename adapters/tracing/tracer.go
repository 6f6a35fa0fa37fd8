// Package tracing sends traces of ops to an OpenTelemetry collector, over OTLP/HTTP.
//
// A trace shows how an op spent its time: its stages, and in each the requests to Proxmox VE and
// the appends to the ledger. It contains no secrets, no signed documents, and no text by people or
// the host. Ops never wait for the collector: spans that it does not accept in time are dropped
// and counted.
package tracing

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/writ-pve/writ/domain/engine"
)

// Config configures a Tracer.
type Config struct {
	// Endpoint is the collector's URL, such as http://127.0.0.1:4318. /v1/traces is appended if
	// it is missing.
	Endpoint string
	// Headers are sent with each request to the collector.
	Headers http.Header
	// CAPEM contains the CAs to trust; empty: the system's.
	CAPEM []byte
	// Sample is the fraction of ops to trace, from 0 to 1. A caller's traceparent header takes
	// precedence.
	Sample float64

	Version, Instance string // of the program, and of this process
	Log               *slog.Logger
}

// A Tracer traces ops. It implements engine.Tracer, and its methods may be called concurrently.
type Tracer struct {
	provider *sdktrace.TracerProvider
	tracer   trace.Tracer
	delivery *delivery

	stop    context.CancelFunc
	watched sync.WaitGroup

	mu   sync.Mutex // guards open
	open map[*opTrace]struct{}
}

// New returns a tracer, which the caller must close. It sends nothing until an op is traced.
func New(c Config) (*Tracer, error) {
	target, err := tracesURL(c.Endpoint)
	if err != nil {
		return nil, err
	}

	d := newDelivery(c.Log, target.Host)
	client, err := newClient(c, d)
	if err != nil {
		return nil, err
	}

	// Set these options explicitly, so that no environment variable (OTEL_EXPORTER_OTLP_...) can
	// send spans elsewhere.
	exporter, err := otlptracehttp.New(context.Background(),
		otlptracehttp.WithEndpointURL(target.String()),
		otlptracehttp.WithHeaders(nil), // the client sets them
		otlptracehttp.WithCompression(otlptracehttp.GzipCompression),
		otlptracehttp.WithTLSClientConfig(nil),
		otlptracehttp.WithRetry(otlptracehttp.RetryConfig{}), // the delivery retries
		otlptracehttp.WithHTTPClient(client),
	)
	if err != nil {
		return nil, err
	}
	return newTracer(c, exporter, d), nil
}

// Try sends the collector an empty batch, and returns an error if it is not accepted.
func Try(ctx context.Context, c Config) error {
	target, err := tracesURL(c.Endpoint)
	if err != nil {
		return err
	}

	d := newDelivery(slog.New(slog.DiscardHandler), target.Host)
	defer d.end()
	client, err := newClient(c, d)
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()

	r, err := http.NewRequestWithContext(ctx, http.MethodPost, target.String(), http.NoBody) // an empty message has no bytes
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/x-protobuf")

	res, err := client.Do(r)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("POST %s: %s", target, res.Status)
	}
	return nil
}

func newTracer(c Config, exporter sdktrace.SpanExporter, d *delivery) *Tracer {
	d.next = exporter
	t := &Tracer{delivery: d, open: make(map[*opTrace]struct{})}
	t.provider = sdktrace.NewTracerProvider(
		sdktrace.WithSampler(sdktrace.ParentBased(sdktrace.TraceIDRatioBased(c.Sample))),
		sdktrace.WithResource(resource.NewSchemaless(
			attribute.String("service.name", "writ"), attribute.String("service.version", c.Version),
			attribute.String("service.instance.id", c.Instance),
		)),
		sdktrace.WithSpanProcessor(&admission{
			delivery: d,
			SpanProcessor: sdktrace.NewBatchSpanProcessor(d,
				sdktrace.WithMaxQueueSize(maxWaiting), sdktrace.WithMaxExportBatchSize(maxBatch),
				sdktrace.WithBatchTimeout(batchEvery), sdktrace.WithExportTimeout(keepTrying)),
		}),
	)
	t.tracer = t.provider.Tracer("github.com/writ-pve/writ")
	watching, stop := context.WithCancel(context.Background())
	t.stop = stop
	t.watched.Go(func() { t.watch(watching) })
	return t
}

func isCollectorURL(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	hasExtras := u.User != nil || u.RawQuery != "" || u.Fragment != ""
	return isHTTP && u.Host != "" && !hasExtras
}

// tracesURL returns the URL to send traces to.
func tracesURL(endpoint string) (*url.URL, error) {
	u, err := url.Parse(endpoint)
	if err != nil || !isCollectorURL(u) {
		// Don't quote the URL, which may contain a password.
		return nil, errors.New("not the URL of a collector, such as http://127.0.0.1:4318")
	}
	if !strings.HasSuffix(u.Path, tracesPath) {
		u = u.JoinPath(tracesPath)
	}
	return u, nil
}

// tracesPath is the path for traces in OTLP/HTTP.
const tracesPath = "/v1/traces"

// CheckEndpoint returns an error if endpoint is not the URL of a collector.
func CheckEndpoint(endpoint string) error {
	_, err := tracesURL(endpoint)
	return err
}

// Dropped returns how many spans were dropped.
func (t *Tracer) Dropped() uint64 { return t.delivery.dropped.Load() }

// Failing reports whether the last try to send spans has failed.
func (t *Tracer) Failing() bool { return t.delivery.failing.Load() }

// Close sends the waiting spans, unless the collector is failing or slow.
func (t *Tracer) Close() error {
	t.stop()
	t.watched.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if t.delivery.failing.Load() {
		t.delivery.end()
	}
	err := t.provider.Shutdown(ctx)
	t.delivery.end()
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("end traces: %w", err)
	}
	return nil // a slow collector is not an error of the service
}

// ContinueFrom returns a context whose next trace continues that of a caller's W3C traceparent
// header. As that specification demands, it ignores a malformed header.
func ContinueFrom(ctx context.Context, traceparent string) context.Context {
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": traceparent})
}

// Begin implements engine.Tracer.
func (t *Tracer) Begin(ctx context.Context, s engine.TracedOp) engine.Trace {
	name := "op"
	if s.Recovery {
		name = "recovery"
	}
	// The op may outlive its caller, so only the parent trace is taken from ctx.
	_, root := t.tracer.Start(ctx, name, trace.WithSpanKind(trace.SpanKindServer))
	if !root.IsRecording() {
		return nil
	}
	o := &opTrace{tracer: t, root: root, about: s}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open[o] = struct{}{}
	return o
}

func (t *Tracer) forget(o *opTrace) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.open, o)
}

func (t *Tracer) underWay() []*opTrace {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.open))
}

// watch sends the pieces of long stages, until ctx ends.
func (t *Tracer) watch(ctx context.Context) {
	tick := time.NewTicker(firstPiece / 2)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			for _, o := range t.underWay() {
				o.sendPiece(now)
			}
		}
	}
}
