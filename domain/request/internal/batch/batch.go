// Package batch decides which ops share a survey of the cluster. A batch is a set of ops that are submitted together: those
// that one signature approves, or those that one call of the desk's Reconcile finds ready.
package batch

import (
	"bytes"
	"context"
	"maps"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

type batch struct {
	began     time.Time
	signature []byte // nil for Reconcile
}

type key struct{}

// An Approval is a valid signature for a request.
type Approval struct {
	At        time.Time
	Signature []byte
	OfSeveral bool // the signature approves several requests
}

// Since returns a context for ops that Reconcile has found ready since a time.
func Since(ctx context.Context, began time.Time) context.Context {
	return context.WithValue(ctx, key{}, batch{began: began})
}

// Began returns when the batch of an op began; zero if the op isn't part of one.
//
// An op must see every disk that was attached before its last approval arrived. So it isn't part of a batch that began earlier.
func Began(ctx context.Context, approvals []Approval) time.Time {
	b, _ := ctx.Value(key{}).(batch)
	for _, a := range approvals {
		if a.At.After(b.began) && !bytes.Equal(a.Signature, b.signature) {
			return time.Time{}
		}
	}
	return b.began
}

// cacheTime is how long a signature's first arrival is remembered.
const cacheTime = 10 * time.Minute

// Arrivals remembers when each signature first arrived. The zero value is ready for use.
type Arrivals struct {
	mu    sync.Mutex
	first map[op.Digest]time.Time
}

// Join returns a context for submitting the op that a has approved. Clients send a batch's signature once for each request, so
// the batch began when the signature first arrived.
func (r *Arrivals) Join(ctx context.Context, a Approval, now time.Time) context.Context {
	if !a.OfSeveral {
		return ctx
	}
	id := op.DigestOf(a.Signature)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.first == nil {
		r.first = make(map[op.Digest]time.Time)
	}
	if _, known := r.first[id]; !known {
		maps.DeleteFunc(r.first, func(_ op.Digest, began time.Time) bool { return now.Sub(began).Abs() > cacheTime })
		r.first[id] = now
	}
	return context.WithValue(ctx, key{}, batch{r.first[id], a.Signature})
}

// Rejoin keeps an op in the batch of its last approval, if that is at most maxAge old. Reconcile can overtake Approve, and the op
// would then read all guests again.
func (r *Arrivals) Rejoin(ctx context.Context, approvals []Approval, now time.Time, maxAge time.Duration) context.Context {
	if len(approvals) == 0 {
		return ctx
	}
	last := approvals[len(approvals)-1]
	if now.Sub(last.At).Abs() > maxAge {
		return ctx
	}
	return r.Join(ctx, last, now)
}
