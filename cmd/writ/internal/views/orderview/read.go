package orderview

import (
	"context"
	"errors"
	"slices"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections"
)

// maxMissing limits how many events a reader checks that the view lacks. With more, folding the orders costs less.
const maxMissing = 1000

// Reader returns request.Views.Ended for a view whose projection is View. It never waits for the view, and never returns a status
// that the ledger has outdated. After an error it returns none.
func Reader(runner *projections.Runner, ledger eventstore.Reader) func(context.Context, []op.Nonce) map[op.Nonce]request.Ended {
	return func(ctx context.Context, nonces []op.Nonce) (found map[op.Nonce]request.Ended) {
		if !runner.Lag().CaughtUp {
			return nil
		}

		_ = runner.Read(ctx, func(view projections.ViewReader, applied eventstore.Cursor) error {
			changed, err := changedAfter(ctx, ledger, applied)
			if err != nil {
				return err
			}
			found, err = readUnchanged(ctx, view, nonces, changed)
			return err
		})
		return found
	}
}

// changedStreams are the streams with events that the view lacks.
type changedStreams map[string]bool

func changedAfter(ctx context.Context, ledger eventstore.Reader, applied eventstore.Cursor) (changedStreams, error) {
	changed := make(changedStreams)
	missing := 0
	for e, err := range ledger.ReadAll(ctx, applied, View{}.Filter()) {
		if err != nil {
			return nil, err
		}
		if missing == maxMissing {
			return nil, errors.New("the view is far behind the ledger")
		}

		missing++
		changed[string(e.Stream)] = true
	}
	return changed, nil
}

// outdate reports whether an order's stored status depends on one of the streams.
func (changed changedStreams) outdate(n op.Nonce, row orderRow) bool {
	ordersChanged := changed.includeOrder(n) || slices.ContainsFunc(row.Peers, changed.includeOrder)
	waitChanged := changed[row.Guest] || changed[op.BinStream(row.Stay)]
	return ordersChanged || waitChanged
}

func (changed changedStreams) includeOrder(n op.Nonce) bool {
	return changed[n.Stream()] || changed[op.LateNoStream(n)] || changed[request.StreamPrefix+string(n)]
}

// readUnchanged returns the stored orders that depend on none of the changed streams.
func readUnchanged(
	ctx context.Context, view projections.Getter, nonces []op.Nonce, changed changedStreams,
) (map[op.Nonce]request.Ended, error) {
	found := make(map[op.Nonce]request.Ended)
	guestsRead := make(map[string]guestRow) // many orders share a VMID
	for _, n := range nonces {
		row, err := projections.Row[orderRow](ctx, view, orders+string(n))
		if err != nil {
			return nil, err
		}

		guest, wasRead := guestsRead[row.Guest]
		if row.Guest != "" && !wasRead {
			guest, err = readGuest(ctx, view, row.Guest)
			if err != nil {
				return nil, err
			}
			guestsRead[row.Guest] = guest
		}

		if row.Ended == nil || guest.Corrupt || changed.outdate(n, row) {
			continue
		}
		row.Ended.Guest = guest.Guest
		found[n] = *row.Ended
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
