package bin

import (
	"context"
	"errors"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// Keeps and waits stop the orders that people gave before them. Positions in the ledger show what came first, and no clock can
// change them. But people sign files on their own machines, so a file's time counts, too.

// A moment is when something happened.
type moment struct {
	position eventstore.Position
	recorded bool // it has a position
	at       time.Time
}

// An origin is when people gave an order.
type origin struct {
	position eventstore.Position // of its first event
	recorded bool                // it has a position
	signedAt time.Time           // in whole seconds; zero for a request
}

// isBefore reports whether an order may be older than an event. A file of the same second counts as older.
func (o origin) isBefore(event moment) bool {
	recordedBefore := o.recorded && o.position < event.position
	signedBefore := !o.signedAt.IsZero() && !o.signedAt.After(event.at)
	return !event.recorded || recordedBefore || signedBefore
}

// originOf returns the origin of a request or a signed file.
func originOf(ctx context.Context, from journal.Ledger, doc signedop.Document) (origin, error) {
	requested, isRequest, err := positionOf(ctx, from, op.RequestPrefix+string(doc.Nonce), 0)
	if err != nil {
		return origin{}, err
	}
	submitted, isOp, err := positionOf(ctx, from, doc.Nonce.Stream(), 0)
	switch {
	case err != nil:
		return origin{}, err
	case !isRequest:
		return origin{position: submitted, recorded: isOp, signedAt: doc.OrderedAt()}, nil
	case isOp:
		return origin{position: min(requested, submitted), recorded: true}, nil
	}
	return origin{position: requested, recorded: true}, nil
}

// momentIn returns when a keep was recorded in a stream.
func (k Keep) momentIn(ctx context.Context, from journal.Ledger, stream string) (moment, error) {
	position, recorded, err := positionOf(ctx, from, stream, k.Revision)
	return moment{position: position, recorded: recorded, at: k.At}, err
}

func positionOf(ctx context.Context, from journal.Ledger, stream string, revision uint64) (eventstore.Position, bool, error) {
	for e, err := range from.ReadStream(ctx, eventstore.StreamID(stream), eventstore.Revision(revision)) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			break
		}
		return e.Position, err == nil, err
	}
	return 0, false, nil
}
