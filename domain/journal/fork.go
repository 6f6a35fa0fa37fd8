package journal

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// HistoryStream records where a restored ledger parts from the history that was lost. RollbackAccepted can't mark that place:
// other events precede it, and older versions recorded it without changing their cursors.
const HistoryStream = "history"

// TypeForked is the type of Forked.
const TypeForked = "HistoryForked"

// Forked is the first event after a restore. The lost history may have had other events at this position and at later ones.
type Forked struct {
	History string    `json:"history"` // names the new history in cursors
	At      time.Time `json:"at"`
}

// A Fork is the position at which a history begins.
type Fork struct {
	History  string
	Position eventstore.Position
}

// RecordFork begins a new history.
func RecordFork(ctx context.Context, store eventstore.Store, f Forked) error {
	data := func(uint64) ([]byte, error) { return op.Marshal(f) }
	if _, err := NewAppender(store, HistoryStream).Append(ctx, string(store.LedgerID()), TypeForked, data); err != nil {
		return fmt.Errorf("begin a new history: %w", err)
	}
	return nil
}

// ReadForks returns a ledger's forks, oldest first.
func ReadForks(ctx context.Context, store eventstore.Reader) (forks []Fork, _ error) {
	for rec, err := range store.ReadStream(ctx, HistoryStream, 0) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			break
		}
		var f Forked
		if err == nil {
			err = op.Unmarshal(rec.Data, &f)
		}
		if err != nil {
			return nil, fmt.Errorf("read stream %s: %w", HistoryStream, err)
		}
		forks = append(forks, Fork{History: f.History, Position: rec.Position})
	}
	return forks, nil
}
