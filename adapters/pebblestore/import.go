package pebblestore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"math"

	"github.com/cockroachdb/pebble/v2"

	"github.com/writ-pve/writ/domain/eventstore"
)

// importedKey is the key of the record that describes the imported part of a ledger.
const importedKey = "imported"

// importChunk is the maximum number of events in a batch.
const importChunk = 1024

// Import creates a ledger, as Create does, that holds the given events with their
// revisions, positions, ids and times. Positions must grow but may have gaps. The
// revisions of each stream start at 0 and have no gaps. Stream names may start with $.
// Otherwise the rules of Append apply.
//
// When it returns nil, all events are durable. After an error or a crash, the folder is not a
// ledger, and must be emptied before the next attempt.
func Import(dir string, ledger eventstore.LedgerID, o Options, events iter.Seq2[eventstore.Recorded, error]) error {
	fill := func(db *pebble.DB) error {
		im := &importer{store: &store{db: db}, batch: db.NewBatch(), ends: make(map[eventstore.StreamID]eventstore.Revision)}
		return im.run(events)
	}
	if err := create(dir, ledger, o.withDefaults(), fill); err != nil {
		return fmt.Errorf("import into ledger %s: %w", dir, err)
	}
	return nil
}

type importer struct {
	store *store // only for look-ups in earlier batches
	batch *pebble.Batch
	ends  map[eventstore.StreamID]eventstore.Revision // the last revision of each stream in the batch
	imported
}

func (im *importer) run(events iter.Seq2[eventstore.Recorded, error]) error {
	for e, err := range events {
		if err == nil {
			err = im.add(e)
		}
		if err != nil {
			return errors.Join(err, im.batch.Close())
		}
	}
	if im.end > 0 {
		key := metaKey(importedKey)
		_ = im.batch.Set(key, encodeImported(key, im.imported), nil)
	}
	return im.apply()
}

func (im *importer) add(e eventstore.Recorded) error {
	at := fmt.Sprintf("event %s@%d at position %d", e.Stream, e.Revision, e.Position)
	if e.Position <= im.end || e.Position >= math.MaxInt64 {
		return fmt.Errorf("%s: the previous event is at %d: positions must grow, and stay below 2^63-1", at, im.end)
	}
	p := eventstore.Proposed{ID: e.ID, Type: e.Type, Data: e.Data, Metadata: e.Metadata}
	if err := checkSystemAppend(e.Stream, eventstore.NoStream(), []eventstore.Proposed{p}); err != nil {
		return fmt.Errorf("%s: %w", at, err)
	}
	if t := e.RecordedAt; t.UnixNano() < 0 || t.Year() > 2261 {
		return fmt.Errorf("%s: its time is %s, but must be between 1970 and 2262", at, t)
	}

	next, err := im.next(e.Stream)
	if err != nil {
		return fmt.Errorf("%s: %w", at, err)
	}
	if e.Revision != next {
		return fmt.Errorf("%s: the stream's next revision is %d", at, next)
	}

	if skipped := uint64(e.Position - im.end - 1); skipped > 0 {
		key := positionKey(im.end + 1)
		_ = im.batch.Set(key, encodeLocation(key, "", eventstore.Revision(skipped)), nil)
		im.gaps++
	}

	putEvent(im.batch, e)
	im.ends[e.Stream] = e.Revision
	im.events++
	im.end = e.Position

	if im.batch.Count() < 2*importChunk && im.batch.Len() < maxGroupBytes {
		return nil
	}
	return im.apply()
}

// next returns the revision of a stream's next event.
func (im *importer) next(stream eventstore.StreamID) (eventstore.Revision, error) {
	if r, ok := im.ends[stream]; ok {
		return r + 1, nil
	}
	head, err := im.store.head(stream, im.end)
	if errors.Is(err, eventstore.ErrStreamNotFound) {
		return 0, nil
	}
	return head.Revision + 1, err
}

// apply writes the batch. create makes it durable later.
func (im *importer) apply() error {
	if im.batch.Empty() {
		return im.batch.Close()
	}
	if err := im.store.db.Apply(im.batch, pebble.NoSync); err != nil {
		return translate(err, "")
	}
	err := im.batch.Close()
	im.batch = im.store.db.NewBatch()
	clear(im.ends)
	return translate(err, "")
}

// imported describes the imported part of a ledger. Positions after it have no gaps.
type imported struct {
	end          eventstore.Position
	events, gaps uint64
}

// eventsUpTo returns the number of events of a ledger that ends at end.
func (im imported) eventsUpTo(end eventstore.Position) uint64 {
	return im.events + uint64(end-im.end)
}

// keysUpTo returns the number of keys of a ledger that ends at end: two for each event, one for
// each gap, one for the ledger's id, and one for importedKey.
func (im imported) keysUpTo(end eventstore.Position) uint64 {
	keys := 1 + im.gaps + 2*im.eventsUpTo(end)
	if im.end > 0 {
		keys++
	}
	return keys
}

func encodeImported(key []byte, im imported) []byte {
	value := make([]byte, checksumLen, checksumLen+24)
	value = binary.BigEndian.AppendUint64(value, uint64(im.end))
	value = binary.BigEndian.AppendUint64(value, im.events)
	value = binary.BigEndian.AppendUint64(value, im.gaps)
	binary.BigEndian.PutUint32(value, placeChecksum(key, value))
	return value
}

// readImported returns the zero value if nothing was imported.
func readImported(db *pebble.DB) (imported, error) {
	key := metaKey(importedKey)
	value, closer, err := db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return imported{}, nil
	}
	if err != nil {
		return imported{}, translate(err, "")
	}
	var im imported
	if len(value) != checksumLen+24 || placeChecksum(key, value) != binary.BigEndian.Uint32(value) {
		err = &eventstore.CorruptError{Why: "the record of the import is damaged"}
	} else {
		im.end = eventstore.Position(binary.BigEndian.Uint64(value[checksumLen:]))
		im.events = binary.BigEndian.Uint64(value[checksumLen+8:])
		im.gaps = binary.BigEndian.Uint64(value[checksumLen+16:])
	}
	return im, errors.Join(err, translate(closer.Close(), ""))
}

// gapAt returns the index entry of a gap.
func (s *store) gapAt(first eventstore.Position, positions uint64) (indexEntry, error) {
	if positions == 0 || first >= s.imported.end || positions > uint64(s.imported.end-first) {
		return indexEntry{}, &eventstore.CorruptError{Why: fmt.Sprintf(
			"position %d starts a gap of %d, but only the imported part has gaps, up to %d", first, positions, s.imported.end)}
	}
	return indexEntry{last: first + eventstore.Position(positions) - 1}, nil
}

// endOfGap returns the last position of the gap that contains the given position. Outside a gap, it returns that position.
func (s *store) endOfGap(at eventstore.Position) (eventstore.Position, error) {
	if at == 0 || at >= s.imported.end {
		return at, nil
	}
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: []byte{positionPrefix}, UpperBound: positionKey(at + 1)})
	if err != nil {
		return at, translate(err, "")
	}
	defer it.Close()
	if !it.Last() || len(it.Key()) != 9 {
		return at, translate(it.Error(), "") // the caller's next read reports the damage
	}
	first := eventstore.Position(binary.BigEndian.Uint64(it.Key()[1:]))
	p, err := s.indexEntryAt(it, first)
	if err != nil {
		return at, err
	}
	return max(at, p.last), nil
}
