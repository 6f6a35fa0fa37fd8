package bin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// The stream bin-<set_aside> records when a guest got the marks of the recycle bin. The gate and the audit count its days from
// there. Version 7bebeb9 also recorded its daily checks in it.

// TypeStayedOff is the type of the events after the first one of a guest.
const TypeStayedOff = "GuestStayedOff"

// StayedOff records that the guest has not run since the event before. It is read, but no longer written.
type StayedOff struct {
	SetAside op.Nonce  `json:"set_aside"`      // outside the recycle bin, the nonce of the request
	Node     string    `json:"node,omitempty"` // where the guest was
	Agent    string    `json:"agent"`
	Instance string    `json:"instance"`
	Epoch    uint64    `json:"epoch"`
	At       time.Time `json:"at"` // UTC
}

// Type implements journal.Event.
func (*StayedOff) Type() string { return TypeStayedOff }

// A Stay is a guest's time in the recycle bin, as recorded.
type Stay struct {
	SetAside *op.SetAside // nil: it was never put there. Guests can also wait elsewhere
	OffAt    time.Time    // the guest was off until then
	Node     string       // where it was at OffAt
}

// LoadStay returns the stay that documents name as set_aside.
func LoadStay(ctx context.Context, from journal.Ledger, setAside op.Nonce) (Stay, error) {
	return streamOf(setAside).Load(ctx, from)
}

// Begin records that a guest is in the recycle bin, and returns what is then on record. The first record counts, so marking
// the guest again doesn't prolong its wait.
func Begin(ctx context.Context, store eventstore.Store, clock journal.Clock, e *op.SetAside) (Stay, error) {
	return journal.New(store, clock, streamOf(e.SetAside)).Update(ctx, func(s Stay) (journal.Event, error) {
		if s.SetAside != nil {
			return nil, nil
		}
		return e, nil
	})
}

// Apply returns the stay after one more event, or why that can't follow.
func (s Stay) Apply(setAside op.Nonce, typ string, data []byte) (Stay, error) {
	e, err := op.DecodeAs[journal.Event](typ, data, new(op.SetAside), new(StayedOff))
	if err != nil {
		return s, err
	}

	about, at := op.Nonce(""), time.Time{}
	switch e := e.(type) {
	case *op.SetAside:
		if s.SetAside != nil {
			return s, errors.New("the guest is already in the recycle bin")
		}
		about, at = e.SetAside, e.At
		s.SetAside = e
		s.Node = e.Node
	case *StayedOff:
		about, at = e.SetAside, e.At
		s.Node = e.Node
	}

	switch {
	case about != setAside:
		return s, fmt.Errorf("it belongs to %s", about.Short())
	case at.Before(s.OffAt):
		return s, errors.New("it is older than the previous event")
	}

	s.OffAt = at
	return s, nil
}

func streamOf(setAside op.Nonce) journal.Stream[Stay] {
	return journal.Stream[Stay]{
		Name: op.BinStream(setAside), Nonce: setAside, Correlation: string(setAside),
		Fold: func(s Stay, rec op.Record) (Stay, error) { return s.Apply(setAside, rec.Type, rec.Data) },
	}
}
