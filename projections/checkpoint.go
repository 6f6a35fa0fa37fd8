package projections

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

const checkpointKey = reserved + "checkpoint"

// A checkpoint records what a view was built from and how far. It is committed
// together with the changes that it covers.
type checkpoint struct {
	Projection string `json:"projection"`
	Format     int    `json:"format"`
	Ledger     string `json:"ledger"`
	Store      string `json:"store"` // positions mean nothing in another store
	// Position is how far the ledger was searched; absent at the beginning.
	Position *eventstore.Position `json:"position,omitempty"`
	// Last is the newest event applied. It reveals a ledger that was rolled back and
	// has grown again.
	Last *eventRef `json:"last,omitempty"`
	// Scan marks a build that version b937523 left unfinished. It read the ledger in
	// another order, so the build starts over.
	Scan any `json:"scan,omitempty"`
}

// An eventRef identifies one event of a ledger.
type eventRef struct {
	Stream   []byte              `json:"stream"` // in base64: the name in a damaged store may not be text
	Revision eventstore.Revision `json:"revision"`
	Position eventstore.Position `json:"position"`
	ID       string              `json:"id"`
}

func eventRefOf(e eventstore.Recorded) *eventRef {
	return &eventRef{Stream: []byte(e.Stream), Revision: e.Revision, Position: e.Position, ID: op.ID(e.ID).String()}
}

func (m *eventRef) stream() eventstore.StreamID { return eventstore.StreamID(m.Stream) }

// matches compares with the event that now has the same place.
func (m *eventRef) matches(e eventstore.Recorded) bool {
	return e.Revision == m.Revision && e.Position == m.Position && op.ID(e.ID).String() == m.ID
}

func (c checkpoint) cursor() eventstore.Cursor {
	if c.Position == nil {
		return eventstore.Cursor{}
	}
	return eventstore.After(*c.Position)
}

// moved returns the checkpoint advanced to a cursor. It never goes back.
func (c checkpoint) moved(to eventstore.Cursor) checkpoint {
	if p, ok := to.Position(); ok && (c.Position == nil || p > *c.Position) {
		c.Position = &p
	}
	return c
}

// A RefusedError reports that a view was not built from this ledger, or can't be
// continued for another reason that needs an operator. Nothing was changed.
type RefusedError struct {
	Projection string
	Why        string
	// OldLedger means that the view holds events that the ledger no longer has.
	OldLedger bool
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("view %s: %s", e.Projection, e.Why)
}

// Open clears a view that another version has written, and refuses one that belongs to
// something else. Run does the same; call Open before if the view is read earlier.
func (r *Runner) Open(ctx context.Context) error {
	_, err := r.open(ctx)
	return err
}

func (r *Runner) open(ctx context.Context) (from checkpoint, err error) {
	have, found, err := r.load(ctx, r.view)
	switch {
	case err != nil:
		return checkpoint{}, err
	case !found:
		from = r.fresh()
		err = r.mustBeEmpty(ctx)
	case have.Format != r.projection.Format() || have.Scan != nil:
		r.log.InfoContext(ctx, "rebuilding the view, which another version has written", "have", have.Format, "want", r.projection.Format())
		// If this fails or a crash undoes it, the old checkpoint is still there and the
		// next start clears again.
		if err := r.view.Clear(ctx); err != nil {
			return checkpoint{}, fmt.Errorf("clear the view: %w", err)
		}
		from = r.fresh()
	default:
		from = have
	}
	return from, err
}

// fresh returns the checkpoint of an empty view.
func (r *Runner) fresh() checkpoint {
	return checkpoint{
		Projection: r.projection.Name(), Format: r.projection.Format(),
		Ledger: string(r.store.LedgerID()), Store: r.storeName,
	}
}

