//go:build slow || long

package service

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	spans "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/golden"
	"github.com/writ-pve/writ/projections/viewtest"
)

// A testCollector receives traces like an OpenTelemetry collector.
type testCollector struct {
	t   *testing.T
	URL string

	mu    sync.Mutex // guards what follows
	came  *sync.Cond
	raw   []byte // all headers and decompressed bodies
	spans []*spans.Span
}

func newCollector(t *testing.T) *testCollector {
	t.Helper()
	c := &testCollector{t: t}
	c.came = sync.NewCond(&c.mu)
	server := bubbletest.Serve(t, c)
	c.URL = server.URL
	return c
}

// ServeHTTP implements http.Handler.
func (c *testCollector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost || r.URL.String() != "/v1/traces" ||
		r.Header.Get("Content-Type") != "application/x-protobuf" || r.Header.Get("Content-Encoding") != "gzip" {
		c.t.Errorf("unexpected request: %s %s with %v", r.Method, r.URL, r.Header)
	}
	packed, err := gzip.NewReader(r.Body)
	if err != nil {
		c.t.Error(err)
		return
	}
	body, err := io.ReadAll(packed)
	var sent collector.ExportTraceServiceRequest
	if err == nil {
		err = proto.Unmarshal(body, &sent)
	}
	if err != nil {
		c.t.Errorf("invalid traces: %v", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.raw = append(fmt.Appendf(c.raw, "%v\n", r.Header), body...)
	for _, resource := range sent.ResourceSpans {
		for _, scope := range resource.ScopeSpans {
			c.spans = append(c.spans, scope.Spans...)
		}
	}
	c.came.Broadcast()
	w.Header().Set("Content-Type", "application/x-protobuf")
}

// trace waits for a root span with this name, and returns it with all spans of its trace.
func (c *testCollector) trace(name string) (all []*spans.Span, root *spans.Span) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		for _, s := range c.spans {
			if s.Name == name {
				for _, o := range c.spans {
					if bytes.Equal(o.TraceId, s.TraceId) {
						all = append(all, o)
					}
				}
				return all, s
			}
		}
		c.came.Wait()
	}
}

func attributesOf(s *spans.Span) map[string]string {
	all := make(map[string]string)
	for _, a := range s.Attributes {
		if all[a.Key] = a.Value.GetStringValue(); all[a.Key] == "" {
			all[a.Key] = fmt.Sprint(a.Value.GetIntValue())
		}
	}
	return all
}

// tree draws spans below their parents, in the order in which they started. Requests to the host are sorted,
// because some are sent in parallel. It draws consecutive spans of the same name once.
func tree(all []*spans.Span, root *spans.Span) string {
	var b strings.Builder
	var draw func(s *spans.Span, indent string)
	draw = func(s *spans.Span, indent string) {
		fmt.Fprintf(&b, "%s%s", indent, s.Name)
		of := attributesOf(s)
		for _, k := range slices.Sorted(maps.Keys(of)) {
			if indent == "" || (strings.Contains(s.Name, "/") && k != "http.request.method") {
				fmt.Fprintf(&b, " %s=%s", k, of[k])
			}
		}
		b.WriteString("\n")
		var below []*spans.Span
		for _, o := range all {
			if bytes.Equal(o.ParentSpanId, s.SpanId) {
				below = append(below, o)
			}
		}
		slices.SortStableFunc(below, func(a, b *spans.Span) int {
			if strings.Contains(a.Name, "/") && strings.Contains(b.Name, "/") {
				return cmp.Compare(a.Name, b.Name)
			}
			return cmp.Compare(a.StartTimeUnixNano, b.StartTimeUnixNano)
		})
		before := ""
		for _, o := range below {
			if o.Name != before {
				draw(o, indent+"  ")
			}
			before = o.Name
		}
	}
	draw(root, "")
	return b.String()
}

// hostTraffic records what a service and its host exchange.
type hostTraffic struct {
	mu      sync.Mutex // guards what follows
	headers []http.Header
	secrets []string // in the host's responses
}

var secretForm = regexp.MustCompile(`"(?:value|ticket|CSRFPreventionToken)":"([^"]{16,})"`)

func recordTraffic(t *testing.T, conf *config.Config, sim *pvesim.Sim) *hostTraffic {
	t.Helper()
	s := &hostTraffic{}
	host := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := httptest.NewRecorder()
		sim.Handler().ServeHTTP(answer, r)
		s.mu.Lock()
		s.headers = append(s.headers, r.Header)
		for _, m := range secretForm.FindAllStringSubmatch(answer.Body.String(), -1) {
			s.secrets = append(s.secrets, m[1])
		}
		s.mu.Unlock()
		for k, v := range answer.Header() {
			w.Header()[k] = v
		}
		w.WriteHeader(answer.Code)
		_, _ = w.Write(answer.Body.Bytes())
	}))
	conf.Host.Proxmox.URL = host.URL
	return s
}

