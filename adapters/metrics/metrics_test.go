package metrics_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/adapters/metrics"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/internal/golden"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/viewtest"
)

const ledger = eventstore.LedgerID("3f9c2ab41d6e4a70")

var since = time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)

// figures returns the project's own metrics by name and labels.
func figures(t *testing.T, m *metrics.Metrics) map[string]string {
	t.Helper()
	w := httptest.NewRecorder()
	m.Handler().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", "/metrics", nil))
	if w.Code != http.StatusOK {
		t.Fatalf("status %d: %s", w.Code, w.Body)
	}
	got := map[string]string{}
	for line := range strings.Lines(w.Body.String()) {
		name, value, ok := strings.Cut(strings.TrimSpace(line), " ")
		if i := strings.LastIndex(line, "} "); i > 0 {
			name, value, ok = line[:i+1], strings.TrimSpace(line[i+2:]), true
		}
		if ok && strings.HasPrefix(name, "writ_") {
			got[name] = value
		}
	}
	return got
}

func want(t *testing.T, got map[string]string, figures map[string]string) {
	t.Helper()
	for name, value := range figures {
		if seen, _, _ := strings.Cut(got[name], ".000000"); seen != value { // ages include a nanosecond for each read of the clock
			t.Errorf("%s is %q, want %q", name, got[name], value)
		}
	}
}

// A ticking clock advances by a second on each read.
func ticking() func() time.Time {
	now := since
	return func() time.Time { now = now.Add(time.Second); return now }
}

func TestRecordedEventsAreCounted(t *testing.T) {
	m := metrics.New("test", ticking())
	atStart := figures(t, m)
	inner := storetest.NewFaulty(storetest.NewMemory(ledger))
	store := m.Store(inner)
	for i, tell := range []func(s *viewtest.Story){
		func(s *viewtest.Story) { s.Started(); s.Launching(); s.Running("u"); s.Succeeded() },
		func(s *viewtest.Story) { s.Started(); s.Failed(op.KindInterrupted, op.EffectNone); s.Started() },
		func(s *viewtest.Story) { s.Started(); s.Launching(); s.Failed(op.KindTaskFailed, op.EffectPartial) },
		func(s *viewtest.Story) { s.Voided() },
	} {
		tell(viewtest.NewStory(t, store, viewtest.Nonce(uint64(i))))
	}
	record(t, store, op.TypeRefused, op.Refused{Agent: "lab", Reason: "expired", At: since})
	record(t, store, op.TypeRefusalsCounted,
		op.RefusalsCounted{Agent: "lab", From: since, To: since, ByReason: map[string]int{"expired": 4, "unsigned": 2}})
	record(t, store, op.TypeContested, op.Contested{Agent: "lab", At: since})
	record(t, store, outside.TypeDestroyed, outside.Destroyed{User: "mallory@pve"})
	record(t, store, outside.TypeDestroyed, outside.Destroyed{User: "ci@pve", Expected: true})
	// Three failed appends: one lost, one invalid, and one with an unknown outcome.
	_, lost := store.Append(t.Context(), "gate-i-1", eventstore.NoStream(),
		proposal(t, op.TypeContested, op.Contested{Agent: "x", At: since}))
	_, invalid := store.Append(t.Context(), "gate-i-1", eventstore.NoStream())
	inner.OnAppend = func(storetest.AppendCall) storetest.Fault { return storetest.Lost }
	_, unknown := store.Append(t.Context(), "gate-i-2", eventstore.NoStream(),
		proposal(t, op.TypeContested, op.Contested{Agent: "y", At: since}))
	var wrong *eventstore.WrongRevisionError
	if !errors.As(lost, &wrong) || invalid == nil || !errors.Is(unknown, storetest.ErrInjected) {
		t.Fatalf("errors %v, %v, %v; want them as the store gave them", lost, invalid, unknown)
	}
	want(t, figures(t, m), map[string]string{
		`writ_ops_started_total{class="guest-destroy"}`:                                                   "4",
		`writ_ops_ended_total{class="guest-destroy",effect="done",kind="",result="succeeded"}`:            "1",
		`writ_ops_ended_total{class="guest-destroy",effect="none",kind="interrupted",result="failed"}`:    "1",
		`writ_ops_ended_total{class="guest-destroy",effect="partial",kind="task-failed",result="failed"}`: "1",
		`writ_ops_ended_total{class="guest-destroy",effect="",kind="",result="voided"}`:                   "1",
		`writ_refusals_total{reason="expired"}`:                                                           "5",
		`writ_refusals_total{reason="unsigned"}`:                                                          "2",
		`writ_contested_total`:                                                                            "1",
		`writ_bypassed_total`:                                                                             "1",
		`writ_append_seconds_count{outcome="ok"}`:                                                         "16",
		`writ_append_seconds_sum{outcome="ok"}`:                                                           "16",
		`writ_append_seconds_count{outcome="lost"}`:                                                       "1",
		`writ_append_seconds_count{outcome="invalid"}`:                                                    "1",
		`writ_append_seconds_count{outcome="unknown"}`:                                                    "1",
		`writ_build_info{version="test"}`:                                                                 "1",
	})
	if before, now := atStart["writ_contested_age_seconds"], figures(t, m)["writ_contested_age_seconds"]; before != "+Inf" || now == before {
		t.Errorf("the age of the last late call was %q and is %q, want it infinite until there is one", before, now)
	}

	// Prometheus sees no increase in a series that begins at 1.
	for name := range figures(t, m) {
		isNoCounter := strings.HasPrefix(name, "writ_build_info") || strings.HasSuffix(name, "_age_seconds")
		if strings.HasPrefix(name, "writ_") && !isNoCounter && atStart[name] != "0" {
			t.Errorf("%s begins at %q, want 0", name, atStart[name])
		}
	}
}

