package seal

import (
	"context"
	"log/slog"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
)

// A State is the seal of all events so far.
type State struct {
	Seal

	// Due is the number of the newest event that needs a seal soon.
	Due uint64 `json:"due"`
}

// Apply adds the ledger's next event. Sending a seal records events, too, so only some types make a seal due.
func (s *State) Apply(e *eventstore.Recorded) {
	if !s.Add(e) {
		return
	}
	switch e.Type {
	case op.TypeSucceeded, op.TypeFailed, op.TypeVoided, gate.TypeLoaded, op.TypeRollbackAccepted, outside.TypeDestroyed:
		s.Due = s.Events
	}
}

// Every is how often a Sealer checks whether a seal is due.
const Every = 30 * time.Second

// A Sealer records a seal when one is due, and on each day in UTC.
type Sealer struct {
	Store           eventstore.Store
	Agent, Instance string
	// Current returns the state at or shortly before the end of the ledger.
	Current func(context.Context) (State, error)
	// Changes returns Sealed.Changes.
	Changes func() string
	// Suspended returns an error while launching is stopped. The ledger may then be an old copy, whose seals would
	// contradict the newest copy for good.
	Suspended func() error
	Every     time.Duration
	Clock     journal.Clock
	Log       *slog.Logger
	// Report gets the result of each try, unless it is nil.
	Report func(error)
}

// Run records seals until ctx ends. Only the leader should call it, although two sealers do no harm.
func (s Sealer) Run(ctx context.Context) {
	seals := journal.New(s.Store, s.Clock, journal.Stream[Sealed]{
		Name: Stream, Correlation: s.Agent, Newest: 1,
		Fold: func(_ Sealed, rec op.Record) (newest Sealed, err error) {
			err = op.Unmarshal(rec.Data, &newest)
			return newest, err
		},
	})
	for s.Clock.Wait(ctx, s.Every) == nil {
		if s.Suspended() != nil {
			continue
		}
		now, err := s.Current(ctx)
		if err == nil {
			_, err = seals.Update(ctx, func(newest Sealed) (journal.Event, error) { return s.next(newest, now), nil })
		}
		if s.Report != nil {
			s.Report(err)
		}
		if err != nil && ctx.Err() == nil {
			s.Log.Warn("can't seal the ledger, trying again", "err", err)
		}
	}
}

// next returns the seal to record after the newest one, or nil.
func (s Sealer) next(newest Sealed, now State) journal.Event {
	at := s.Clock.Now().UTC()
	daily := at.Format(time.DateOnly) != newest.At.Format(time.DateOnly)
	due := daily || now.Due > newest.Events
	if now.Events <= newest.Events || !due {
		return nil
	}
	return Sealed{Seal: now.Seal, Agent: s.Agent, Instance: s.Instance, At: at, Daily: daily, Changes: s.Changes()}
}