// signDestroy signs a writ to destroy guest 105.
func signDestroy(t *testing.T, service *Service, bob signedop.Signer) (signedop.Document, []byte) {
	t.Helper()
	r, err := service.Desk.Make(t.Context(), request.Caller{Name: "agent"}, sitetest.Destroy105())
	if err != nil {
		t.Fatal(err)
	}
	raw, err := signedop.Assemble(r.Document)
	if err != nil {
		t.Fatal(err)
	}
	u, err := signedop.Parse(raw)
	if err != nil {
		t.Fatal(err)
	}
	d := u.UnverifiedDocument()
	d.Nonce = op.NonceOf(newClaim())
	writ, err := signedop.Seal(d, bob)
	if err != nil {
		t.Fatal(err)
	}
	return d, writ
}

const callersTrace, callersSpan = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"

// submit submits a writ within a trace, and waits for the end of the op.
func submit(t *testing.T, s *Service, token string, writ []byte) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL+"/v1/ops?wait=1m", bytes.NewReader(writ))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/vnd.writ+json")
	r.Header.Set("traceparent", "00-"+callersTrace+"-"+callersSpan+"-01")
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := writtest.Client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func TestTraceOfOp(t *testing.T) {
	c := newCollector(t)
	strayAuthority, _ := writtest.Certificate(t)
	// The configuration overrides these.
	t.Setenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "http://127.0.0.1:1/elsewhere")
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "x-stray=stray-header")
	t.Setenv("OTEL_EXPORTER_OTLP_COMPRESSION", "none")
	t.Setenv("OTEL_EXPORTER_OTLP_CERTIFICATE", strayAuthority)
	conf, bob, sim := sitetest.OneSignerSimulated(t, pvesim.Options{}, "WRIT_TRACING_ENDPOINT="+c.URL,
		"WRIT_TRACING_HEADERS_FILE="+writtest.File(t, "headers", "X-Scope-OrgID: lab\n"),
		"WRIT_HOST_PROXMOX_USER=launch@pve", "WRIT_HOST_PROXMOX_PASSWORD_FILE="+writtest.File(t, "password", "correct horse\n"))
	sim.AddUser("launch@pve", "correct horse")
	sim.AddRole("WritAttempt", "VM.Allocate")
	sim.AddRole("WritService", "VM.Allocate", "VM.Config.Options")
	sim.Grant("/vms", "launch@pve", "WritService", true)
	traffic := recordTraffic(t, conf, sim)
	token := "let-me-in-let-me-in-let-me-in-let-me-in"
	conf.Tokens = []config.Token{{Name: "ci", SHA256: op.DigestOf([]byte(token)), Scopes: route.Scopes()}}
	s, err := startTest(t, conf)
	if err != nil {
		t.Fatal(err)
	}
	defer sitetest.Stop(t, s)
	doc, writ := signDestroy(t, s, bob)
	if a := submit(t, s, token, writ); !strings.Contains(a, `"succeeded"`) {
		t.Fatalf("got %s", a)
	}

	all, root := c.trace("op")
	if hex.EncodeToString(root.TraceId) != callersTrace || hex.EncodeToString(root.ParentSpanId) != callersSpan {
		t.Errorf("the op is in trace %x below %x, want it in the caller's", root.TraceId, root.ParentSpanId)
	}
	text := tree(all, root)
	text = strings.NewReplacer(doc.Nonce.Short(), "NONCE", attributesOf(root)["writ.op_id"], "OP").Replace(text)
	text = regexp.MustCompile(`UPID:[^/\s]*`).ReplaceAllString(text, "UPID")
	text = regexp.MustCompile(`w-[0-9a-f]{40}-`).ReplaceAllString(text, "w-HASH-")
	golden.Compare(t, "testdata/trace.txt", text)

	c.mu.Lock()
	defer c.mu.Unlock()
	traffic.mu.Lock()
	defer traffic.mu.Unlock()
	if !bytes.Contains(c.raw, []byte("X-Scope-Orgid:[lab]")) {
		t.Error("the collector did not receive the configured header")
	}
	if len(traffic.secrets) < 2 {
		t.Errorf("got %d secrets from the host, want a ticket and a token", len(traffic.secrets))
	}
	for _, secret := range append(traffic.secrets, token, "correct horse", "secret", doc.Reason, string(doc.Nonce),
		doc.Expect.SMBIOSUUID, string(writ), "signatures", "stray-header", bob.Key().Fingerprint) {
		if bytes.Contains(c.raw, []byte(secret)) {
			t.Errorf("the collector was sent %q", secret)
		}
	}
	for _, h := range traffic.headers {
		if h.Get("traceparent") != "" || h.Get("tracestate") != "" || h.Get("baggage") != "" {
			t.Errorf("the host was sent %v", h)
		}
	}
}

