package journal

import (
	"context"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/refusal"
)

var errMoved = &refusal.UnavailableError{
	Why: "this service's store is closed, because its ledger has moved: use the service of the new store", Lasting: true,
}

// ConfirmOpen returns an error unless the ledger is still in this store, and has a format that this program knows.
//
// A closed store still accepts appends, which the new store never gets. So call it after an append that stops something, and
// before reporting success. A move copies once more after it has closed the store, so it has every append that this confirms.
func ConfirmOpen(ctx context.Context, store eventstore.Reader) error {
	s, err := ReadStoreState(ctx, store)
	switch {
	case err != nil:
		return asRefusal(err)
	case s.Closed != nil:
		return errMoved
	}
	return nil
}