// load reads the checkpoint, whatever its format; false if there is none. It
// refuses one that belongs to something else.
func (r *Runner) load(ctx context.Context, view ViewReader) (have checkpoint, found bool, err error) {
	fresh := r.fresh()
	data, found, err := view.Get(ctx, checkpointKey)
	if err != nil {
		return checkpoint{}, false, fmt.Errorf("read the checkpoint: %w", err)
	}
	if !found {
		return checkpoint{}, false, nil
	}

	if err := op.Unmarshal(data, &have); err != nil {
		return checkpoint{}, false, r.refuse("its checkpoint can't be read (%v): clear the view to rebuild it", err)
	}

	for _, f := range []struct{ field, have, want string }{
		{"projection", have.Projection, fresh.Projection},
		{"ledger", have.Ledger, fresh.Ledger},
		{"store", have.Store, fresh.Store},
	} {
		if f.have != f.want {
			return checkpoint{}, false, r.refuse("its checkpoint is of %s %q, not of %q: "+
				"give each its own view, or clear this one to rebuild it", f.field, f.have, f.want)
		}
	}
	return have, true, nil
}

func (r *Runner) refuse(format string, args ...any) error {
	return &RefusedError{Projection: r.projection.Name(), Why: fmt.Sprintf(format, args...)}
}

func (r *Runner) mustBeEmpty(ctx context.Context) error {
	for _, err := range r.view.Scan(ctx, "") {
		if err != nil {
			return fmt.Errorf("read the view: %w", err)
		}
		return r.refuse("it holds data but no checkpoint, so it is unknown what was applied: clear it to rebuild it")
	}
	return nil
}

// checkLast checks that the newest applied event is still in its place. If not,
// the ledger is an older copy, and the view holds events that never happened in it.
func (r *Runner) checkLast(ctx context.Context, c checkpoint) error {
	if c.Last == nil {
		return nil
	}

	for e, err := range r.store.ReadStream(ctx, c.Last.stream(), c.Last.Revision) {
		switch {
		case errors.Is(err, eventstore.ErrStreamNotFound):
			return r.rolledBack(c)
		case errors.As(err, new(*eventstore.CorruptError)):
			// A damaged op isn't a sign of a rollback, and must not stop others.
			r.log.WarnContext(ctx, "the event at the checkpoint can't be read", "err", err)
			return nil
		case err != nil:
			return fmt.Errorf("read the event at the checkpoint: %w", err)
		case !c.Last.matches(e):
			return r.rolledBack(c)
		}
		return nil
	}
	return r.rolledBack(c)
}

func (r *Runner) rolledBack(c checkpoint) error {
	return &RefusedError{Projection: r.projection.Name(), OldLedger: true, Why: fmt.Sprintf(
		"revision %d of %s at position %d, the last event applied, is no longer in the ledger: "+
			"the ledger is an older copy; find out why, then clear the view to rebuild it",
		c.Last.Revision, shortName(c.Last.stream()), c.Last.Position)}
}

// Lag is the progress of a view.
type Lag struct {
	// Applied is how far the view holds the ledger.
	Applied eventstore.Cursor
	// CaughtUp is true once the view has reached the end of the ledger, and while
	// following it works.
	CaughtUp bool
	// RecordedAt is when the store recorded the newest event that this runner has
	// applied; zero if there was none.
	RecordedAt time.Time
	// Err is why following the ledger currently fails, or has ended; else nil.
	Err error

	build build
}

// progress is a Lag that callers can wait on.
type progress struct {
	mu      sync.Mutex // guards everything below
	lag     Lag
	ended   bool
	isBuilt bool          // unlike lag.CaughtUp, it stays set when following fails
	changed chan struct{} // closed and replaced by each change
	lastErr error

	// rebuildsRequested counts the calls of Rebuild, and rebuildsBegun those after which the view was cleared.
	rebuildsRequested, rebuildsBegun int
}

// Lag returns the current progress.
func (r *Runner) Lag() Lag {
	r.progress.mu.Lock()
	defer r.progress.mu.Unlock()
	return r.progress.lag
}

