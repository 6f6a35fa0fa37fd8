package orderview

import (
	"context"
	"iter"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
)

// A pastLedger has the streams of a ledger as they were at the event that is being applied.
type pastLedger struct {
	journal.Ledger

	end eventstore.Position
}

func (l pastLedger) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		for e, err := range l.Ledger.ReadStream(ctx, stream, from) {
			if e.Position > l.end && e.Revision == 0 {
				yield(eventstore.Recorded{}, eventstore.ErrStreamNotFound)
			}
			if e.Position > l.end || !yield(e, err) {
				return
			}
		}
	}
}
