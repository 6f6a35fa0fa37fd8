package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sort"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
)

// ReadRollbacks returns the rollbacks that people have accepted. It reads one stream, and a few seals for each rollback.
func ReadRollbacks(ctx context.Context, ledger streamReader) (request.Rollbacks, error) {
	var all request.Rollbacks
	audience := string(ledger.LedgerID())
	for e, err := range ledger.ReadStream(ctx, op.LedgerStream, 0) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			break
		}

		var accepted op.RollbackAccepted
		if err == nil {
			err = op.Unmarshal(e.Data, &accepted)
		}
		if err != nil {
			return nil, fmt.Errorf("read stream %s: %w", op.LedgerStream, err)
		}

		sealedAt, err := sealedBefore(ctx, ledger, e.Position)
		if err != nil {
			return nil, err
		}
		all = append(all, request.NewRollback(accepted, sealedAt, audience))
		audience = accepted.Audience
	}
	return all, nil
}

// sealedBefore bisects the seals for the time of the last one before a position; zero if there is none. Damage can lead to an
// earlier seal, which only leaves more orders in doubt.
func sealedBefore(ctx context.Context, ledger streamReader, p eventstore.Position) (at time.Time, failed error) {
	const maxSeals = 1 << 30
	_ = sort.Search(maxSeals, func(revision int) (isLater bool) {
		for e, err := range ledger.ReadStream(ctx, seal.Stream, eventstore.Revision(revision)) {
			if _, damaged := gap(err); err != nil && !damaged && !errors.Is(err, eventstore.ErrStreamNotFound) {
				failed = cmp.Or(failed, fmt.Errorf("read stream %s: %w", seal.Stream, err))
			}
			if err != nil || e.Position > p {
				return true
			}

			at = TimeOf(&e)
			return false
		}
		return true
	})
	return at, failed
}

// A RollbackLog collects the rollbacks during a replay. The zero value is ready. It omits their audiences, which only matter for a
// caller's file.
type RollbackLog struct {
	request.Rollbacks

	sealedAt time.Time
}

// Observe adds the ledger's next event. It skips a malformed one, which an audit reports.
func (l *RollbackLog) Observe(e *eventstore.Recorded) {
	switch e.Stream {
	case seal.Stream:
		l.sealedAt = TimeOf(e)
	case op.LedgerStream:
		var accepted op.RollbackAccepted
		if op.Unmarshal(e.Data, &accepted) == nil {
			l.Rollbacks = append(l.Rollbacks, request.NewRollback(accepted, l.sealedAt, ""))
		}
	}
}
