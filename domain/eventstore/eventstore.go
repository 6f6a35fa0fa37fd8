// Package eventstore is the port to the ledger, which consists of streams of events.
//
// That each op runs at most once rests on one property of this port: of any number of appends that
// expect the same revision of a stream, at most one takes effect. It stops a second launcher, a
// request that is delivered twice, and a process that resumes after its successor has taken
// over. So no implementation may offer an append without an expected revision.
//
// Package storetest tests this contract, and has a store in memory.
package eventstore

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"strconv"
	"time"
	"unicode/utf8"
)

// Limits that every store enforces before it writes anything.
const (
	// MaxEventBytes bounds data plus metadata of all events of one append. With framing, it
	// stays below EventStoreDB's default limit of 1 MiB.
	MaxEventBytes = 960 << 10
	// MaxAppendEvents bounds the events of one append.
	MaxAppendEvents = 64
	// MaxNameBytes bounds the name of a stream and of an event type.
	MaxNameBytes = 256
)

// A StreamID names a stream. Names that start with "$" are reserved for the store.
type StreamID string

// A Revision is an event's number within its stream; the first is 0.
type Revision uint64

// A Position is an event's place in the whole ledger. Positions grow in the order in which events
// become visible. They can have gaps, and are only valid in one store.
type Position uint64

// A LedgerID identifies a ledger by 16 random lower-case hex digits. It never changes, and is part
// of every audience and chain hash.
type LedgerID string

// An EventID identifies an event. Stores recognise repeated appends by it, so two different appends
// must never share one.
type EventID [16]byte

// A Proposed event is an event to append.
type Proposed struct {
	ID       EventID
	Type     string
	Data     []byte
	Metadata []byte
}

// A Recorded event is durable and never changes. Its slices belong to the receiver.
type Recorded struct {
	Stream     StreamID
	Revision   Revision
	Position   Position
	ID         EventID
	Type       string
	Data       []byte
	Metadata   []byte
	RecordedAt time.Time // by the store's clock, in UTC; only for display
}

// Appended is a store's confirmation that an append is on record.
type Appended struct {
	Revision Revision // of the last event appended
	Position Position // of the last event appended
}

// A Store is a ledger. All methods may be called concurrently.
type Store interface {
	Appender
	Reader
	Subscriber

	// LedgerID never changes.
	LedgerID() LedgerID
}

// An Appender appends events.
type Appender interface {
	// Append adds all events to the end of the stream, or none. It succeeds only if the
	// stream is exactly as expected.
	//
	// When it returns nil, the events survive a crash and a power failure, and every later
	// read returns them.
	//
	// A *WrongRevisionError or *InvalidError proves that this call appended nothing and never
	// will. After any other error, also that of the context, the outcome is unknown: the
	// events may be on record, or may still get there. To settle it, the caller repeats the
	// append with the same events, ids and expectation until the answer is definite.
	//
	// Repeating is safe. If the stream holds exactly these events after the expected
	// revision, the store returns the answer of the first append and writes nothing. Stores
	// never retry on their own.
	//
	// If two appends with different ids expect the same revision, one gets Appended and the
	// other a *WrongRevisionError. Callers must check that the returned revision is the
	// expected one plus the number of events. Otherwise the store has mistaken the append for
	// a repetition.
	Append(ctx context.Context, stream StreamID, expected Expected, events ...Proposed) (Appended, error)
}

