package ledger

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/durable"
)

// IsUnfinished reports whether a store was refused because a move to it hasn't finished.
func IsUnfinished(err error) bool {
	return errors.Is(err, esdb.ErrUnfinished) || errors.Is(err, pebblestore.ErrUnfinished)
}

// OpenUnfinished is like Open, but also opens the target of an unfinished move, which may lack spent nonces.
func OpenUnfinished(ctx context.Context, c *config.Config, log *slog.Logger) (*Ledger, error) {
	return open(ctx, c, log, true)
}

// Finish lets Open accept the target of a move. It changes no other store.
func (l *Ledger) Finish(ctx context.Context) error {
	switch store := l.Store.(type) {
	case *pebblestore.Store:
		return store.Finish()
	case *esdb.Store:
		return store.Finish(ctx)
	}
	return nil
}

// FindTarget opens the target of a move. It returns nil if the configured store holds no ledger yet.
func FindTarget(ctx context.Context, c *config.Config, log *slog.Logger) (*Ledger, error) {
	if !c.Store.Remote() && files.Missing(c.Store.Embedded.Path) {
		return nil, nil
	}

	target, err := OpenUnfinished(ctx, c, log)
	if errors.Is(err, esdb.ErrNoLedger) {
		return nil, nil
	}
	return target, err
}

// CreateTarget creates and opens an unfinished ledger. It writes no high-water mark, because the source may use the same file.
func CreateTarget(ctx context.Context, c *config.Config, id eventstore.LedgerID, log *slog.Logger) (*Ledger, error) {
	if !c.Store.Remote() {
		err := durable.CreateFolder(c.Store.Embedded.Path, func(folder string) error {
			return pebblestore.Create(folder, id, pebblestore.Options{Unfinished: true})
		})
		if err != nil {
			return nil, files.Error("make", c.Store.Embedded.Path, err)
		}
		return OpenUnfinished(ctx, c, log)
	}

	o, err := DatabaseOptions(c.Store.EventStoreDB, log)
	if err != nil {
		return nil, err
	}
	o.Unfinished = true
	if err := createWithin(ctx, createTimeout, o, id); err != nil {
		return nil, err
	}
	return OpenUnfinished(ctx, c, log)
}

// CheckTarget returns an error if Move would refuse a target. It writes nothing. target is nil if it has yet to be created.
func CheckTarget(ctx context.Context, source, target *Ledger, to *config.Config) error {
	name := "" // a new database gets a random name
	switch {
	case target != nil:
		name = target.StoreName
	case !to.Store.Remote():
		name = EmbeddedName
	}
	if _, err := isOpen(ctx, source, name); err != nil || target == nil {
		return err
	}

	// A copy compares the stores before its first append.
	_, err := copyEvents(ctx, source, &Ledger{Store: readOnly{target}, StoreName: name}, nil)
	if errors.Is(err, errReadOnly) {
		return nil
	}
	return err
}

// errReadOnly wraps ErrClosed, so that the append isn't retried.
var errReadOnly = fmt.Errorf("%w for appends", eventstore.ErrClosed)

type readOnly struct{ eventstore.Store }

func (readOnly) Append(context.Context, eventstore.StreamID, eventstore.Expected, ...eventstore.Proposed) (eventstore.Appended, error) {
	return eventstore.Appended{}, errReadOnly
}
