package audit

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A Reader reads the events of one ledger.
type Reader interface {
	LedgerID() eventstore.LedgerID
	// Events returns the events that pass the filter, by position. An *UnreadableError replaces a damaged event, and
	// more may follow. Any other error is the last element.
	Events(ctx context.Context, filter eventstore.Filter) iter.Seq2[eventstore.Recorded, error]
	// Progress returns how much was read, in the reader's own unit. An unknown total is 0. Only call it while
	// ranging over Events, between two elements.
	Progress() (done, total uint64)
	Name() string // "store" or "export"
}

// Progress of a reader.
type Progress struct {
	Events      uint64
	Done, Total uint64 // in the reader's unit; an unknown Total is 0
}

// ProgressEvery is the number of events between two progress reports.
const ProgressEvery = 4096

// A Ledger is a store to audit. Every eventstore.Store implements it.
type Ledger interface {
	LedgerID() eventstore.LedgerID
	ReadAll(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Recorded, error]
	// Newest returns the position of the newest event, for the progress.
	Newest(ctx context.Context) (eventstore.Position, error)
}

// An UnreadableError replaces an event that can't be read.
type UnreadableError struct {
	Position eventstore.Position // where the event should be
	Line     int                 // in an export; 0 in a store
	Why      string
}

func (e *UnreadableError) Error() string {
	why := HideNonces(e.Why) // it may name the stream
	if e.Line > 0 {
		return fmt.Sprintf("line %d of the export: %s", e.Line, why)
	}
	return fmt.Sprintf("event at position %d: %s", e.Position, why)
}

// NewStoreReader returns a reader of a store. It reads the events that exist when reading begins. It skips damaged events if the
// store is an [eventstore.Stepper].
func NewStoreReader(l Ledger) *StoreReader { return &StoreReader{ledger: l} }

// A StoreReader reads a store.
type StoreReader struct {
	ledger   Ledger
	from     eventstore.Cursor // where to begin
	at       eventstore.Position
	last     eventstore.Position // where it ends, if measured
	measured bool
}

// Ledger returns the underlying store.
func (s *StoreReader) Ledger() Ledger { return s.ledger }

// Measure lets Progress return the total, at the cost of a read.
func (s *StoreReader) Measure() { s.measured = true }

// A measurer is a source that can report its size, for a progress bar.
type measurer interface{ Measure() }

var (
	_ measurer     = (*StoreReader)(nil)
	_ streamReader = eventstore.Store(nil)
)

// Name implements Reader.
func (s *StoreReader) Name() string { return "store" }

// LedgerID implements Reader.
func (s *StoreReader) LedgerID() eventstore.LedgerID { return s.ledger.LedgerID() }

// Progress implements Reader.
func (s *StoreReader) Progress() (done, total uint64) { return uint64(s.at), uint64(s.last) }

// maxDamage is the maximum number of consecutive damaged events that are skipped.
const maxDamage = 4096

// Events implements Reader.
func (s *StoreReader) Events(ctx context.Context, filter eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		if s.measured {
			s.last, _ = s.ledger.Newest(ctx) // only the progress needs it
		}

		cursor := s.from
		s.at, _ = cursor.Position()
		for damaged := 0; ; {
			var corrupt *eventstore.CorruptError
			for e, err := range s.ledger.ReadAll(ctx, cursor, filter) {
				switch {
				case err == nil:
					s.at = e.Position
					cursor = eventstore.After(e.Position)
					damaged = 0
					if !yield(e, nil) {
						return
					}
				case !errors.As(err, &corrupt) || damaged >= maxDamage || len(filter.StreamPrefixes) > 0:
					// With a filter, the damage may be anywhere.
					yield(eventstore.Recorded{}, err)
					return
				}
			}
			if corrupt == nil {
				return
			}

			store, can := s.ledger.(eventstore.Stepper)
			if can {
				cursor, can = store.Step(cursor)
			}
			if !can {
				yield(eventstore.Recorded{}, corrupt)
				return
			}

			damaged++
			s.at, _ = cursor.Position()
			if !yield(eventstore.Recorded{}, &UnreadableError{Position: s.at, Why: corrupt.Error()}) {
				return
			}
		}
	}
}
