package tracing

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// A collector gets a span only when it ends, and an op can wait for hours. So a long stage also
// sends spans for its pieces: the first after firstPiece, and then after twice the time each,
// up to longestPiece.
const (
	firstPiece   = 10 * time.Second
	longestPiece = 5 * time.Minute
)

// An opTrace is the trace of one job.
type opTrace struct {
	tracer *Tracer
	root   trace.Span

	mu    sync.Mutex // guards what follows
	about engine.TracedOp
	stage *stage // nil before the first, and after the end
}

// Enter implements engine.Trace.
func (o *opTrace) Enter(name job.Stage, about engine.TracedOp) {
	next := &stage{name: string(name), trace: o, sentTo: time.Now(), piece: firstPiece}
	_, next.span = o.tracer.tracer.Start(below(o.root), next.name, trace.WithTimestamp(next.sentTo))
	o.mu.Lock()
	defer o.mu.Unlock()
	o.endStage(about)
	o.stage = next
}

// endStage ends the present stage. The caller holds the lock.
func (o *opTrace) endStage(about engine.TracedOp) {
	o.about = about
	if o.stage != nil {
		o.stage.end(describe(about))
		o.stage = nil
	}
}

// End implements engine.Trace.
func (o *opTrace) End(a job.Answer, about engine.TracedOp) {
	o.tracer.forget(o)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.endStage(about)
	o.root.SetAttributes(describe(about)...)
	o.root.SetAttributes(attribute.String("writ.outcome", a.Outcome.String()))
	if a.Reason != "" {
		o.root.SetAttributes(attribute.String("writ.refused_for", string(a.Reason)))
	}
	if f := a.Failure; f != nil {
		o.root.SetAttributes(attribute.String("writ.failure", string(f.Kind)), attribute.String("writ.effect", string(f.Effect)))
	}
	switch a.Outcome {
	case job.Succeeded, job.AlreadyApplied, job.InFlight, job.Voided, job.RefusedByGate:
		// A refusal isn't an error in the service.
	case job.Failed, job.Indeterminate, job.Unavailable, job.QueueFull, job.Corrupt, job.Unknown, job.Conflict:
		o.root.SetStatus(codes.Error, a.Outcome.String())
	}
	o.root.End()
}

type stageKey struct{}

// Within implements engine.Trace.
func (o *opTrace) Within(ctx context.Context) context.Context {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.stage == nil {
		return ctx
	}
	return context.WithValue(ctx, stageKey{}, o.stage)
}

// stageOf returns the stage of a context, or nil.
func stageOf(ctx context.Context) *stage {
	s, _ := ctx.Value(stageKey{}).(*stage)
	return s
}

// sendPiece sends the next piece of the present stage, if it is time.
func (o *opTrace) sendPiece(now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := o.stage
	if s == nil || now.Sub(s.sentTo) < s.piece {
		return
	}
	_, span := o.tracer.tracer.Start(
		below(s.span), s.name+" (not over)", trace.WithTimestamp(s.sentTo), trace.WithAttributes(describe(o.about)...),
	)
	span.End(trace.WithTimestamp(now))
	s.sentTo, s.piece = now, min(2*s.piece, longestPiece)
}

// below returns a context whose new spans are children of a parent.
func below(parent trace.Span) context.Context {
	return trace.ContextWithSpan(context.Background(), parent)
}

// describe returns the attributes for finding an op's traces. The op may be unchecked, so it
// leaves out malformed values.
func describe(s engine.TracedOp) []attribute.KeyValue {
	var all []attribute.KeyValue
	text := func(key, value string) {
		if value != "" {
			all = append(all, attribute.String(key, value))
		}
	}
	text("writ.nonce", s.Nonce.Short()) // the form in the log
	text("writ.op_id", s.OpID)
	if s.Attempt > 0 {
		all = append(all, attribute.Int("writ.attempt", s.Attempt))
	}
	if s.Class.Known() {
		text("writ.class", string(s.Class))
	}
	text("writ.target.kind", kindOf(s.Target))
	if s.Target.Guest != nil {
		all = append(all, attribute.Int("writ.target.vmid", s.Target.Guest.VMID))
	}
	if op.CheckNodeName(s.Node) == nil {
		text("writ.node", s.Node)
	}
	return all
}

func kindOf(t op.Target) string {
	switch k := t.Kind(); {
	case k == class.VM:
		return "qemu"
	case k == class.Container:
		return "lxc"
	case k == class.Volume:
		return "volume"
	case k == class.Disk:
		return "disk"
	case k.IsPool():
		return "pool"
	}
	return ""
}

// An op may poll a task for hours, and backends reject traces that are too large. So a stage shows
// its first calls, and later ones only if they were slow or ended differently from the one before.
const (
	shownCalls = 100
	longCall   = time.Second
)

