package hostversion

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// Stream holds the releases of the host.
const Stream = "releases"

// Types of the stream's events.
const (
	TypeSeen      = "ReleaseSeen"
	TypeRehearsed = "ReleaseRehearsed"
)

// Seen records that the host runs a release for the first time.
type Seen struct {
	Release  string    `json:"release"`
	Previous string    `json:"previous,omitempty"` // empty for the first release on record
	At       time.Time `json:"at"`
}

// Type implements journal.Event.
func (Seen) Type() string { return TypeSeen }

// Rehearsed records a caller's report that a rehearsal has passed on a release. It only ends the suggestion to rehearse.
type Rehearsed struct {
	Release string    `json:"release"`
	By      string    `json:"by"`
	At      time.Time `json:"at"`
}

// Type implements journal.Event.
func (Rehearsed) Type() string { return TypeRehearsed }

// A History is the folded stream.
type History struct {
	Newest Seen // zero if the host has never answered

	seen, rehearsed []string
}

// RehearsalDue reports whether the host has changed its release, and no rehearsal has passed on the new one.
func (h History) RehearsalDue() bool {
	return h.Newest.Previous != "" && !slices.Contains(h.rehearsed, h.Newest.Release)
}

func (h History) apply(rec op.Record) (History, error) {
	switch rec.Type {
	case TypeSeen:
		var e Seen
		err := op.Unmarshal(rec.Data, &e)
		h.Newest, h.seen = e, append(slices.Clip(h.seen), e.Release)
		return h, err
	case TypeRehearsed:
		var e Rehearsed
		err := op.Unmarshal(rec.Data, &e)
		h.rehearsed = append(slices.Clip(h.rehearsed), e.Release)
		return h, err
	}
	return h, op.ErrUnknownEvent
}

// ErrNotSeen means that the host has never run a release, as far as the ledger shows.
var ErrNotSeen = errors.New("the service hasn't seen this release on its host")

// A Book reads and writes the stream. Its methods may be called concurrently.
type Book struct {
	clock   journal.Clock
	journal journal.Updater[History]
}

// NewBook returns the book of a ledger.
func NewBook(store eventstore.Store, clock journal.Clock) *Book {
	stream := journal.Stream[History]{Name: Stream, Correlation: Stream, Fold: History.apply}
	return &Book{clock: clock, journal: journal.New(store, clock, stream)}
}

// Read returns what is on record.
func (b *Book) Read(ctx context.Context) (History, error) { return b.journal.Read(ctx) }

// See records a release unless the host has run it before. While a cluster is being upgraded, its nodes may answer in turn
// with two releases, and that is only one change.
func (b *Book) See(ctx context.Context, r Release) error {
	_, err := b.journal.Update(ctx, func(h History) (journal.Event, error) {
		if slices.Contains(h.seen, r.String()) {
			return nil, nil
		}
		return Seen{Release: r.String(), Previous: h.Newest.Release, At: b.clock.Now().UTC()}, nil
	})
	return err
}

// Rehearse records the first rehearsal that has passed on a release.
func (b *Book) Rehearse(ctx context.Context, r Release, by string) (History, error) {
	return b.journal.Update(ctx, func(h History) (journal.Event, error) {
		switch {
		case !slices.Contains(h.seen, r.String()):
			return nil, ErrNotSeen
		case slices.Contains(h.rehearsed, r.String()):
			return nil, nil
		}
		return Rehearsed{Release: r.String(), By: journal.FitName(by), At: b.clock.Now().UTC()}, nil
	})
}
