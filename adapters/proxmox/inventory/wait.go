package inventory

import (
	"context"
	"time"
)

// Pauses for polling a node.
const (
	FirstPause = 20 * time.Millisecond
	LastPause  = 2 * time.Second
)

// DefaultSyncTimeout is the default of [Cluster.SyncTimeout].
const DefaultSyncTimeout = 30 * time.Second

// Wait returns when d has passed, or with an error when ctx has ended.
func Wait(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