// A stage is the present stage of a trace.
type stage struct {
	name  string
	trace *opTrace
	span  trace.Span

	// The trace's lock guards these: the end of the last piece, and the length of the next.
	sentTo time.Time
	piece  time.Duration

	mu    sync.Mutex // guards what follows
	calls int
	last  string // how the previous call ended
}

func (s *stage) end(about []attribute.KeyValue) {
	s.mu.Lock()
	calls := s.calls
	s.mu.Unlock()
	s.span.SetAttributes(about...)
	if calls > shownCalls {
		s.span.SetAttributes(attribute.Int("writ.calls", calls))
	}
	s.span.End()
}

// shows counts a call, and reports whether it gets a span.
func (s *stage) shows(took time.Duration, ended string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls++
	other := ended != s.last
	s.last = ended
	return s.calls <= shownCalls || other || took >= longCall
}

// add records a finished call. Failed says how it failed; empty: it succeeded.
func (s *stage) add(name string, began time.Time, failed string, kind trace.SpanKind, about ...attribute.KeyValue) {
	now := time.Now()
	if !s.shows(now.Sub(began), failed) {
		return
	}
	_, span := s.trace.tracer.tracer.Start(
		below(s.span), name, trace.WithTimestamp(began), trace.WithSpanKind(kind), trace.WithAttributes(about...),
	)
	if failed != "" {
		span.SetAttributes(attribute.String("error.type", failed))
		span.SetStatus(codes.Error, failed)
	}
	span.End(trace.WithTimestamp(now))
}

// HostCall records a request to Proxmox VE. The path has no query, and the status is 0 if there was
// no answer. It is a proxmox Observer.
func (*Tracer) HostCall(ctx context.Context, method, path string, began time.Time, status int, err error) {
	s := stageOf(ctx)
	if s == nil {
		return
	}
	about := []attribute.KeyValue{attribute.String("http.request.method", method), attribute.String("url.path", path)}
	if node := nodeOf(path); node != "" {
		about = append(about, attribute.String("writ.node", node))
	}
	failed := ""
	switch {
	case status != 0:
		about = append(about, attribute.Int("http.response.status_code", status))
		if status != http.StatusOK {
			failed = strconv.Itoa(status)
		}
	case err != nil:
		failed = noAnswer(err)
	}
	s.add(method+" "+route(path), began, failed, trace.SpanKindClient, about...)
}

// noAnswer classifies an error. Its text may contain text of the host, which traces must not.
func noAnswer(err error) string {
	var timeout net.Error
	switch {
	case errors.Is(err, context.Canceled):
		return "canceled"
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return "timeout"
	}
	return "no answer"
}

// nodeOf returns the node in a path, or "".
func nodeOf(path string) string {
	rest, ok := strings.CutPrefix(path, "/nodes/")
	if !ok {
		return ""
	}
	node, _, _ := strings.Cut(rest, "/")
	return node
}

// named has the path segments that a name follows, each with a placeholder for it.
var named = map[string]string{
	"nodes": "{node}", "qemu": "{vmid}", "lxc": "{vmid}", "tasks": "{upid}", "storage": "{storage}", "content": "{volume}",
	"snapshot": "{snapshot}", "users": "{user}", "token": "{token}", "roles": "{role}", "pools": "{pool}",
	"zfs": "{pool}", "lvm": "{pool}", "lvmthin": "{pool}", "directory": "{pool}",
}

// route replaces the names in a path with placeholders, so that calls of one kind have one name.
func route(path string) string {
	parts := strings.Split(path, "/")
	for i := len(parts) - 1; i > 0; i-- {
		if what := named[parts[i-1]]; what != "" && parts[i] != "" && !isNamed(parts, i-1) {
			parts[i] = what
		}
	}
	return strings.Join(parts, "/")
}

// isNamed reports whether a segment is itself a name, such as that of a node called qemu.
func isNamed(parts []string, i int) bool {
	return i > 0 && named[parts[i-1]] != "" && !isNamed(parts, i-1)
}

// Store returns a store that also records the appends in traces.
func (*Tracer) Store(s eventstore.Store) eventstore.Store { return &store{s} }

type store struct{ eventstore.Store }

// Append implements [eventstore.Appender].
func (t *store) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	s := stageOf(ctx)
	if s == nil {
		return t.Store.Append(ctx, stream, expected, events...)
	}

	began := time.Now()
	done, err := t.Store.Append(ctx, stream, expected, events...)
	failed, lost := "", (*eventstore.WrongRevisionError)(nil)
	switch {
	case err == nil:
	case errors.As(err, &lost):
		failed = "another writer was first"
	case eventstore.Definite(err):
		failed = "refused"
	default:
		failed = "outcome unknown"
	}

	name := "append"
	if len(events) > 0 {
		name += " " + events[0].Type
	}
	s.add(name, began, failed, trace.SpanKindClient)
	return done, err
}
