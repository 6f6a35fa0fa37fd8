package apiclient

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

const (
	// insistFor outlasts the election of a database, and the takeover that can follow.
	insistFor   = time.Minute
	insistPause = time.Second
)

// An insistence is shared by all calls of one command.
type insistence struct {
	console *console.Console
	warning string
	paces   bool // it only waits out the rate limit: see Pacing

	first sync.Once
	until time.Time // zero before the first failure
}

// Insisting returns a client for a command that says no, and is safe to repeat. Its calls are urgent. While the service is
// busy or its ledger is unavailable, they are repeated, for a minute in all. People read the warning at the first failure.
func (c *Client) Insisting(out *console.Console, warning string) *Client {
	copied := *c
	copied.urgent, copied.insistence = true, &insistence{console: out, warning: warning}
	return &copied
}

// Pacing returns a client for a command with hundreds of calls. It pauses at the caller's rate limit, and repeats the refused call, for
// which the service has done nothing.
func (c *Client) Pacing() *Client {
	copied := *c
	copied.insistence = &insistence{paces: true}
	return &copied
}

// Once returns a client without the repeats of Insisting, for a call that is optional or can fail because of the host. It stays urgent.
func (c *Client) Once() *Client {
	copied := *c
	copied.insistence = nil
	return &copied
}

// repeat makes a call until it has no problem that a retry could solve, or the time is up. A nil insistence makes it once.
func (in *insistence) repeat(ctx context.Context, call func() *route.Problem) {
	for {
		began := time.Now()
		problem := call()
		if in == nil || !in.awaitRepeat(ctx, problem, began) {
			return
		}
	}
}

// awaitRepeat reports whether a call that began at a time is to be repeated, and pauses first.
func (in *insistence) awaitRepeat(ctx context.Context, p *route.Problem, began time.Time) bool {
	if p == nil || !slices.Contains([]string{route.Unavailable, route.Busy, route.RateLimited}, p.Reason) {
		return false
	}
	if in.paces {
		return p.Reason == route.RateLimited && clock.System{}.Wait(ctx, insistPause) == nil
	}
	if p.Halted || p.Damaged || p.Lasting { // a retry wouldn't help
		return false
	}
	in.first.Do(func() {
		in.until = began.Add(insistFor)
		if !in.console.JSON {
			fmt.Fprintf(in.console.Err, "Warning: %s.\nThe service can't confirm it now: %s.\nTrying again for up to a minute.\n",
				in.warning, console.Safe(console.Plain(cmp.Or(p.Cause, p.Detail))))
		}
	})
	return time.Until(in.until) > insistPause+time.Since(began) && clock.System{}.Wait(ctx, insistPause) == nil
}
