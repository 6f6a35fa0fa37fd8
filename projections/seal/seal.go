// Package seal keeps the number and the running hash of a ledger's events, so that a new seal needs no replay.
package seal

import (
	"context"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/projections"
)

// View is the projection.
type View struct{}

// Name implements projections.Projection.
func (View) Name() string { return "seal" }

// Format implements projections.Projection.
func (View) Format() int { return 1 }

// Filter implements projections.Projection.
func (View) Filter() eventstore.Filter { return eventstore.Filter{} }

const key = "state"

// Apply implements projections.Projection.
func (View) Apply(ctx context.Context, view *projections.Changes, e projections.Event) error {
	s, err := projections.Row[seal.State](ctx, view, key)
	if err != nil {
		return err
	}
	s.Apply(&e.Recorded)
	view.SetValue(key, s)
	return nil
}

// Current waits until the view has caught up, and returns its state.
func Current(ctx context.Context, r *projections.Runner, ledger eventstore.LedgerID) (s seal.State, err error) {
	if err := r.WaitCaughtUp(ctx); err != nil { // however long the build takes
		return s, err
	}
	err = r.ReadCaughtUp(ctx, func(view projections.ViewReader, _ eventstore.Cursor) error {
		s, err = projections.Row[seal.State](ctx, view, key)
		return err
	})
	s.Ledger = string(ledger)
	return s, err
}