// A Reader reads what is on record.
type Reader interface {
	// ReadStream returns the events of a stream from a revision on, in order. It includes every
	// append that was acknowledged before the call. A missing stream yields only
	// ErrStreamNotFound, and a revision beyond the end yields nothing.
	//
	// An error is the last element, with a zero event.
	ReadStream(ctx context.Context, stream StreamID, from Revision) iter.Seq2[Recorded, error]

	// Head returns the newest event of a stream, or ErrStreamNotFound.
	Head(ctx context.Context, stream StreamID) (Recorded, error)

	// ReadAll returns the events that pass the filter, in order of position, up to the ledger's
	// end at the time of the call.
	ReadAll(ctx context.Context, after Cursor, filter Filter) iter.Seq2[Recorded, error]

	// EventFrom returns the event at a position, or the next one if that event is gone. Callers
	// use it to check that an event is still on record. It may return a system event, which other
	// reads skip. ErrNoEvent means that the ledger ends before the position, or never had an
	// event there.
	EventFrom(ctx context.Context, p Position) (Recorded, error)

	// Newest returns the position of the newest event, which may be a system event; 0 if there is none.
	Newest(ctx context.Context) (Position, error)
}

// A Subscriber follows the ledger.
type Subscriber interface {
	// Subscribe returns the events after a cursor that pass the filter: first those on record,
	// then a notice of kind CaughtUp, then new events once they are durable. It returns each
	// event once, in order of position. It ends with the context's error.
	//
	// Slow readers need no more memory and never delay appends. When no event has passed the
	// filter for a while, a notice of kind Checkpoint reports how far the ledger was searched.
	Subscribe(ctx context.Context, after Cursor, filter Filter) iter.Seq2[Notice, error]
}

// A Stepper is a store that can skip damaged events.
type Stepper interface {
	// Step returns the cursor after the next event, damaged or not; false at the end of the
	// ledger.
	Step(after Cursor) (Cursor, bool)
}

// A Cursor is a place between two events of a ledger. The zero value is the start.
type Cursor struct {
	after Position
	set   bool
}

// After returns the cursor right after an event. The position must come from an event, an append's
// answer or a notice of the same ledger. Never calculate positions: in EventStoreDB they are file
// offsets, and it rejects those without an event.
func After(p Position) Cursor { return Cursor{after: p, set: true} }

// Position returns the position of the event before the cursor; false at the start.
func (c Cursor) Position() (Position, bool) { return c.after, c.set }

// A Filter selects streams by name prefix. The zero value selects all.
type Filter struct {
	StreamPrefixes []string
}

// Passes reports whether the filter selects a stream.
func (f Filter) Passes(stream StreamID) bool {
	if len(f.StreamPrefixes) == 0 {
		return true
	}
	for _, p := range f.StreamPrefixes {
		if len(stream) >= len(p) && string(stream[:len(p)]) == p {
			return true
		}
	}
	return false
}

// A NoticeKind is a kind of notice.
type NoticeKind uint8

// The kinds of notice. The zero value is invalid.
const (
	NewEvent NoticeKind = iota + 1
	CaughtUp
	Checkpoint
)

// A Notice is an element of a subscription.
type Notice struct {
	Kind  NoticeKind
	Event Recorded // only of NewEvent
	At    Cursor   // where a later subscription can continue
}

// Expected is the state that a stream must have for an append. There is no value for "any". Stores
// reject the zero value.
type Expected struct {
	state    streamState
	revision Revision // only of existing
}

type streamState uint8

const (
	absent streamState = iota + 1
	existing
)

// NoStream expects that the stream has no events.
func NoStream() Expected { return Expected{state: absent} }

// At expects that r is the revision of the stream's newest event.
func At(r Revision) Expected { return Expected{state: existing, revision: r} }

// Valid is false only for the zero value.
func (e Expected) Valid() bool { return e.state != 0 }

// Revision returns the expected revision; false for NoStream.
func (e Expected) Revision() (Revision, bool) { return e.revision, e.state == existing }

// Next returns the revision of the first appended event.
func (e Expected) Next() Revision {
	if e.state == existing {
		return e.revision + 1
	}
	return 0
}

// String returns the revision, or "no stream".
func (e Expected) String() string {
	switch e.state {
	case absent:
		return "no stream"
	case existing:
		return strconv.FormatUint(uint64(e.revision), 10)
	}
	return "invalid expectation"
}

// ErrStreamNotFound says that a stream has no events.
var ErrStreamNotFound = errors.New("stream not found")

