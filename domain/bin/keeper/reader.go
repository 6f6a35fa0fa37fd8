package keeper

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
	"github.com/writ-pve/writ/domain/signedop"
)

// A Leader knows which instance leads.
type Leader interface {
	Leadership() engine.LeadershipStatus
}

// Orders reads the orders of guests.
type Orders interface {
	// Order reads a request that must exist.
	Order(ctx context.Context, n op.Nonce) (Order, error)
}

// An Order is the request of a guest, as it was when it was read.
type Order interface {
	Document() signedop.Document
	// Plan returns what would be lost and what would remain, as the approvers see it.
	Plan() op.Plan
	// Approvals returns the number of approvals, and when they reached the quorum. That time is zero if they haven't.
	Approvals(ctx context.Context, g bin.Guest, p *gate.Policy) (n int, enoughSince time.Time, err error)
	// Covers reports whether the request's role or standing order covers a guest with some facts.
	Covers(ctx context.Context, p *gate.Policy, facts op.Facts) (bool, error)
	// PolicySerial identifies the policy under which the request was made.
	PolicySerial() uint64
	// AwaitsShutdown reports whether the guest's shutdown has not succeeded yet.
	AwaitsShutdown(ctx context.Context) (bool, error)
	// WhyUncovered returns why the request's standing order no longer covers it; empty if it does, or if there is none. A freeze
	// doesn't count.
	WhyUncovered(ctx context.Context, p *gate.Policy) (string, error)
}

// Views find guests and ops, whose own streams the keeper then reads.
type Views interface {
	// Guests lists at least the streams of all guests that need care (bin.Guest.NeedsCare).
	Guests(ctx context.Context) ([]string, error)
	// OnGuest lists all ops on a guest that are in flight, or have ended since a time. It may lag behind the ledger.
	OnGuest(ctx context.Context, vmid int, since time.Time) ([]op.Nonce, error)
}

// A Freeze stops all unattended destroys while it lasts.
type Freeze interface {
	// CheckNotFrozen returns why nothing may be destroyed unattended, or nil.
	CheckNotFrozen(ctx context.Context) error
	// UnfrozenAt returns when the last freeze ended; zero if none has.
	UnfrozenAt(ctx context.Context) (time.Time, error)
}

// A readerConfig holds the arguments of NewReader.
type readerConfig struct {
	Store    eventstore.Store
	Clock    journal.Clock
	Policies engine.Policies
	Leader   Leader
	Views    Views
	Freeze   Freeze
	Orders   Orders
}

// A Reader shows the guests that wait, without an engine or a host. Its caches stay empty unless it has a [Keeper]. All methods may be
// called concurrently.
type Reader struct {
	cfg       readerConfig
	busyLanes atomic.Pointer[claim] // see seemsQueued
	pins      pinQueue

	mu         sync.Mutex             // guards what follows
	guestCache map[string]*guestEntry // by stream
	watch      watch
}

// NewReader returns a reader.
func NewReader(
	store eventstore.Store, clock journal.Clock, policies engine.Policies, leader Leader, views Views, freeze Freeze, orders Orders,
) *Reader {
	return &Reader{
		cfg:        readerConfig{store, clock, policies, leader, views, freeze, orders},
		pins:       pinQueue{record: journal.New(store, clock, bin.PinJournal()), entries: make(map[int]pinEntry)},
		guestCache: make(map[string]*guestEntry),
	}
}

// Load reads the stream of a guest or volume.
func (rd *Reader) Load(ctx context.Context, stream string) (bin.Guest, error) {
	g, err := bin.Load(ctx, rd.cfg.Store, stream)
	if err != nil {
		return g, refusal.Unavailable("the guest's record can't be read: %v", err)
	}
	return g, nil
}

// LoadStay reads when a document's guest entered the recycle bin.
func (rd *Reader) LoadStay(ctx context.Context, doc signedop.Document) (bin.Stay, error) {
	stay, err := bin.LoadStay(ctx, rd.cfg.Store, cmp.Or(doc.SetAside, doc.Nonce))
	if err != nil {
		return stay, refusal.Unavailable("the record of the recycle bin can't be read: %v", err)
	}
	return stay, nil
}
