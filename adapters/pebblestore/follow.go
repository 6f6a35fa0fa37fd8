package pebblestore

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/writ-pve/writ/domain/eventstore"
)

func (s *store) ReadAll(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	end := s.shown().end // at the time of the call, not of the first read
	return func(yield func(eventstore.Recorded, error) bool) {
		at, _ := after.Position()
		for first := true; first || at < end; first = false {
			page, reached, err := s.ledgerPage(ctx, at, end, filter)
			for _, e := range page {
				if ctx.Err() != nil {
					err = ctx.Err()
					break
				}
				if !yield(e, nil) {
					return
				}
			}
			if err != nil {
				yield(eventstore.Recorded{}, fmt.Errorf("read the ledger: %w", err))
				return
			}
			at = reached
		}
	}
}

func (s *store) Subscribe(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Notice, error] {
	return func(yield func(eventstore.Notice, error) bool) {
		f := &follower{store: s, filter: filter, seen: after, yield: yield}
		f.at, _ = after.Position()
		f.reported = f.at
		if err := f.run(ctx); err != nil {
			yield(eventstore.Notice{}, fmt.Errorf("follow the ledger: %w", err))
		}
	}
}

// A follower is one subscription.
type follower struct {
	store    *store
	filter   eventstore.Filter
	at       eventstore.Position // searched up to here
	reported eventstore.Position // the last position reported to the reader
	seen     eventstore.Cursor   // at as a cursor
	caughtUp bool
	yield    func(eventstore.Notice, error) bool
}

// run returns nil when the reader stops.
func (f *follower) run(ctx context.Context) error {
	for {
		now := f.store.shown()
		if f.at >= now.end {
			if err := ctx.Err(); err != nil {
				return err
			}
			if !f.caughtUp {
				f.caughtUp = true
				if !f.report(eventstore.Notice{Kind: eventstore.CaughtUp, At: f.seen}) {
					return nil
				}
				continue
			}

			select {
			case <-now.changed:
			case <-ctx.Done():
			case <-f.store.closing:
				return eventstore.ErrClosed
			}
			continue
		}

		page, reached, err := f.store.ledgerPage(ctx, f.at, now.end, f.filter)
		for _, e := range page {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if !f.report(eventstore.Notice{Kind: eventstore.NewEvent, Event: e, At: eventstore.After(e.Position)}) {
				return nil
			}
		}
		if err != nil {
			return err
		}

		f.at, f.seen = reached, eventstore.After(reached)
		if f.at-f.reported >= pageIndexEntries/4 && !f.report(eventstore.Notice{Kind: eventstore.Checkpoint, At: f.seen}) {
			return nil
		}
	}
}

func (f *follower) report(n eventstore.Notice) bool {
	f.reported, _ = n.At.Position()
	return f.yield(n, nil)
}

// ledgerPage returns the next events after a position that pass a filter, and the position up to
// which it has searched.
func (s *store) ledgerPage(
	ctx context.Context, at, end eventstore.Position, filter eventstore.Filter,
) (page []eventstore.Recorded, reached eventstore.Position, err error) {
	done, err := s.reading(ctx)
	if err != nil {
		return nil, at, err
	}
	defer done()
	passing, reached, err := s.indexAfter(at, end, filter)
	page, failed := s.eventsAt(passing)
	if len(page) < len(passing) { // the next one is damaged, or exceeds the page
		return page, passing[len(page)].last - 1, failed
	}
	return page, reached, err
}

