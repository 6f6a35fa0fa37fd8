package ledger

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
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
	if !c.Store.Remote() && isEmptyFolder(c.Store.Embedded.Path) {
		return nil, fmt.Errorf("store.embedded.path: %s is an empty folder, and the copy must make its own: "+
			"remove it, or name a new folder inside it", c.Store.Embedded.Path)
	}

	target, err := OpenUnfinished(ctx, c, log)
	if errors.Is(err, esdb.ErrNoLedger) {
		return nil, nil
	}
	return target, err
}

// isEmptyFolder also counts a new disk as empty.
func isEmptyFolder(path string) bool {
	entries, err := os.ReadDir(path)
	return err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != "lost+found" })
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
	open, err := isOpen(ctx, source, name)
	if err != nil || target == nil {
		return err
	}

	// A copy compares the stores before its first append.
	_, err = copyEvents(ctx, source, &Ledger{Store: readOnly{target}, StoreName: name}, nil)
	if !errors.Is(err, errReadOnly) {
		return err
	}

	// A closed source names its database, but not its folder.
	if !open && name == EmbeddedName {
		return checkNotAbandoned(ctx, source, target, to.Agent)
	}
	return nil
}

// checkNotAbandoned rejects the half of an earlier move, once a later move has closed the source. A move begins with a takeover,
// and copies that before it closes the source. So only its own target has the last takeover before the closure.
//
// If a standby took over just before the closure, the right target is rejected too. A copy to a new folder still works then.
func checkNotAbandoned(ctx context.Context, source, target *Ledger, agent string) error {
	closure, err := source.Head(ctx, op.StoreStream)
	if err != nil {
		return fmt.Errorf("the source: %w", err)
	}

	takeovers := eventstore.StreamID(op.AgentStream(agent))
	var firstMissing eventstore.Revision
	switch copied, err := target.Head(ctx, takeovers); {
	case err == nil:
		firstMissing = copied.Revision + 1
	case !errors.Is(err, eventstore.ErrStreamNotFound):
		return fmt.Errorf("the target: %w", err)
	}

	for e, err := range source.ReadStream(ctx, takeovers, firstMissing) {
		if err != nil {
			return fmt.Errorf("the source: %w", err)
		}
		if e.Type == op.TypeTookOver && e.Position < closure.Position {
			return errors.New("the target is left from another move than the one that closed the source. " +
				"Delete it, and use the folder that the ledger has moved to. Only if that folder is lost, copy the ledger again")
		}
	}
	return nil
}

// errReadOnly wraps ErrClosed, so that the append isn't retried.
var errReadOnly = fmt.Errorf("%w for appends", eventstore.ErrClosed)

type readOnly struct{ eventstore.Store }

func (readOnly) Append(context.Context, eventstore.StreamID, eventstore.Expected, ...eventstore.Proposed) (eventstore.Appended, error) {
	return eventstore.Appended{}, errReadOnly
}
