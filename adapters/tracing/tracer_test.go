package tracing

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
)

// A recorder is an exporter that keeps its spans.
type recorder struct {
	mu    sync.Mutex // guards what follows
	spans []sdktrace.ReadOnlySpan
	// refuse returns the error for a batch, if any.
	refuse func(ctx context.Context) error
}

func (r *recorder) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	if r.refuse != nil {
		if err := r.refuse(ctx); err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spans = append(r.spans, spans...)
	return nil
}

func (r *recorder) Shutdown(context.Context) error { return nil }

// names returns the names and durations of the spans since its last call, in the order of their ends.
func (r *recorder) names() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var all []string
	for _, s := range r.spans {
		all = append(all, fmt.Sprintf("%s %s", s.Name(), s.EndTime().Sub(s.StartTime()).Round(time.Second)))
	}
	r.spans = nil
	return all
}

// inBubble runs a test with a tracer in a synctest bubble.
func inBubble(t *testing.T, sample float64, test func(t *testing.T, tracer *Tracer, r *recorder, log *strings.Builder)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		r, logger := &recorder{}, slog.New(slog.NewTextHandler(&log, nil))
		tracer := newTracer(Config{Sample: sample, Log: logger}, r, newDelivery(logger, "127.0.0.1:4318"))
		test(t, tracer, r, &log)
		if err := tracer.Close(); err != nil {
			t.Error(err)
		}
		synctest.Wait()
	})
}

func anOp() engine.TracedOp {
	return engine.TracedOp{
		Nonce: "00112233445566778899aabbccddeeff", Class: op.GuestDestroy, Node: "pve1",
		Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}},
	}
}

func check(t *testing.T, what string, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// People can find an op that hangs, and see where it does and for how long.
func TestLongStageSendsPieces(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, tracer *Tracer, r *recorder, _ *strings.Builder) {
		o := tracer.Begin(t.Context(), anOp())
		o.Enter("gate", anOp())
		clocktest.Pass(3 * time.Second)
		o.Enter("target lock", anOp())
		clocktest.Pass(2 * time.Second)
		check(t, "at first", r.names(), []string{"gate 3s"})
		clocktest.Pass(12 * time.Second)
		r.mu.Lock()
		if len(r.spans) != 1 || !slices.Equal(r.spans[0].Attributes(), describe(anOp())) {
			t.Errorf("an op that hangs can't be found: %+v", r.spans)
		}
		r.mu.Unlock()
		check(t, "after 14 s", r.names(), []string{"target lock (not over) 12s"})
		clocktest.Pass(40 * time.Minute)
		pieces := r.names()
		for i, p := range pieces {
			if p != "target lock (not over) 5m0s" && i > 4 {
				t.Errorf("piece %d: %s", i, p)
			}
		}
		if len(pieces) < 8 || len(pieces) > 14 {
			t.Errorf("in 40 minutes: %q", pieces)
		}
		o.End(job.Answer{Outcome: job.Succeeded}, anOp())
		clocktest.Pass(2 * time.Second)
		check(t, "at last", r.names(), []string{"target lock 40m14s", "op 40m17s"})
		clocktest.Pass(time.Hour)
		check(t, "when it is over", r.names(), nil)
	})
}

// Backends reject traces with thousands of spans.
func TestTraceLeavesOutRepeatedCalls(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, tracer *Tracer, r *recorder, _ *strings.Builder) {
		o := tracer.Begin(t.Context(), anOp())
		o.Enter("follow", anOp())
		ask := func(status int, took time.Duration, err error) {
			began := time.Now()
			time.Sleep(took)
			tracer.HostCall(o.Within(t.Context()), http.MethodGet, "/nodes/pve1/tasks/UPID:x/status", began, status, err)
		}
		for range 3000 {
			ask(200, 0, nil)
		}
		clocktest.Pass(2 * time.Second)
		if n := len(r.names()); n != shownCalls {
			t.Errorf("got %d of 3000 calls, want %d", n, shownCalls)
		}
		ask(596, 0, errors.New("a text of the host"))
		ask(596, 0, errors.New("a text of the host"))
		ask(0, 0, context.DeadlineExceeded)
		ask(200, 0, nil)
		ask(200, 4*time.Second, nil)
		o.End(job.Answer{Outcome: job.Failed}, anOp())
		clocktest.Pass(2 * time.Second)
		r.mu.Lock()
		var failed []string
		for _, s := range r.spans {
			failed = append(failed, s.Status().Description)
			if s.Name() == "follow" && !strings.Contains(fmt.Sprint(s.Attributes()), "3005") {
				t.Errorf("the stage lacks the number of calls: %v", s.Attributes())
			}
		}
		r.mu.Unlock()
		check(t, "failures", failed, []string{"596", "timeout", "", "", "", "failed"})
	})
}

