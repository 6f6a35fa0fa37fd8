// Package clock implements the engine's clock with the machine's.
package clock

import (
	"context"
	"time"
)

// System is the machine's clock. It implements engine.Clock.
type System struct{}

// Now returns the time in UTC. The conversion drops the monotonic clock reading.
func (System) Now() time.Time { return time.Now().UTC() }

// Wait returns after d, or when ctx ends.
func (System) Wait(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
