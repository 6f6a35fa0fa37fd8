package projections

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
)

// ReadLatest is ReadCurrent for lists, which prefer old rows to an error. During a build, or if the missing events can't be read
// promptly, it calls f with the stored rows. It calls f at most once.
//
// The Lag describes what f saw: CaughtUp means that it had every event recorded before the call.
//
// With needsBuilt, f never sees an unfinished build: ReadLatest then waits and fails as ReadCurrent does. Every page of a list but
// the first needs that, or the list would end early.
func (r *Runner) ReadLatest(ctx context.Context, needsBuilt bool, f func(view ViewReader) error) (Lag, error) {
	var seen Lag
	wasCalled := false
	readCurrent := func(view ViewReader, applied eventstore.Cursor) error {
		seen = Lag{Applied: applied, CaughtUp: true, RecordedAt: r.Lag().RecordedAt}
		wasCalled = true
		return f(view)
	}

	if r.Lag().CaughtUp {
		// One answer can need three reads, which together must not outlast the patience.
		brief, cancel := context.WithTimeout(ctx, max(time.Second, r.patience/3))
		defer cancel()

		err := r.ReadCurrent(brief, readCurrent)
		if wasCalled {
			return seen, err
		}
	}

	seen, wasBuilt := r.progress.built()
	seen.CaughtUp = false
	err := r.Read(ctx, func(view ViewReader, applied eventstore.Cursor) error {
		at, _ := applied.Position()
		least, _ := seen.Applied.Position()
		isBuilt := wasBuilt && at >= least // otherwise a rebuild has cleared the view since
		if needsBuilt && !isBuilt {
			return nil
		}

		if isBuilt {
			seen.build = build{}
		}
		seen.Applied = applied
		wasCalled = true
		return f(view)
	})
	if err == nil && !wasCalled {
		err = r.ReadCurrent(ctx, readCurrent)
	}
	return seen, err
}

// built returns the progress, and whether the view's build has ended.
func (p *progress) built() (Lag, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lag, p.isBuilt
}
