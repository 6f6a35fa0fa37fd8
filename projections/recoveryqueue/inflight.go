package recoveryqueue

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

// InFlight returns a function that lists at least every op that is in flight or still fenced:
// the ops in the view, and those with events that the view doesn't have yet. That includes ops
// with a corrupt stream: they aren't recovered, but their targets stay locked.
func InFlight(store eventstore.Reader, view *projections.Runner) func(context.Context) ([]op.Nonce, error) {
	return func(ctx context.Context) ([]op.Nonce, error) {
		if err := view.WaitCaughtUp(ctx); err != nil { // however long the build takes
			return nil, err
		}
		var from eventstore.Cursor
		var items []Item
		// Items and position come from one snapshot, so an op is in the items or has events
		// after the position.
		if err := view.ReadCaughtUp(ctx, func(now projections.ViewReader, applied eventstore.Cursor) (err error) {
			from = applied
			items, err = New(now).List(ctx)
			return err
		}); err != nil {
			return nil, err
		}
		var nonces []op.Nonce
		known := make(map[op.Nonce]bool)
		add := func(n op.Nonce) {
			if n != "" && !known[n] {
				known[n] = true
				nonces = append(nonces, n)
			}
		}
		for _, it := range items {
			add(it.Nonce)
		}
		for e, err := range store.ReadAll(ctx, from, projections.OpStreams()) {
			if err != nil {
				return nil, err
			}
			if n, ok := op.NonceOfStream(string(e.Stream)); ok {
				add(n)
			}
		}
		return nonces, nil
	}
}

// UsualRecovery is how long recovery may take before people are notified.
const UsualRecovery = 5 * time.Minute

// Unanswered returns the ops whose request has had no answer on record for longer than recovery usually takes.
func Unanswered(inFlight []Item, now time.Time, whoLeads string) (all []job.Answer) {
	for _, it := range inFlight {
		if it.State == op.StateLaunching && now.Sub(it.Since) > UsualRecovery {
			all = append(all, job.Answer{
				Outcome: job.Indeterminate, Nonce: it.Nonce, OpID: it.OpID, Attempt: it.Attempt, State: it.State, Since: it.Since,
				Detail: "no answer to its request is on record: ask the leader what recovery has found (" + whoLeads + ")",
			})
		}
	}
	return all
}