func TestUnreachableCollectorDelaysNoOp(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, tracer *Tracer, r *recorder, log *strings.Builder) {
		r.refuse = func(ctx context.Context) error {
			tracer.delivery.fails("no connection") // as the transport does
			<-ctx.Done()
			return ctx.Err()
		}
		began := time.Now()
		const ops = 3000
		for range ops {
			o := tracer.Begin(t.Context(), anOp())
			o.Enter("gate", anOp())
			o.End(job.Answer{Outcome: job.Succeeded}, anOp())
		}
		if waited := time.Since(began); waited != 0 {
			t.Errorf("ops waited for %s", waited)
		}
		if got := tracer.Dropped(); got != 2*ops-maxWaiting {
			t.Errorf("%d spans dropped, want all but the %d that may wait: %d", got, maxWaiting, 2*ops-maxWaiting)
		}
		clocktest.Pass(time.Hour)
		if got := tracer.Dropped(); got != 2*ops {
			t.Errorf("%d spans dropped after an hour, want all %d", got, 2*ops)
		}
		if lines := strings.Count(log.String(), "\n"); lines != 1 || !strings.Contains(log.String(), "no connection") {
			t.Errorf("got %d lines: %s", lines, log)
		}
	})
}

func TestSpansWaitForARestartingCollector(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, tracer *Tracer, r *recorder, log *strings.Builder) {
		var away atomic.Bool
		away.Store(true)
		r.refuse = func(context.Context) error {
			if away.Load() {
				tracer.delivery.fails("no connection")
				return errors.New("no connection")
			}
			tracer.delivery.works()
			return nil
		}
		tracer.Begin(t.Context(), anOp()).End(job.Answer{Outcome: job.Succeeded}, anOp())
		clocktest.Pass(20 * time.Second)
		away.Store(false)
		clocktest.Pass(20 * time.Second)
		check(t, "afterwards", r.names(), []string{"op 0s"})
		if tracer.Dropped() != 0 || strings.Count(log.String(), "\n") != 2 {
			t.Errorf("%d dropped; log:\n%s", tracer.Dropped(), log)
		}
	})
}

// An overloaded collector refuses every other batch.
func TestOverloadedCollectorDoesNotFloodTheLog(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, tracer *Tracer, r *recorder, log *strings.Builder) {
		var tries atomic.Int64
		r.refuse = func(context.Context) error {
			if tries.Add(1)%2 == 1 {
				tracer.delivery.fails("429 Too Many Requests")
				return errors.New("too many")
			}
			tracer.delivery.works()
			return nil
		}
		for range 1000 {
			tracer.Begin(t.Context(), anOp()).End(job.Answer{Outcome: job.Succeeded}, anOp())
			clocktest.Pass(3600 * time.Millisecond)
		}
		if lines := strings.Count(log.String(), "\n"); tries.Load() < 1500 || lines < 2 || lines > 12 {
			t.Errorf("%d tries in an hour, %d lines", tries.Load(), lines)
		}
	})
}

func TestCloseDoesNotWaitForASlowCollector(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, tracer *Tracer, r *recorder, _ *strings.Builder) {
		r.refuse = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
		tracer.Begin(t.Context(), anOp()).End(job.Answer{Outcome: job.Succeeded}, anOp())
		began := time.Now()
		if err := tracer.Close(); err != nil {
			t.Error(err)
		}
		if took := time.Since(began); took > closeTimeout {
			t.Errorf("it took %s", took)
		}
	})
}

func TestSampling(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, tracer *Tracer, r *recorder, _ *strings.Builder) {
		if o := tracer.Begin(t.Context(), anOp()); o != nil {
			t.Error("an op was traced with a sample of 0")
		}
		if len(tracer.underWay()) != 0 {
			t.Error("the tracer keeps an op that is not traced")
		}
		asked := ContinueFrom(t.Context(), "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")
		o := tracer.Begin(asked, anOp())
		if o == nil {
			t.Fatal("the caller's traceparent was ignored")
		}
		o.End(job.Answer{Outcome: job.Succeeded}, anOp())
		for _, wrong := range []string{
			"", "x", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00", "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
		} {
			if tracer.Begin(ContinueFrom(t.Context(), wrong), anOp()) != nil {
				t.Errorf("an op was traced for traceparent %q", wrong)
			}
		}
	})
}

func TestRoute(t *testing.T) {
	for path, want := range map[string]string{
		"/nodes/pve1/qemu/105/status/current":                        "/nodes/{node}/qemu/{vmid}/status/current",
		"/nodes/qemu/qemu/105":                                       "/nodes/{node}/qemu/{vmid}",
		"/nodes/storage/storage/content/content/local:vm-1":          "/nodes/{node}/storage/{storage}/content/{volume}",
		"/nodes/pve1/qemu/105/snapshot":                              "/nodes/{node}/qemu/{vmid}/snapshot",
		"/nodes/pve1/lxc/106/snapshot/before/rollback":               "/nodes/{node}/lxc/{vmid}/snapshot/{snapshot}/rollback",
		"/nodes/pve1/tasks/UPID:pve1:1:2:3:qmdestroy:105:a@pve:/log": "/nodes/{node}/tasks/{upid}/log",
		"/access/users/a@pve/token/w-1":                              "/access/users/{user}/token/{token}",
		"/nodes/pve1/disks/zfs/tank":                                 "/nodes/{node}/disks/zfs/{pool}",
		"/cluster/resources":                                         "/cluster/resources",
	} {
		if got := route(path); got != want {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}