// ErrNoEvent says that the ledger has no event at or after a position.
var ErrNoEvent = errors.New("no event is there")

// ErrClosed says that the store was closed, and the call did nothing.
var ErrClosed = errors.New("event store closed")

// ErrLoginRejected says that a database has rejected the user or the password.
var ErrLoginRejected = errors.New("the database rejects writ's user or password")

// A WrongRevisionError proves that a stream was not at the expected revision, and that nothing
// was appended.
type WrongRevisionError struct {
	Stream   StreamID
	Expected Expected
	Actual   Expected // the zero value if the store didn't report it
}

func (e *WrongRevisionError) Error() string {
	return fmt.Sprintf("append %s: stream is at %s, expected %s", e.Stream, e.Actual, e.Expected)
}

// An InvalidError proves that an append had invalid arguments, and that nothing was appended.
type InvalidError struct {
	Stream StreamID
	Why    string
}

func (e *InvalidError) Error() string {
	return fmt.Sprintf("append %s: %s", e.Stream, e.Why)
}

// A CorruptError reports damage: a wrong checksum, a missing revision, a truncated stream. Stores
// never repair damage silently.
type CorruptError struct {
	Stream StreamID // empty if the damage isn't limited to one stream
	Why    string
}

func (e *CorruptError) Error() string {
	if e.Stream == "" {
		return "event store corrupt: " + e.Why
	}
	return fmt.Sprintf("stream %s corrupt: %s", e.Stream, e.Why)
}

// Definite reports whether an append's error proves that nothing was and nothing will be
// appended.
func Definite(err error) bool {
	var wrong *WrongRevisionError
	var invalid *InvalidError
	return errors.As(err, &wrong) || errors.As(err, &invalid)
}

// CheckAppend validates the arguments of an append. All stores return its *InvalidError.
func CheckAppend(stream StreamID, expected Expected, events []Proposed) error {
	refuse := func(format string, args ...any) error {
		return &InvalidError{Stream: stream, Why: fmt.Sprintf(format, args...)}
	}

	switch {
	case stream == "":
		return refuse("the stream has no name")
	case len(stream) > MaxNameBytes:
		return refuse("the stream's name has %d bytes, at most %d are allowed", len(stream), MaxNameBytes)
	case !utf8.ValidString(string(stream)):
		return refuse("the stream's name is not UTF-8")
	case stream[0] == '$':
		return refuse("names that start with $ belong to the store")
	case !expected.Valid():
		return refuse("no expected revision was given")
	case len(events) == 0:
		return refuse("no event was given")
	case len(events) > MaxAppendEvents:
		return refuse("%d events in one append, at most %d are allowed", len(events), MaxAppendEvents)
	}

	// Higher revisions would wrap around to 0, the revision of a new stream's first event. And
	// EventStoreDB's protocol uses them as special values.
	if r, ok := expected.Revision(); ok && uint64(r) > math.MaxInt64-uint64(len(events)) {
		return refuse("revision %d was expected, no stream gets that far", r)
	}

	seen := make(map[EventID]bool, len(events))
	total := 0
	for i, e := range events {
		total += len(e.Data) + len(e.Metadata)
		switch {
		case e.ID == EventID{}:
			return refuse("event %d has no id", i)
		case seen[e.ID]:
			return refuse("event %d has the id of another one", i)
		case e.Type == "" || len(e.Type) > MaxNameBytes:
			return refuse("event %d: a type has 1 to %d bytes, this one %d", i, MaxNameBytes, len(e.Type))
		case !utf8.ValidString(e.Type):
			return refuse("event %d has a type that is not UTF-8", i)
		case len(e.Data)+len(e.Metadata) > MaxEventBytes:
			return refuse("event %d has %d bytes, at most %d are allowed", i, len(e.Data)+len(e.Metadata), MaxEventBytes)
		}
		seen[e.ID] = true
	}

	if total > MaxEventBytes {
		return refuse("%d bytes in one append, at most %d are allowed", total, MaxEventBytes)
	}
	return nil
}
