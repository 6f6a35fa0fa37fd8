package orderview

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections"
)

// maxMissing limits how many events a reader checks that the view lacks. With more, folding the orders costs less.
const maxMissing = 1000

// Reader returns request.Config.Ended for a view whose projection is View. It never waits for the view, and never returns a status
// that the ledger has outdated. After an error it returns none.
func Reader(runner *projections.Runner, ledger eventstore.Reader) func(context.Context, []op.Nonce) map[op.Nonce]request.Ended {
	return func(ctx context.Context, nonces []op.Nonce) (found map[op.Nonce]request.Ended) {
		if !runner.Lag().CaughtUp {
			return nil
		}
		_ = runner.Read(ctx, func(view projections.ViewReader, applied eventstore.Cursor) (err error) {
			changed, missing := make(map[string]bool), 0
			for e, err := range ledger.ReadAll(ctx, applied, View{}.Filter()) {
				if missing++; err != nil || missing > maxMissing {
					return err
				}
				changed[string(e.Stream)] = true
			}
			found, err = readUnchanged(ctx, view, nonces, changed)
			return err
		})
		return found
	}
}

// readUnchanged returns the stored orders that depend on none of the changed streams.
func readUnchanged(ctx context.Context, view projections.Getter, nonces []op.Nonce, changed map[string]bool) (map[op.Nonce]request.Ended, error) {
	found, known := make(map[op.Nonce]request.Ended), map[string]guestRow{"": {}}
	hasChanged := func(n op.Nonce) bool { return changed[n.Stream()] || changed[request.StreamPrefix+string(n)] }
	for _, n := range nonces {
		row, err := projections.Row[orderRow](ctx, view, orders+string(n))
		if _, isKnown := known[row.Guest]; err == nil && !isKnown {
			known[row.Guest], err = readGuest(ctx, view, row.Guest)
		}
		if err != nil {
			return nil, err
		}
		isOutdated := hasChanged(n) || slices.ContainsFunc(row.Peers, hasChanged) || changed[row.Guest] || changed[op.BinStream(row.Stay)]
		if guest := known[row.Guest]; row.Ended != nil && !isOutdated && !guest.Corrupt {
			row.Ended.Guest = guest.Guest
			found[n] = *row.Ended
		}
	}
	return found, nil
}

func readGuest(ctx context.Context, view projections.Getter, stream string) (guestRow, error) {
	row, err := projections.Row[guestRow](ctx, view, guests+stream)
	if row.Guest.Stream == "" {
		row.Guest = bin.New(stream)
	}
	return row, err
}
