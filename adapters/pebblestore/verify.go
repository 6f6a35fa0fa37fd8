package pebblestore

import (
	"context"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/writ-pve/writ/domain/eventstore"
)

func (s *store) Verify(ctx context.Context) error {
	done, err := s.reading(ctx)
	if err != nil {
		return fmt.Errorf("verify ledger %s: %w", s.dir, err)
	}
	defer done()
	if err := s.verifyAll(ctx); err != nil {
		return fmt.Errorf("verify ledger %s: %w", s.dir, s.damaged(err))
	}
	return nil
}

func (s *store) verifyAll(ctx context.Context) error {
	end := s.shown().end
	tables, err := s.tables()
	if err != nil {
		return err
	}
	for _, t := range tables {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := s.checkUsed(ctx, t, unthrottled); err != nil {
			return err
		}
	}
	return s.verifyEvents(ctx, end)
}

// verifyEvents checks the events up to end. Each position must lead to an event that holds this
// position. So if there are as many events as positions, every event has a position.
func (s *store) verifyEvents(ctx context.Context, end eventstore.Position) error {
	places, err := s.verifyPlaces(ctx, end)
	if err != nil {
		return err
	}
	events, err := s.verifyStreams(ctx, end)
	if err != nil {
		return err
	}
	if places != s.imported.eventsUpTo(end) || events != places {
		return &eventstore.CorruptError{Why: fmt.Sprintf("it ends at position %d, with %d positions and %d events", end, places, events)}
	}
	return nil
}

// verifyPlaces returns the number of positions that hold an event.
func (s *store) verifyPlaces(ctx context.Context, end eventstore.Position) (n uint64, err error) {
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: []byte{positionPrefix}, UpperBound: positionKey(end + 1)})
	if err != nil {
		return 0, translate(err, "")
	}
	defer it.Close()

	events, err := s.lookUp()
	if err != nil {
		return 0, err
	}
	defer events.Close()

	at := eventstore.Position(0)
	for ok := it.First(); ok; ok = it.Next() {
		if err := ctx.Err(); err != nil {
			return n, err
		}
		p, err := s.indexEntryAt(it, at+1)
		if err == nil && p.stream != "" {
			_, err = eventAt(events, p)
			n++
		}
		if err != nil {
			return n, err
		}
		at = p.last
	}

	if err := it.Error(); err != nil {
		return n, translate(err, "")
	}
	if at != end {
		return n, &eventstore.CorruptError{Why: fmt.Sprintf("position %d is missing, the ledger ends at %d", at+1, end)}
	}
	return n, nil
}

// verifyStreams returns the number of events in all streams.
func (s *store) verifyStreams(ctx context.Context, end eventstore.Position) (n uint64, err error) {
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: []byte{eventPrefix}, UpperBound: []byte{eventPrefix + 1}})
	if err != nil {
		return 0, translate(err, "")
	}
	defer it.Close()

	var before eventstore.Recorded
	for ok := it.First(); ok; ok = it.Next() {
		if err := ctx.Err(); err != nil {
			return n, err
		}
		e, err := decodeValue(it)
		if err != nil {
			return n, err
		}
		if e.Position > end {
			continue // appended meanwhile
		}

		want, from := eventstore.Revision(0), eventstore.Position(0)
		if n > 0 && e.Stream == before.Stream {
			want, from = before.Revision+1, before.Position
		}
		if e.Revision != want || e.Position <= from {
			return n, &eventstore.CorruptError{
				Stream: e.Stream,
				Why: fmt.Sprintf(
					"revision %d at position %d follows position %d, want revision %d",
					e.Revision, e.Position, from, want,
				),
			}
		}

		before = e
		n++
	}
	return n, translate(it.Error(), "")
}