// indexAfter returns the next index entries after a position whose streams pass a filter, and
// the position up to which it has searched. After an error it returns those before the damage.
func (s *store) indexAfter(
	at, end eventstore.Position, filter eventstore.Filter,
) (passing []indexEntry, reached eventstore.Position, err error) {
	if at >= end {
		return nil, at, nil
	}
	if at, err = s.endOfGap(at); err != nil {
		return nil, at, err
	}

	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: positionKey(at + 1), UpperBound: positionKey(end + 1)})
	if err != nil {
		return nil, at, translate(err, "")
	}
	defer it.Close()

	reached = at
	for ok, looked := it.First(), 0; ok && looked < pageIndexEntries && len(passing) < pageEvents; ok = it.Next() {
		p, err := s.indexEntryAt(it, reached+1)
		if err != nil {
			return passing, reached, err
		}
		looked++
		reached = p.last
		if p.stream != "" && filter.Passes(p.stream) {
			passing = append(passing, p)
		}
	}

	if err := it.Error(); err != nil {
		return passing, reached, translate(err, "")
	}
	if !it.Valid() && reached < end {
		err = &eventstore.CorruptError{Why: fmt.Sprintf("position %d is missing, the ledger ends at %d", reached+1, end)}
	}
	return passing, reached, err
}

// An indexEntry says which event is at a position.
type indexEntry struct {
	last     eventstore.Position // of the event, or the last one of a gap
	stream   eventstore.StreamID // empty for a gap
	revision eventstore.Revision
}

// indexEntryAt decodes the iterator's current key, which must be that of position want.
func (s *store) indexEntryAt(it *pebble.Iterator, want eventstore.Position) (indexEntry, error) {
	if key := it.Key(); len(key) != 9 || eventstore.Position(binary.BigEndian.Uint64(key[1:])) != want {
		return indexEntry{}, &eventstore.CorruptError{Why: fmt.Sprintf("position %d is missing, key %x follows", want, key)}
	}
	value, err := it.ValueAndErr()
	if err != nil {
		return indexEntry{}, translate(err, "")
	}
	_, stream, revision, err := decodeLocation(it.Key(), value)
	if err != nil {
		return indexEntry{}, err
	}
	if stream == "" {
		return s.gapAt(want, uint64(revision))
	}
	return indexEntry{want, stream, revision}, nil
}

// eventsAt returns the events of index entries, as many as fit a page. After an error it
// returns those before the damage.
func (s *store) eventsAt(entries []indexEntry) (events []eventstore.Recorded, err error) {
	it, err := s.db.NewIter(nil) // not lookUp: these events exist, so the large filters of the lowest level would save no read
	if err != nil {
		return nil, translate(err, "")
	}
	defer it.Close()

	// Reading in key order opens each table once, and reads each stream's blocks once.
	order := make([]int, len(entries))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Or(cmp.Compare(entries[a].stream, entries[b].stream), a-b) })

	events = make([]eventstore.Recorded, len(entries))
	var stream eventstore.StreamID
	size := 0
	for _, i := range order {
		if i >= len(events) {
			continue
		}
		if entries[i].stream != stream {
			// Without bounds, pebble first tries to reach a greater key by single steps. Streams
			// have random names, so that would only load blocks of other streams.
			stream = entries[i].stream
			it.SetBounds(boundsOf(stream))
		}

		e, damage := eventAt(it, entries[i])
		if damage != nil {
			events, err = events[:i], damage
			continue
		}

		events[i], size = e, size+len(e.Data)+len(e.Metadata)
		for last := len(events) - 1; size > pageBytes && last > 0; last-- {
			size -= len(events[last].Data) + len(events[last].Metadata)
			events, err = slices.Delete(events, last, last+1), nil // a later page meets the damage again
		}
	}
	return events, err
}

// eventAt returns the event that an index entry points to.
func eventAt(it *pebble.Iterator, p indexEntry) (eventstore.Recorded, error) {
	e, err := seekEvent(it, p.stream, p.revision)
	if errors.Is(err, errNoEvent) {
		err = &eventstore.CorruptError{
			Stream: p.stream, Why: fmt.Sprintf("revision %d, which is at position %d, is missing", p.revision, p.last),
		}
	}
	if err == nil && e.Position != p.last {
		err = &eventstore.CorruptError{
			Stream: p.stream,
			Why: fmt.Sprintf(
				"revision %d says it is at position %d, but the index says %d", p.revision, e.Position, p.last,
			),
		}
	}
	return e, err
}