func proposal(t *testing.T, typ string, v any) eventstore.Proposed {
	t.Helper()
	data, err := op.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return eventstore.Proposed{ID: eventstore.EventID(op.EventID("x", 0, typ, data)), Type: typ, Data: data}
}

func record(t *testing.T, store eventstore.Store, typ string, v any) {
	t.Helper()
	expected := eventstore.NoStream()
	if head, err := store.Head(t.Context(), "gate-i-1"); err == nil {
		expected = eventstore.At(head.Revision)
	}
	if _, err := store.Append(t.Context(), "gate-i-1", expected, proposal(t, typ, v)); err != nil {
		t.Fatal(err)
	}
}

// The wrapper fulfills the store's contract.
func TestWrappedStorePassesContract(t *testing.T) {
	storetest.Suite{Open: func(*testing.T) eventstore.Store {
		return metrics.New("test", time.Now).Store(storetest.NewMemory(ledger))
	}}.Run(t)
}

type failing struct {
	host.Executor
	err error
}

func (f failing) Facts(context.Context, op.Target) (op.Facts, error) {
	return op.Facts{Found: true}, f.err
}

func (f failing) Task(context.Context, string) (host.Task, error) {
	return host.Task{Phase: host.TaskActive}, f.err
}

func (f failing) Launch(context.Context, host.Attempt, *op.Launching) (string, error) {
	return "UPID:x", f.err
}
func (f failing) PrecedesEffect(string) bool { return true }

func TestHostErrorsAreClassifiedAndReturned(t *testing.T) {
	for kind, err := range map[string]error{
		"definite":    fmt.Errorf("launch: %w", host.Definite(errors.New("no such VM"))),
		"other-copy":  fmt.Errorf("launch: %w", &host.OtherCopyError{Why: "a token"}),
		"timeout":     fmt.Errorf("ask: %w", context.DeadlineExceeded),
		"cancelled":   context.Canceled,
		"unreachable": fmt.Errorf("ask: %w", &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}),
		"other":       errors.New("500 got no worker upid"),
		"":            nil,
	} {
		t.Run(kind, func(t *testing.T) {
			m := metrics.New("test", ticking())
			h := m.Host(failing{err: err})
			e := m.Executors(map[op.Class]host.Executor{op.GuestDestroy: failing{err: err}})[op.GuestDestroy]
			upid, got := e.Launch(t.Context(), host.Attempt{}, nil)
			if !errors.Is(got, err) || host.IsDefinite(got) != host.IsDefinite(err) || upid != "UPID:x" {
				t.Errorf("launch gave %q, %v; want what the host gave", upid, got)
			}
			if facts, got := h.Facts(t.Context(), op.Target{}); !errors.Is(got, err) || !facts.Found {
				t.Errorf("facts %+v, %v; want what the host gave", facts, got)
			}
			if !e.PrecedesEffect("x") {
				t.Error("a question that takes no time is not passed on")
			}
			shown := figures(t, m)
			want(t, shown, map[string]string{
				`writ_host_call_seconds_count{call="launch"}`: "1", `writ_host_call_seconds_sum{call="facts"}`: "1",
			})
			if kind != "" {
				want(t, shown, map[string]string{
					`writ_host_errors_total{call="launch",kind="` + kind + `"}`: "1",
					`writ_host_errors_total{call="facts",kind="` + kind + `"}`:  "1",
				})
				return
			}
			for name, value := range shown {
				if strings.HasPrefix(name, "writ_host_errors_total") && value != "0" {
					t.Errorf("%s is %s, although there was no error", name, value)
				}
			}
		})
	}
}

// A standing is a fake state of the service.
type standing struct {
	left   []job.Answer
	halted error
	items  []recoveryqueue.Item
	err    error
}

