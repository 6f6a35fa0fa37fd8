// Package keyview keeps when each key was last used, so that a list of people doesn't search the ledger. It is only for display.
package keyview

import (
	"context"
	"maps"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/keyuse"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

const (
	keyPrefix      = "key/"      // and a fingerprint: its last use
	approvedPrefix = "approved/" // and the nonce of an op that is approved, and hasn't started
)

// View is the projection.
type View struct{}

// Name implements projections.Projection.
func (View) Name() string { return "keys" }

// Format implements projections.Projection.
func (View) Format() int { return 1 }

// Filter implements projections.Projection.
func (View) Filter() eventstore.Filter { return keyuse.Streams() }

// Apply implements projections.Projection.
func (View) Apply(ctx context.Context, view *projections.Changes, e projections.Event) error {
	use := keyuse.In(e.Recorded)
	if use.Approves != "" {
		view.Set(approvedPrefix+string(use.Approves), []byte{1})
	}
	if use.Starts != "" {
		if _, approved, err := view.Get(ctx, approvedPrefix+string(use.Starts)); approved || err != nil {
			view.Delete(approvedPrefix + string(use.Starts))
			return err
		}
	}
	for key, at := range use.Keys {
		view.SetValue(keyPrefix+key, at)
	}
	return nil
}

// LastUses returns when the service last accepted a signature or sign-in of each key, by fingerprint. That includes the events
// that the view hasn't applied yet.
func LastUses(ctx context.Context, r *projections.Runner, ledger eventstore.Reader) (map[string]time.Time, error) {
	last := make(map[string]time.Time)
	err := r.ReadCaughtUp(ctx, func(view projections.ViewReader, applied eventstore.Cursor) error {
		for entry, err := range view.Scan(ctx, keyPrefix) {
			var at time.Time
			if err == nil {
				err = op.Unmarshal(entry.Value, &at)
			}
			if err != nil {
				return err
			}
			last[strings.TrimPrefix(entry.Key, keyPrefix)] = at
		}
		approvedSince := make(map[op.Nonce]bool)
		for e, err := range ledger.ReadAll(ctx, applied, keyuse.Streams()) {
			if err != nil {
				return err
			}
			use := keyuse.In(e)
			if use.Approves != "" {
				approvedSince[use.Approves] = true
			}
			_, approved, err := view.Get(ctx, approvedPrefix+string(use.Starts))
			if err != nil {
				return err
			}
			if !approved && !approvedSince[use.Starts] {
				maps.Copy(last, use.Keys)
			}
		}
		return nil
	})
	return last, err
}