// Variables of other programs in the environment don't turn on tracing.
func TestNoTracesWithoutEndpoint(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := newCollector(t)
		t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", c.URL)
		t.Setenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", c.URL+"/v1/traces")
		conf, bob, _ := sitetest.OneSignerSimulated(t, pvesim.Options{})
		s, err := startTest(t, conf)
		if err != nil {
			t.Fatal(err)
		}
		_, writ := signDestroy(t, s, bob)
		if a := submit(t, s, "", writ); !strings.Contains(a, `"succeeded"`) {
			t.Errorf("got %s", a)
		}
		stacks := make([]byte, 8<<20)
		stacks = stacks[:runtime.Stack(stacks, true)]
		sitetest.Stop(t, s)
		if i := bytes.Index(stacks, []byte("go.opentelemetry.io/otel")); i >= 0 {
			t.Errorf("OpenTelemetry is running: %.400s", stacks[i:])
		}
		if len(c.raw) > 0 {
			t.Errorf("the collector was sent %q", c.raw)
		}
	})
}

func TestRejectedTracesAreCounted(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		var asked atomic.Int64
		c := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			asked.Add(1)
			w.WriteHeader(http.StatusUnauthorized)
		}))
		conf, bob, _ := sitetest.OneSignerSimulated(t, pvesim.Options{}, "WRIT_TRACING_ENDPOINT="+c.URL)
		s, err := startTest(t, conf)
		if err != nil {
			t.Fatal(err)
		}
		_, writ := signDestroy(t, s, bob)
		if a := submit(t, s, "", writ); !strings.Contains(a, `"succeeded"`) {
			t.Errorf("got %s", a)
		}
		sitetest.Stop(t, s) // sends the last traces
		figures := httptest.NewRecorder()
		s.metrics.Handler().ServeHTTP(figures, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
		if !regexp.MustCompile(`(?m)^writ_trace_spans_dropped_total [1-9]`).Match(figures.Body.Bytes()) {
			t.Error("the metrics count no dropped spans")
		}
		if asked.Load() == 0 {
			t.Error("the collector received nothing")
		}
	})
}

// The trace has the reason for a refusal, but nothing of the document. It doesn't continue the trace of an
// unauthenticated caller.
func TestTraceOfRefusal(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := newCollector(t)
		conf, bob, _ := sitetest.OneSignerSimulated(t, pvesim.Options{}, "WRIT_TRACING_ENDPOINT="+c.URL)
		s, err := startTest(t, conf)
		if err != nil {
			t.Fatal(err)
		}
		defer sitetest.Stop(t, s)
		d, _ := signDestroy(t, s, bob)
		d.Role = "role-without-holders"
		writ, err := signedop.Seal(d, bob)
		if err != nil {
			t.Fatal(err)
		}
		submit(t, s, "", writ)
		all, root := c.trace("op")
		if of := attributesOf(root); of["writ.outcome"] != "refused" || of["writ.refused_for"] == "" || of["writ.nonce"] != d.Nonce.Short() {
			t.Errorf("got %v", of)
		}
		if hex.EncodeToString(root.TraceId) == callersTrace || len(root.ParentSpanId) != 0 {
			t.Errorf("the op is in trace %x below %x, want its own", root.TraceId, root.ParentSpanId)
		}
		if got := tree(all, root); !strings.Contains(got, "\n  gate\n") || strings.Contains(got, "claim") {
			t.Errorf("got %s", got)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if bytes.Contains(c.raw, []byte(d.Role)) {
			t.Error("the collector received the document's role")
		}
	})
}

// Recovery after a crash has its own trace, which the nonce identifies.
func TestTraceOfRecovery(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := newCollector(t)
		conf, _, _ := sitetest.OneSignerSimulated(t, pvesim.Options{}, "WRIT_TRACING_ENDPOINT="+c.URL)
		store, err := pebblestore.Open(conf.Store.Embedded.Path, pebblestore.Options{})
		if err != nil {
			t.Fatal(err)
		}
		claimed := viewtest.NewStory(t, store, viewtest.Nonce(1))
		claimed.Started()
		if err := store.Close(); err != nil {
			t.Fatal(err)
		}
		s, err := startTest(t, conf)
		if err != nil {
			t.Fatal(err)
		}
		defer sitetest.Stop(t, s)
		all, root := c.trace("recovery")
		of := attributesOf(root)
		if of["writ.nonce"] != claimed.Op.Nonce.Short() || of["writ.op_id"] == "" ||
			of["writ.outcome"] != "failed" || of["writ.effect"] != "none" {
			t.Errorf("got %v", of)
		}
		if len(root.ParentSpanId) != 0 || len(root.Links) != 0 || !strings.Contains(tree(all, root), "\n  end\n    append OpFailed\n") {
			t.Errorf("got %s", tree(all, root))
		}
	})
}
