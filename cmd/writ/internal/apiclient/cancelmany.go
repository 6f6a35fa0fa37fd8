package apiclient

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
)

// A command that cancels several orders first puts every cancellation on record. Only then does it wait for the host: see AwaitMarks.

const (
	// maxOpenCalls is as many as the service's reserved slots allow one caller.
	maxOpenCalls = 32
	// firstBurst is how many calls go out before the service's rate limit sets the pace. It leaves room for the command's lookups.
	firstBurst = route.MinUrgentRate * 3 / 2
)

// RecordingOnly returns a client that asks the service to answer as soon as a cancellation is on record.
func (c *Client) RecordingOnly() *Client {
	copied := *c
	copied.recordOnly = true
	return &copied
}

// CallEach calls a function for each item, in their order, and waits for all. The calls overlap, because one guest may be busy with an
// op that waits for the host. If ctx ends, the remaining calls follow at once, so that each can report its failure.
//
// Some cancellations need the host, such as a repeated keep. If all overlapping calls wait for a slow host, they delay the next ones.
func CallEach[T any](ctx context.Context, items []T, call func(item T)) {
	var calls errgroup.Group
	calls.SetLimit(maxOpenCalls)

	began := time.Now()
	for i, item := range items {
		if i >= firstBurst {
			due := began.Add(time.Duration(i-firstBurst) * time.Second / route.MinUrgentRate)
			_ = clock.System{}.Wait(ctx, time.Until(due))
		}
		calls.Go(func() error {
			call(item)
			return nil
		})
	}
	_ = calls.Wait()
}
