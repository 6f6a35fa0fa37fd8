package service

import (
	"context"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/hostversion"
)

const (
	// releaseInterval is how often the service asks the host for its version.
	releaseInterval = time.Minute
	// releaseTimeout keeps a host that is down from delaying writ status.
	releaseTimeout = 3 * time.Second
)

// releases checks the host's release before it answers from the ledger. It implements httpapi.Releases.
type releases struct {
	service *Service
	book    *hostversion.Book
}

// start records each new release of the host.
func (r *releases) start(_ context.Context, w *workers) error {
	r.book = hostversion.NewBook(r.service.Store, clock.System{})
	w.run(func(ctx context.Context) {
		select {
		case <-r.service.Ready():
		case <-ctx.Done():
			return
		}
		r.check(ctx)
		w.every(releaseInterval, r.check)
	})
	return nil
}

// check records the host's release if it is new. It ignores errors: the next check tries again, and /readyz reports a host or
// a ledger that fails.
func (r *releases) check(ctx context.Context) {
	e := r.service.Engine
	mayBeOldCopy := !route.Ended(e.Ready()) || e.Suspended() != nil
	if mayBeOldCopy || !e.Leadership().Leads {
		return
	}
	brief, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	v, err := r.service.Host.Version(brief)
	r.service.hostHealth.note(brief, err)
	if err != nil {
		return
	}
	if release, err := hostversion.Parse(v.Version); err == nil {
		_ = r.book.See(ctx, release)
	}
}

// Rehearse implements httpapi.Releases.
func (r *releases) Rehearse(ctx context.Context, release hostversion.Release, by string) (hostversion.History, error) {
	r.check(ctx)
	return r.book.Rehearse(ctx, release, by)
}
