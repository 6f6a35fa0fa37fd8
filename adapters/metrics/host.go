package metrics

import (
	"context"
	"errors"
	"net"
	"syscall"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Calls to the host.
const (
	callFacts   = "facts"
	callTask    = "task"
	callObserve = "observe"
	callLaunch  = "launch"
	callFind    = "find-tasks"
	callFence   = "fence"
	callProbe   = "probe"
)

// Host wraps the host to measure its calls.
func (m *Metrics) Host(h host.Host) host.Host { return &measuredHost{h, m} }

// Executors wraps the executors to measure their calls.
func (m *Metrics) Executors(byClass map[op.Class]host.Executor) map[op.Class]host.Executor {
	out := make(map[op.Class]host.Executor, len(byClass))
	for class, e := range byClass {
		out[class] = &executor{e, m}
	}
	return out
}

type measuredHost struct {
	host.Host

	m *Metrics
}

// Facts implements [host.Host].
func (h *measuredHost) Facts(ctx context.Context, target op.Target) (op.Facts, error) {
	return observe(h.m, callFacts, func() (op.Facts, error) { return h.Host.Facts(ctx, target) })
}

// Task implements [host.Host].
func (h *measuredHost) Task(ctx context.Context, upid string) (host.Task, error) {
	return observe(h.m, callTask, func() (host.Task, error) { return h.Host.Task(ctx, upid) })
}

type executor struct {
	host.Executor

	m *Metrics
}

// Observe implements [host.Executor].
func (e *executor) Observe(ctx context.Context, a host.Attempt) (op.Observed, error) {
	return observe(e.m, callObserve, func() (op.Observed, error) { return e.Executor.Observe(ctx, a) })
}

// Launch implements [host.Executor]. It must return the error unchanged, because the engine records an outcome based on it.
func (e *executor) Launch(ctx context.Context, a host.Attempt, announced *op.Launching) (string, error) {
	return observe(e.m, callLaunch, func() (string, error) { return e.Executor.Launch(ctx, a, announced) })
}

// FindTasks implements [host.Executor].
func (e *executor) FindTasks(ctx context.Context, announced *op.Launching) (host.TaskSearch, error) {
	return observe(e.m, callFind, func() (host.TaskSearch, error) { return e.Executor.FindTasks(ctx, announced) })
}

// Fence implements [host.Executor].
func (e *executor) Fence(ctx context.Context, announced *op.Launching, recorded *op.Fenced) (host.Fence, error) {
	return observe(e.m, callFence, func() (host.Fence, error) { return e.Executor.Fence(ctx, announced, recorded) })
}

// Probe implements [host.Executor].
func (e *executor) Probe(ctx context.Context, announced *op.Launching, exitStatus string, log []string) (host.Finding, error) {
	return observe(e.m, callProbe, func() (host.Finding, error) { return e.Executor.Probe(ctx, announced, exitStatus, log) })
}

// observe measures how long a call takes.
func observe[T any](m *Metrics, call string, ask func() (T, error)) (T, error) {
	began := m.now()
	v, err := ask()
	m.hostCalls.WithLabelValues(call).Observe(m.now().Sub(began).Seconds())
	if err != nil {
		m.hostErrors.WithLabelValues(call, kindOf(err)).Inc()
	}
	return v, err
}

// kindOf classifies an error. Use it for metrics only.
func kindOf(err error) string {
	var timeout net.Error
	var dial *net.OpError
	var resolve *net.DNSError
	switch {
	case host.IsOtherCopy(err):
		return "other-copy"
	case host.IsDefinite(err):
		return "definite"
	case errors.Is(err, context.Canceled):
		return "cancelled"
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return "timeout"
	case errors.As(err, &dial), errors.As(err, &resolve), errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ECONNRESET):
		return "unreachable"
	}
	return "other"
}
