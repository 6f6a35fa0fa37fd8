package esdb

import (
	"context"
	"crypto/sha256"
	"errors"

	"github.com/writ-pve/writ/domain/eventstore"
)

// copyFinished is the type of the second event of [LedgerStream], if the ledger was created unfinished.
const copyFinished = "CopyFinished"

// ErrUnfinished means that the ledger was created with [Options.Unfinished], and that [Store.Finish] hasn't succeeded since.
var ErrUnfinished = errors.New("the database holds an unfinished copy of a ledger: repeat writ store copy. " +
	"If its source is lost, see An unfinished copy in docs/high-availability.md")

// Finish records that a copy is complete. It is idempotent. After an error the outcome is unknown: call it again.
func (s *Store) Finish(ctx context.Context) error {
	if !s.id.Copy {
		return nil
	}

	// Every call sends the same id, so the server acknowledges a repetition without appending it.
	id := sha256.Sum256([]byte(copyFinished + s.id.Store))
	finished := eventstore.Proposed{ID: eventstore.EventID(id[:16]), Type: copyFinished, Data: []byte("{}")}
	_, err := s.client.append(ctx, LedgerStream, eventstore.At(0), []eventstore.Proposed{finished})
	return err
}

// checkFinished returns ErrUnfinished if no event follows the record of a copy.
func (c *client) checkFinished(ctx context.Context, l *nodeConn) error {
	ctx, cancel := c.call(ctx)
	defer cancel()

	head, err := c.headOver(ctx, l, LedgerStream)
	if err == nil && head.Revision == 0 {
		return ErrUnfinished
	}
	return err
}
