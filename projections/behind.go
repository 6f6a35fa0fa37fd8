package projections

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A BehindError says that a view is still being built, or has fallen far behind since.
type BehindError struct {
	View    string
	Percent int // of the ledger, during a build

	lags bool
}

func (e *BehindError) Error() string {
	if e.lags {
		return fmt.Sprintf("the view %q is far behind the ledger", e.View)
	}
	return fmt.Sprintf("the view %q is being built, and has read %d%% of the ledger", e.View, e.Percent)
}

// LimitWaits makes readers give up with a *BehindError once a build has lasted for some time. The time counts from the start of the
// build, so the waits of one caller don't add up. WaitCaughtUp still waits for the end. Call LimitWaits before Run.
func (r *Runner) LimitWaits(patience time.Duration) { r.patience = patience }

// A build tracks a view as it catches up from its checkpoint to the end of the ledger. It is zero unless waits are limited.
type build struct {
	view   string
	end    eventstore.Position // of the ledger, when the build began
	giveUp chan struct{}       // closed when the patience is over
}

func (r *Runner) newBuild(ctx context.Context) build {
	if r.patience == 0 {
		return build{}
	}

	end, _ := r.store.Newest(ctx) // the subscription reports the error
	b := build{view: r.projection.Name(), end: end, giveUp: make(chan struct{})}
	time.AfterFunc(r.patience, func() { close(b.giveUp) })
	return b
}

// Behind returns a *BehindError while the view is being built, if its runner limits waits. A view that fails has Err instead.
func (l Lag) Behind() error {
	if l.CaughtUp || l.Err != nil || l.build.end == 0 {
		return nil //nolint:nilerr // see above
	}

	at, _ := l.Applied.Position()
	return &BehindError{View: l.build.view, Percent: int(min(99, 100*float64(at)/float64(l.build.end)))}
}

// CheckBuilt is [Lag.Behind] after the wait that LimitWaits allows.
func (r *Runner) CheckBuilt(ctx context.Context) error {
	lag, _ := r.wait(ctx, "its build", limited, func(l Lag) bool { return l.Behind() == nil })
	return lag.Behind()
}