func (s *standing) Unresolved() []job.Answer { return s.left }

func (s *standing) Suspended() error                                            { return s.halted }
func (s *standing) LeftProtected(context.Context) ([]recoveryqueue.Item, error) { return nil, nil }

func (s *standing) List(context.Context) ([]recoveryqueue.Item, error) {
	return s.items, s.err
}

// syncs returns a histogram of six fsyncs.
func syncs() (count uint64, within map[float64]uint64, sum float64) {
	return 6, map[float64]uint64{0.001: 2, 0.01: 5}, 1.5
}

func checked(context.Context) map[string]bool { return map[string]bool{"host": true, "ledger": false} }

func TestStateGauges(t *testing.T) {
	now := since
	m := metrics.New("test", clocktest.Ticking(func() time.Time { return now }))
	s := &standing{}
	lag := projections.Lag{CaughtUp: true}
	m.Watch(metrics.Sources{
		Engine: s, Queue: s, QueueLimit: 1024, DiskSpace: func() (uint64, uint64, error) {
			return 3, 7, nil
		}, Kept: func() (uint64, error) {
			return 2, nil
		}, Views: map[string]func() projections.Lag{"keys": func() projections.Lag { return lag }},
		Syncs: syncs, Checks: checked,
	})
	if got, found := figures(t, m)[`writ_view_building_position{view="keys"}`]; found {
		t.Errorf("a view that has caught up is being built at %s, want no figure", got)
	}
	want(t, figures(t, m), map[string]string{
		`writ_ops_in_flight{state="started"}`: "0", `writ_ops_in_flight{state="task-running"}`: "0", `writ_ops_indeterminate`: "0",
		`writ_ledger_disk_free_bytes`: "3", `writ_ledger_disk_bytes`: "7", `writ_ledger_disk_kept_bytes`: "2",
		`writ_fsync_seconds_bucket{le="0.001"}`: "2", `writ_fsync_seconds_bucket{le="0.01"}`: "5",
		`writ_fsync_seconds_bucket{le="+Inf"}`: "6",
		`writ_fsync_seconds_count`:             "6", `writ_fsync_seconds_sum`: "1.5",
		`writ_check_failing{check="host"}`: "1", `writ_check_failing{check="ledger"}`: "0",
		`writ_launching_halted`: "0", `writ_queue_limit`: "1024", `writ_view_caught_up{view="keys"}`: "1",
		`writ_view_lag_seconds{view="keys"}`: "0", `writ_ledger_position`: "0",
	})
	story := viewtest.NewStory(t, m.Store(storetest.NewMemory(ledger)), viewtest.Nonce(1))
	first := story.Started()
	now = now.Add(30 * time.Second)
	newest := story.Launching()
	lag = projections.Lag{Applied: eventstore.After(first.Position), RecordedAt: since}
	s.halted = errors.New("another copy")
	s.items = []recoveryqueue.Item{
		{State: op.StateStarted, Since: now.Add(-time.Second)},
		{State: op.StateTaskRunning, Since: now.Add(-time.Minute)},
		{State: op.StateTaskRunning, Since: now.Add(-time.Hour)},
		{Corrupt: "no", Since: now.Add(-24 * time.Hour)},
	}
	s.left = []job.Answer{
		{Outcome: job.Indeterminate, Since: now.Add(-2 * time.Minute)}, {Outcome: job.InFlight, Since: now.Add(-time.Hour)},
	}
	want(t, figures(t, m), map[string]string{
		`writ_ops_in_flight{state="started"}`: "1", `writ_ops_in_flight{state="launching"}`: "0",
		`writ_ops_in_flight{state="task-running"}`: "2",
		`writ_ops_in_flight_oldest_seconds`:        "3600", `writ_ops_corrupt`: "1",
		`writ_ops_indeterminate`: "1", `writ_ops_indeterminate_oldest_seconds`: "120",
		`writ_launching_halted`: "1", `writ_ledger_position`: fmt.Sprint(newest.Position),
		`writ_view_position{view="keys"}`:  fmt.Sprint(first.Position),
		`writ_view_caught_up{view="keys"}`: "0", `writ_view_lag_seconds{view="keys"}`: "30",
		`writ_view_building_position{view="keys"}`: fmt.Sprint(first.Position),
	})
	// An unreadable view has no metric rather than a wrong one.
	s.err = errors.New("view on fire")
	if got := figures(t, m); got[`writ_ops_corrupt`] != "" || got[`writ_ops_indeterminate`] != "1" {
		t.Errorf("figures %v, want none of the queue and all others", got)
	}
}

