package apiclient

import (
	"context"
	"errors"
	"time"
)

// AwaitReady waits until the service leads: only then does it put policies in force.
func (c *Client) AwaitReady(ctx context.Context) error {
	late := time.After(time.Minute)
	for {
		ready, err := c.Readiness(ctx)
		if err == nil && ready.Ready {
			return nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-late:
			return errors.Join(errors.New("the service is not ready after a minute: writ doctor says why"), err)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
