package api

import (
	"context"
	"sync"
	"time"
)

// answers are those to the reads under a context of ReadOnce.
type answers struct {
	since time.Time

	mu   sync.Mutex
	byID map[string]Reply // guarded by mu, by endpoint and path
}

type answersKey struct{}

// ReadOnce returns a context under which each path is read once. It is for requests and surveys, which look at a target for
// several purposes. An op's last look must not use it: right before the launch, it needs the target as it is.
func (c *Client) ReadOnce(ctx context.Context) context.Context {
	if answersOf(ctx) != nil {
		return ctx
	}
	return context.WithValue(ctx, answersKey{}, &answers{since: time.Now(), byID: make(map[string]Reply)})
}

// ReadAgain returns a context under which everything is read again, even below ReadOnce.
func ReadAgain(ctx context.Context) context.Context {
	return context.WithValue(ctx, answersKey{}, (*answers)(nil))
}

// ReadSince returns how old an answer may be under a context: as old as its ReadOnce, or not older than now.
func ReadSince(ctx context.Context) time.Time {
	if a := answersOf(ctx); a != nil {
		return a.since
	}
	return time.Now()
}

func answersOf(ctx context.Context) *answers {
	a, _ := ctx.Value(answersKey{}).(*answers)
	return a
}

// get returns the answer to an earlier read, or reads. Errors aren't kept. A nil a always reads.
func (a *answers) get(id string, read func() (Reply, error)) (Reply, error) {
	if a == nil {
		return read()
	}
	a.mu.Lock()
	r, known := a.byID[id]
	a.mu.Unlock()
	if known {
		return r, nil
	}
	r, err := read()
	if err == nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.byID[id] = r
	}
	return r, err
}
