package api

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/internal/wait"
)

// ReadOnce returns a context under which each path is read once. It continues the context's [host.Look], or begins one.
func (c *Client) ReadOnce(ctx context.Context) context.Context {
	if host.LookOf(ctx) == nil {
		ctx = host.WithLook(ctx, &host.Look{Began: time.Now()})
	}
	ReadSince(ctx)
	return ctx
}

// ReadAgain returns a context under which everything is read again, even below ReadOnce.
func ReadAgain(ctx context.Context) context.Context { return host.WithLook(ctx, nil) }

type sinceKey struct{}

// ReadSince returns the time from which answers count as fresh: the first use of the context's look, or now if there is no look. The
// look's own time comes from the domain's clock, which may lack a monotonic reading.
func ReadSince(ctx context.Context) time.Time { return shared(ctx, sinceKey{}, time.Now()) }

// shared returns the value that a context's look has for a key. The first caller provides it.
func shared[T any](ctx context.Context, key any, value T) T {
	if l := host.LookOf(ctx); l != nil {
		stored, _ := l.Answers.LoadOrStore(key, value)
		value, _ = stored.(T)
	}
	return value
}

// A question is one read. The user is empty for the API token.
type question struct{ user, address, path string }

type answer struct {
	lock  chan struct{} // held while the host is asked, so that concurrent readers send one request
	reply atomic.Pointer[Reply]
}

func (q question) answer(ctx context.Context) *answer {
	return shared(ctx, q, &answer{lock: make(chan struct{}, 1)})
}

// ask returns the answer that the context's look has, or reads. Errors aren't kept.
func (q question) ask(ctx context.Context, read func(context.Context) (Reply, error)) (Reply, error) {
	if host.LookOf(ctx) == nil || ctx.Err() != nil {
		return read(ctx)
	}
	ReadSince(ctx) // no answer may be older than that
	a := q.answer(ctx)
	if !wait.ForSlot(ctx, a.lock) {
		return Reply{}, &RequestError{Method: http.MethodGet, Path: q.path, Err: ctx.Err()}
	}
	defer func() { <-a.lock }()
	if r := a.reply.Load(); r != nil {
		return *r, nil
	}
	r, err := readToEnd(ctx, read)
	if err == nil {
		a.reply.Store(&r)
	}
	return r, err
}

// readToEnd calls read. If the context's look has a lifetime, a cancellation only prevents the start of the read.
func readToEnd(ctx context.Context, read func(context.Context) (Reply, error)) (Reply, error) {
	lifetime := host.LookOf(ctx).Lifetime
	deadline, isBounded := ctx.Deadline()
	if lifetime == nil || !isBounded || ctx.Err() != nil {
		return read(ctx)
	}

	ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline)
	defer cancel()
	detach := context.AfterFunc(lifetime, cancel) //nolint:contextcheck // it replaces the caller's cancellation
	defer detach()
	return read(ctx)
}

// HasRead reports whether the context's look has the API token's answer for a path.
func HasRead(ctx context.Context, at Endpoint, path string) bool {
	return HasReadAs(ctx, nil, at, path)
}

// HasReadAs is HasRead for a user's answer. Nil stands for the API token.
func HasReadAs(ctx context.Context, user UserReader, at Endpoint, path string) bool {
	q := question{"", at.URL.Host, path}
	if user != nil {
		q.user = user.Name()
	}
	return q.answer(ctx).reply.Load() != nil
}
