// Package catalog lists every type of event that the ledger can hold.
//
// The event stream of the API, the command line and the collectors all look types up here, so a new type needs one row in
// rows.go. The auditor must not import this package: it has its own routing, so that it doesn't share a mistake made here.
package catalog

import (
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
)

// A Row describes one type of event.
type Row struct {
	Type string
	// Stream is the name of the stream that holds these events, or the prefix of such names.
	Stream string
	// Withheld names the member that readers of the ledger must not see. It is empty if they may see all members.
	Withheld string
	// Collected is the kind under which collectors get these events. It is empty if collectors don't get them.
	Collected notice.EventKind

	newEvent func() any
	describe func(event any) string
	withhold func(event any)
}

// row returns the row of the events that decode into an E.
func row[E any](typ, stream string, describe func(*E) string, options ...option) Row {
	r := Row{
		Type: typ, Stream: stream,
		newEvent: func() any { return new(E) },
		describe: func(event any) string { return describe(event.(*E)) }, //nolint:errcheck // newEvent made it
	}
	for _, set := range options {
		set(&r)
	}
	return r
}

type option func(*Row)

// withhold hides a member from readers of the ledger. The function remove empties that member.
func withhold[E any](member string, remove func(*E)) option {
	return func(r *Row) {
		r.Withheld = member
		r.withhold = func(event any) { remove(event.(*E)) } //nolint:errcheck // a test calls it for every row
	}
}

// collect sends the events to collectors.
func collect(kind notice.EventKind) option { return func(r *Row) { r.Collected = kind } }

// Rows returns all rows.
func Rows() []Row { return slices.Clone(rows) }

// Types returns the names of all types.
func Types() []string {
	types := make([]string, len(rows))
	for i, r := range rows {
		types[i] = r.Type
	}
	return types
}

// Lookup returns the row of a type.
func Lookup(typ string) (Row, bool) {
	for _, r := range rows {
		if r.Type == typ {
			return r, true
		}
	}
	return Row{}, false
}

// New returns a pointer to an empty event of the row's type.
func (r Row) New() any { return r.newEvent() }

// An Event is a decoded event with its row.
type Event struct {
	Row

	// Value is a pointer to the event's struct, such as an *op.Started.
	Value any
}

// Decode parses an event strictly. For a type without a row, it returns op.ErrUnknownEvent.
func Decode(typ string, data []byte) (Event, error) {
	r, ok := Lookup(typ)
	if !ok {
		return Event{}, op.ErrUnknownEvent
	}
	e := Event{Row: r, Value: r.New()}
	if err := op.Unmarshal(data, e.Value); err != nil {
		return Event{}, fmt.Errorf("%s: %w", typ, err)
	}
	return e, nil
}

// Describe returns one line for people. It may quote untrusted text, which the caller must escape.
func (e Event) Describe() string { return e.describe(e.Value) }

// Redacted removes the withheld member from the event, and returns the rest as JSON.
func (e Event) Redacted() ([]byte, error) {
	if e.withhold != nil {
		e.withhold(e.Value)
	}
	return op.Marshal(e.Value)
}

// IsForeign reports whether another program has written an event, in a database that it shares with writ.
func IsForeign(e *eventstore.Recorded) bool {
	return !slices.ContainsFunc(rows, func(r Row) bool {
		inCategory := strings.HasSuffix(r.Stream, "-") && strings.HasPrefix(string(e.Stream), r.Stream)
		return inCategory || r.Stream == string(e.Stream) || r.Type == e.Type
	})
}
