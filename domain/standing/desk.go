package standing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// An Engine runs ops.
type Engine interface {
	RunSignedJob(ctx context.Context, sub job.Submission) job.Answer
	Status(ctx context.Context, n op.Nonce) job.Answer
	Leadership() engine.LeadershipStatus
}

// A Host shows targets.
type Host interface {
	request.TargetReader
	Facts(ctx context.Context, target op.Target) (op.Facts, error)
	// Recreated returns evidence that a volume without a creation time was created after since, or "" if there is none.
	Recreated(ctx context.Context, volume op.Target, since time.Time) (string, error)
}

// A Service is the process in which a desk runs.
type Service interface {
	// CheckSpace returns why nothing more should be recorded, or nil.
	CheckSpace() error
	// Unreachable returns why no call at the gateway belongs to a client. It only informs people.
	Unreachable(client string) op.Obstacle
}

// A config holds the arguments of NewDesk.
type config struct {
	readerConfig

	Engine  Engine
	Host    Host
	Service Service
}

// A Desk manages standing orders, and submits what clients order under them. Its methods may be
// called concurrently.
type Desk struct {
	*Reader

	cfg config
	// renewing holds one element while an order with undo is added or used. So no use slips in under a replaced order.
	renewing chan struct{}
}

// NewDesk returns a desk. Its parts are arguments, so that a missing one doesn't compile.
func NewDesk(
	who journal.Identity, store eventstore.Store, clock journal.Clock, policies engine.Policies, ops Engine, cluster Host,
	book *Book, service Service,
) *Desk {
	reader := NewReader(who, store, clock, policies, book, service.Unreachable)
	return &Desk{Reader: reader, cfg: config{reader.cfg, ops, cluster, service}, renewing: make(chan struct{}, 1)}
}

func unavailable(format string, args ...any) *UnavailableError {
	return refusal.Unavailable(format, args...)
}

// checkAccepting returns the epoch in which this instance leads, or why it accepts nothing now.
func (d *Desk) checkAccepting() (uint64, error) { return d.checkAcceptingFor("") }

// checkAcceptingFor is checkAccepting for an op of a known class, which may need less room in the ledger.
func (d *Desk) checkAcceptingFor(class op.Class) (uint64, error) {
	return d.cfg.Engine.Leadership().AcceptingEpoch(class, d.cfg.Service.CheckSpace)
}

// header returns the header of the next event in a stream. The parameter newest is the time of the previous event.
func (d *Desk) header(epoch uint64, newest time.Time) Header {
	at := d.cfg.Clock.Now().UTC()
	if at.Before(newest) {
		at = newest // the clock was set back
	}
	return Header{Agent: d.cfg.Identity.Site.Agent, Instance: d.cfg.Identity.Instance, Epoch: epoch, At: at}
}

// ownGuest reads from the client's stream which guest the client made.
func (d *Desk) ownGuest(ctx context.Context, name string, at *OwnGuest) (*OwnEvidence, error) {
	if at == nil {
		return nil, nil
	}
	for e, err := range d.cfg.Store.ReadStream(ctx, eventstore.StreamID(at.Stream), eventstore.Revision(at.Revision)) {
		if err != nil {
			return nil, unavailable("the record of client %s can't be read: %v; nothing was done", name, err)
		}
		event, err := client.Decode(e.Type, e.Data)
		made, ok := event.(*client.MadeGuest)
		madeByClient := err == nil && ok && made.Client == name
		if !madeByClient || at.Stream != client.Stream(name) {
			return nil, fmt.Errorf("%w: the event that should prove that %s made the guest does not say so", ErrNotCovered, name)
		}
		guest, err := IdentityOf(made.Guest)
		if err != nil {
			return nil, nil // another guest could look the same, so this proves nothing
		}
		return &OwnEvidence{Stream: at.Stream, Revision: at.Revision, Guest: guest}, nil
	}
	return nil, unavailable("the record of client %s ends before the guest that it made; nothing was done", name)
}

// IdentityOf returns the identity of a guest in a client's record.
func IdentityOf(g client.Guest) (signedop.GuestIdentity, error) {
	return signedop.IdentityOf(op.Observed{
		Type: g.Type, VMID: g.VMID, Name: g.Name, SMBIOSUUID: g.SMBIOSUUID, VMGenID: g.VMGenID, MACs: g.MACs, UID: g.UID, RTime: g.RTime,
	})
}

