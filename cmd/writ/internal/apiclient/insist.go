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

	first sync.Once
	until time.Time // zero before the first failure
}

type (
	insistenceKey struct{}
	urgentKey     struct{}
)

// Insist returns a context for a command that says no, and is safe to repeat. Its calls are urgent. While the service is
// busy or its ledger is unavailable, they are repeated, for a minute in all. People read the warning at the first failure.
func Insist(ctx context.Context, c *console.Console, warning string) context.Context {
	ctx = context.WithValue(ctx, urgentKey{}, true)
	return context.WithValue(ctx, insistenceKey{}, &insistence{console: c, warning: warning})
}

// Once turns off the repeats of Insist, for a call that is optional or can fail because of the host. The call stays urgent.
func Once(ctx context.Context) context.Context { return context.WithValue(ctx, insistenceKey{}, nil) }

// awaitRepeat reports whether a call that began at a time is to be repeated, and pauses first.
func awaitRepeat(ctx context.Context, p *route.Problem, began time.Time) bool {
	in, insists := ctx.Value(insistenceKey{}).(*insistence)
	if !insists || p == nil || !slices.Contains([]string{route.Unavailable, route.Busy, route.RateLimited}, p.Reason) {
		return false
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