// LastError returns the newest error of Run, even if the view has recovered since; nil if there was none.
func (r *Runner) LastError() error {
	r.progress.mu.Lock()
	defer r.progress.mu.Unlock()
	return r.progress.lastErr
}

// RebuildPending reports whether a call of Rebuild hasn't cleared the view yet. Afterwards, Lag describes the new view.
func (r *Runner) RebuildPending() bool {
	r.progress.mu.Lock()
	defer r.progress.mu.Unlock()
	return r.progress.rebuildsBegun < r.progress.rebuildsRequested
}

// Filter selects the events that the view reads. It doesn't lag behind any others.
func (r *Runner) Filter() eventstore.Filter { return r.projection.Filter() }

// WaitFor waits until the view holds everything up to a position, which must be that
// of an event that passes the projection's filter: progress beyond such events isn't
// always known. It fails if ctx or Run ends first; it may be called before Run.
func (r *Runner) WaitFor(ctx context.Context, p eventstore.Position) error {
	_, err := r.wait(ctx, fmt.Sprintf("position %d", p), limited, func(l Lag) bool {
		at, ok := l.Applied.Position()
		return ok && at >= p
	})
	return err
}

// WaitCaughtUp waits until the view has reached the end of the ledger. It fails as
// WaitFor does.
func (r *Runner) WaitCaughtUp(ctx context.Context) error {
	_, err := r.waitCaughtUp(ctx, unlimited)
	return err
}

// Whether LimitWaits applies to a wait.
const (
	limited   = true
	unlimited = false
)

func (r *Runner) waitCaughtUp(ctx context.Context, isLimited bool) (Lag, error) {
	return r.wait(ctx, "the end of the ledger", isLimited, func(l Lag) bool { return l.CaughtUp })
}

func (r *Runner) wait(ctx context.Context, what string, isLimited bool, reached func(Lag) bool) (Lag, error) {
	for {
		r.progress.mu.Lock()
		lag := r.progress.lag
		ended := r.progress.ended
		changed := r.progress.changed
		r.progress.mu.Unlock()

		switch {
		case reached(lag):
			return lag, nil
		case ended:
			return lag, fmt.Errorf("view %s: wait for %s: the view is no longer updated: %w", r.projection.Name(), what, lag.Err)
		}

		var giveUp <-chan struct{}
		if isLimited && lag.Behind() != nil {
			giveUp = lag.build.giveUp
		}
		select {
		case <-changed:
		case <-giveUp:
			return lag, lag.Behind()
		case <-ctx.Done():
			if giveUp != nil {
				return lag, lag.Behind()
			}
			return lag, fmt.Errorf("view %s: wait for %s: %w", r.projection.Name(), what, errors.Join(ctx.Err(), lag.Err))
		}
	}
}

func (p *progress) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()

	f()
	close(p.changed)
	p.changed = make(chan struct{})
}

// begin forgets how far an earlier Run has come, because the view's store may have lost commits since.
func (p *progress) begin() {
	p.change(func() {
		p.ended = false
		p.isBuilt = false
		p.lag = Lag{RecordedAt: p.lag.RecordedAt}
	})
}

// opened reports what the view already holds.
func (p *progress) opened(c checkpoint, b build) {
	p.change(func() {
		p.lag.Applied = c.cursor()
		p.lag.CaughtUp = false
		p.lag.build = b
		p.isBuilt = false
	})
}

func (p *progress) committed(b batch, live bool) {
	p.change(func() {
		p.lag.Applied = b.checkpoint.cursor()
		p.lag.CaughtUp = live
		p.isBuilt = live
		p.lag.Err = nil
		if b.newest.Stream != "" {
			p.lag.RecordedAt = b.newest.RecordedAt
		}
	})
}

func (p *progress) failing(err error) {
	p.change(func() {
		p.lag.CaughtUp = false
		p.lag.Err = err
		p.lastErr = err
	})
}

func (p *progress) end(err error) {
	p.change(func() {
		p.ended = true
		p.lag.CaughtUp = false
		p.lag.Err = err
		p.lastErr = err
	})
}