// A Book reads and records standing orders. Its methods may be called concurrently.
type Book struct {
	store    eventstore.Store
	clock    journal.Clock
	register journal.Updater[Registry]

	mu     sync.Mutex // guards what follows
	orders map[op.Nonce]journal.Updater[History]
	ends   map[op.Nonce]time.Time // as last read; a later void only makes an order end earlier

	lastDestroys map[op.Nonce]time.Time // as signed: see recent.go
}

// NewBook returns the book of a ledger.
func NewBook(store eventstore.Store, clock journal.Clock) *Book {
	return &Book{
		store: store, clock: clock, register: journal.New(store, clock, registerStream()),
		orders: make(map[op.Nonce]journal.Updater[History]), ends: make(map[op.Nonce]time.Time),
		lastDestroys: make(map[op.Nonce]time.Time),
	}
}

// orderJournal returns the journal of a standing order. It keeps it in memory, so the order must be listed.
func (b *Book) orderJournal(n op.Nonce) journal.Updater[History] {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.orders[n] == nil {
		b.orders[n] = b.uncachedJournal(n)
	}
	return b.orders[n]
}

func (b *Book) uncachedJournal(n op.Nonce) journal.Updater[History] {
	return journal.New(b.store, b.clock, orderStream(n))
}

// Record returns what the gate needs to know about a standing order, which need not exist.
func (b *Book) Record(ctx context.Context, order op.Nonce) (gate.StandingRecord, error) {
	r, err := b.Registry(ctx)
	if err != nil || !r.lists(order) {
		return gate.StandingRecord{}, err // orders are listed before they are made
	}
	h, err := b.History(ctx, order)
	if err != nil {
		return gate.StandingRecord{}, err
	}
	return recordOf(h, r), nil
}

// Registry returns the list of standing orders, and whether they are frozen.
func (b *Book) Registry(ctx context.Context) (Registry, error) { return b.register.Read(ctx) }

// CheckNotFrozen returns why nothing may be destroyed unattended, or nil. A freeze of standing orders also stops the recycle bin.
func (b *Book) CheckNotFrozen(ctx context.Context) error {
	r, err := b.Registry(ctx)
	if err == nil && r.IsFrozen() {
		err = errors.New("standing orders are frozen, and so is the recycle bin (writ freeze)")
	}
	return err
}

// History returns the history of a listed standing order.
func (b *Book) History(ctx context.Context, order op.Nonce) (History, error) {
	h, err := b.orderJournal(order).Read(ctx)
	if end := h.endsAt(); err == nil && !end.IsZero() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.ends[order] = end
	}
	return h, err
}

// ordersFor returns the standing orders that can matter for an op of a client, newest first.
func (b *Book) ordersFor(ctx context.Context, client string) ([]op.Nonce, error) {
	r, err := b.Registry(ctx)
	if err != nil {
		return nil, err
	}

	// No op depends on an order that ended before then. Each call reads the clock, which may have been set back.
	longAgo := b.clock.Now().Add(-gate.VMIDCooldown - 2*gate.LaunchWithin)
	r.Orders = b.recent(ctx, r)

	b.mu.Lock()
	defer b.mu.Unlock()
	matters := func(l *Listed) bool {
		end, known := b.ends[l.Order]
		return l.Client == client && (!known || !end.Before(longAgo))
	}

	// An order that has ended still overrules the orders that were added before its end, so look further back.
	if i := slices.IndexFunc(r.Orders, matters); i >= 0 && r.Orders[i].At.Before(longAgo) {
		longAgo = r.Orders[i].At
	}

	var orders []op.Nonce
	for _, l := range slices.Backward(r.Orders) {
		if matters(l) {
			orders = append(orders, l.Order)
		}
	}
	return orders, nil
}

// NeedsSnapshotsOf reports whether a client has ever had an order for its own snapshots. After a late renewal, it can then still
// rotate those that it made meanwhile.
func (b *Book) NeedsSnapshotsOf(ctx context.Context, client string) (bool, error) {
	r, err := b.Registry(ctx)
	for _, l := range slices.Backward(r.Orders) {
		if l.Client != client {
			continue
		}
		if h, err := b.History(ctx, l.Order); err != nil || (h.Made != nil && h.Order.Unverified().Only.OwnSnapshots) {
			return err == nil, err
		}
	}
	return false, err
}

// endsAt returns when the order was voided or expires, whichever is earlier; zero if neither is on record.
func (h History) endsAt() (at time.Time) {
	if h.Order != nil {
		at = h.Order.Unverified().ExpiresAt
	}
	if h.Voided != nil && (at.IsZero() || h.Voided.At.Before(at)) {
		at = h.Voided.At
	}
	return at
}
