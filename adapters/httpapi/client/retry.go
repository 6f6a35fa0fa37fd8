package client

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
)

const (
	firstPause = 500 * time.Millisecond
	maxPause   = 15 * time.Second
)

// A connectionError means that the service wasn't reached, or that its answer broke off.
type connectionError struct{ error }

func (e connectionError) Unwrap() error { return e.error }

func isTemporary(err error) bool {
	if p, ok := errors.AsType[*route.Problem](err); ok {
		return p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests
	}
	return errors.As(err, new(connectionError))
}

// A backoff lets a read survive a restart of the service.
type backoff struct {
	onRetry  func(error, time.Duration) error
	answered bool // so the address and the certificate are right
	pause    time.Duration
}

func (b *backoff) reset() { b.answered, b.pause = true, 0 }

// wait pauses after an error. It returns nil if the read should be repeated.
func (b *backoff) wait(ctx context.Context, err error) error {
	b.pause = min(max(2*b.pause, firstPause), maxPause)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case !isTemporary(err), b.onRetry == nil && !b.answered:
		return err
	case b.onRetry != nil:
		if err := b.onRetry(err, b.pause); err != nil {
			return err
		}
	}
	select {
	case <-time.After(b.pause):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
