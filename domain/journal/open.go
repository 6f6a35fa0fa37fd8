package journal

import (
	"context"
	"errors"
	"fmt"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

var errMoved = &refusal.UnavailableError{
	Why: "this service's store is closed, because its ledger has moved: use the service of the new store", Lasting: true,
}

// ConfirmOpen returns an error unless the ledger is still in this store.
//
// A closed store still accepts appends, which the new store never gets. So call it after an append that stops something, and
// before reporting success. A move copies once more after it has closed the store, so it has every append that this confirms.
func ConfirmOpen(ctx context.Context, store eventstore.Reader) error {
	switch _, err := store.Head(ctx, op.StoreStream); {
	case err == nil:
		return errMoved
	case errors.Is(err, eventstore.ErrStreamNotFound):
		return nil
	default:
		return fmt.Errorf("read stream %s: %w", op.StoreStream, err)
	}
}