func TestHTTPRequestsAreCounted(t *testing.T) {
	m := metrics.New("test", time.Now)
	var _ httpapi.Observer = m
	m.Request("GET /v1/ops/{nonce}", 200, 2*time.Second)
	m.Request("GET /v1/ops/{nonce}", 404, time.Second)
	m.Subscribers(3)
	m.SubscriberLeft("slow")
	want(t, figures(t, m), map[string]string{
		`writ_http_requests_total{operation="GET /v1/ops/{nonce}",status="200"}`: "1",
		`writ_http_request_seconds_sum{operation="GET /v1/ops/{nonce}"}`:         "3",
		`writ_subscribers`: "3", `writ_subscribers_left_total{why="slow"}`: "1",
	})
}

func TestGatewayRequestsAreCounted(t *testing.T) {
	m := metrics.New("test", time.Now)
	m.GatewayRequest("GET", 200, 2*time.Second)
	m.GatewayRequest("GET", 101, time.Hour) // a console
	m.GatewayRequest("BREW", 501, time.Second)
	want(t, figures(t, m), map[string]string{
		`writ_gateway_requests_total{method="GET",status="200"}`: "1", `writ_gateway_requests_total{method="GET",status="101"}`: "1",
		`writ_gateway_requests_total{method="other",status="501"}`: "1", `writ_gateway_request_seconds_sum{method="GET"}`: "2",
	})
}

// Alerts depend on these names, so they must not change.
func TestMetricNamesAreStable(t *testing.T) {
	m := metrics.New("test", time.Now)
	s := &standing{}
	m.Watch(withWaiting(metrics.Sources{
		Engine: s, Queue: s, DiskSpace: func() (uint64, uint64, error) {
			return 3, 7, nil
		}, Kept: func() (uint64, error) { return 2, nil }, Syncs: syncs, Checks: checked,
		Views: map[string]func() projections.Lag{"keys": func() projections.Lag { return projections.Lag{} }},
	}, nil))
	story := viewtest.NewStory(t, m.Store(storetest.NewMemory(ledger)), viewtest.Nonce(1))
	story.Started()
	story.Failed(op.KindInterrupted, op.EffectNone)
	record(t, m.Store(storetest.NewMemory(ledger)), op.TypeRefused, op.Refused{Reason: "expired", At: since})
	_, _ = m.Host(failing{err: errors.New("no")}).Task(t.Context(), "")
	m.Request("other", 404, 0)
	m.GatewayRequest("GET", 200, 0)
	m.SubscriberLeft("gone")
	names := map[string]bool{}
	label := regexp.MustCompile(`([a-z]+)="`)
	for name := range figures(t, m) {
		if strings.Contains(name, "_bucket{") {
			continue
		}
		base, labels, _ := strings.Cut(name, "{")
		for _, l := range label.FindAllStringSubmatch(labels, -1) {
			base += " " + l[1]
		}
		names[base] = true
	}
	var lines []string
	for n := range names {
		lines = append(lines, n)
	}
	slices.Sort(lines)
	golden.Compare(t, "testdata/names.txt", strings.Join(lines, "\n")+"\n")
}

// GET /metrics needs the scope read.
func TestMetricsOverHTTP(t *testing.T) {
	m := metrics.New("test", time.Now)
	api, err := httpapi.New(httpapi.Config{
		Engine: anEngine{}, Ledger: storetest.NewMemory(ledger), StoreName: "memory", Queue: &standing{},
		QueueLag: func() projections.Lag { return projections.Lag{} }, Log: slog.New(slog.DiscardHandler), Now: time.Now,
		Callers: route.AuthConfig{Tokens: []route.Token{
			{Name: "prometheus", SHA256: op.DigestOf([]byte("p")), Scopes: []route.Scope{route.ScopeRead}},
			{Name: "controller", SHA256: op.DigestOf([]byte("c")), Scopes: []route.Scope{route.ScopeSubmit}},
		}},
		Metrics: m.Handler(), Observer: m,
	})
	if err != nil {
		t.Fatal(err)
	}
	ask := func(token string) (int, string, string) {
		r := httptest.NewRequestWithContext(t.Context(), "GET", "/metrics", nil)
		r.Header.Set("Authorization", "Bearer "+token)
		w := httptest.NewRecorder()
		api.Handler().ServeHTTP(w, r)
		body, _ := io.ReadAll(w.Body)
		return w.Code, w.Header().Get("Content-Type"), string(body)
	}
	if status, _, body := ask("c"); status != 403 {
		t.Errorf("without the scope: %d %s, want 403", status, body)
	}
	status, kind, body := ask("p")
	if status != 200 || !strings.HasPrefix(kind, "text/plain; version=0.0.4") ||
		!strings.Contains(body, `writ_http_requests_total{operation="GET /metrics",status="403"} 1`) {
		t.Errorf("%d %s %s; want figures, with the request before among them", status, kind, body)
	}
}

// anEngine is never called in these tests.
type anEngine struct{ httpapi.Engine }
