package tracing

import (
	"encoding/pem"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/internal/slowtest"
)

// sendOne traces one op, and returns how many spans were dropped, and the log.
func sendOne(t *testing.T, c Config) (dropped uint64, log string) {
	t.Helper()
	var b strings.Builder
	c.Sample, c.Log = 1, slog.New(slog.NewTextHandler(&b, nil))
	tracer, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	tracer.Begin(t.Context(), anOp()).End(job.Answer{Outcome: job.Succeeded}, anOp())
	if err := tracer.Close(); err != nil {
		t.Error(err)
	}
	return tracer.Dropped(), b.String()
}

func TestAnswersOfTheCollector(t *testing.T) {
	partly, err := proto.Marshal(&collector.ExportTraceServiceResponse{
		PartialSuccess: &collector.ExportTracePartialSuccess{RejectedSpans: 1, ErrorMessage: "too old (really)\n"},
	})
	if err != nil {
		t.Fatal(err)
	}
	advice, err := proto.Marshal(&collector.ExportTraceServiceResponse{
		PartialSuccess: &collector.ExportTracePartialSuccess{ErrorMessage: "use another port"},
	})
	if err != nil {
		t.Fatal(err)
	}
	elsewhere := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("a redirect was followed, with %v", r.Header)
	}))
	defer elsewhere.Close()
	for name, x := range map[string]struct {
		status  int
		body    []byte
		dropped uint64
		logged  string // empty: nothing
	}{
		"accepted":             {200, nil, 0, ""},
		"accepted with advice": {200, advice, 0, ""},
		"accepted in part":     {200, partly, 1, ""},
		"a wrong token":        {401, []byte("who are you"), 1, "401 Unauthorized"},
		"a redirect":           {307, nil, 1, "307 Temporary Redirect"},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/otlp/v1/traces" || r.Header.Get("Authorization") != "Bearer hush" {
					t.Errorf("got %s with %v", r.URL, r.Header)
				}
				w.Header().Set("Content-Type", "application/x-protobuf")
				w.Header().Set("Location", elsewhere.URL)
				w.WriteHeader(x.status)
				_, _ = w.Write(x.body)
			}))
			defer server.Close()
			c := Config{
				Endpoint: server.URL + "/otlp/", Headers: http.Header{"Authorization": {"Bearer hush"}},
				CAPEM: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
			}
			dropped, log := sendOne(t, c)
			if dropped != x.dropped || !strings.Contains(log, x.logged) || (log == "") != (x.logged == "") ||
				strings.Contains(log, "hush") {
				t.Errorf("%d dropped, want %d; log: %s", dropped, x.dropped, log)
			}
			if err := Try(t.Context(), c); (err == nil) != (x.status == 200) {
				t.Errorf("tried: %v", err)
			}
		})
	}
}

// As the OTLP specification says.
func TestWhichAnswersAreRetried(t *testing.T) {
	slowtest.OnlyInCI(t)
	for status, retried := range map[int]bool{
		429: true, 502: true, 503: true, 504: true, 0: true, // 0: the connection is lost
		400: false, 401: false, 404: false, 408: false, 413: false, 500: false, 501: false, 505: false, 507: false, 511: false,
	} {
		t.Run(strconv.Itoa(status), func(t *testing.T) {
			t.Parallel()
			var tries atomic.Int64
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				switch {
				case tries.Add(1) > 1:
				case status == 0:
					panic(http.ErrAbortHandler)
				default:
					w.WriteHeader(status)
				}
			}))
			defer server.Close()
			tracer, err := New(Config{Endpoint: server.URL, Sample: 1, Log: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			tracer.Begin(t.Context(), anOp()).End(job.Answer{Outcome: job.Succeeded}, anOp())
			if err := tracer.provider.ForceFlush(t.Context()); err != nil {
				t.Error(err)
			}
			if err := tracer.Close(); err != nil {
				t.Error(err)
			}
			if again := tries.Load() > 1; again != retried || (tracer.Dropped() == 0) != retried {
				t.Errorf("%d tries, %d dropped", tries.Load(), tracer.Dropped())
			}
		})
	}
}

func TestRetriesWaitAsLongAsTheCollectorAsks(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	var times []time.Time
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		times = append(times, time.Now())
		if len(times) == 1 {
			w.Header().Set("Retry-After", "2") // longer than the first pause
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	tracer, err := New(Config{Endpoint: server.URL, Sample: 1, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	tracer.Begin(t.Context(), anOp()).End(job.Answer{Outcome: job.Succeeded}, anOp())
	if err := tracer.provider.ForceFlush(t.Context()); err != nil {
		t.Error(err)
	}
	if err := tracer.Close(); err != nil {
		t.Error(err)
	}
	if waited := times[1].Sub(times[0]); waited < 2*time.Second {
		t.Errorf("waited %s, want 2 s", waited)
	}
}
