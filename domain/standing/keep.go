package standing

import (
	"context"
	"errors"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// Reasons of a *RefusedError beside the gate's.
const (
	ReasonVoided    = "standing-void"
	ReasonNotFrozen = "not-frozen"
	ReasonConflict  = "nonce-reused"
)

// Add records a signed standing order. It may be repeated. The caller acts for person, which is empty if unknown. If the order's role
// demands a second person, the order needs a signer other than that person.
func (d *Desk) Add(ctx context.Context, by, person string, envelope []byte) (Shown, error) {
	epoch, err := d.checkAccepting()
	if err != nil {
		return Shown{}, err
	}

	u, err := signedop.ParseStandingOrder(envelope)
	if err != nil {
		return Shown{}, &RefusedError{Reason: string(gate.Malformed), Why: err.Error()}
	}

	p, err := d.policy(ctx)
	if err != nil {
		return Shown{}, err
	}
	accepted := gate.AcceptStandingOrder(d.cfg.Clock.Now(), p, d.cfg.Identity.Site, u)
	if !accepted.Accepted() {
		return Shown{}, &RefusedError{Reason: string(accepted.Reason), Why: accepted.Detail}
	}

	if why := gate.AddsAlone(d.cfg.Clock.Now(), p, u, person); why != "" {
		switch h, err := d.cfg.Book.orderJournal(u.Nonce()).Read(ctx); {
		case err != nil:
			return Shown{}, notRecorded("add the standing order", err)
		case h.Made == nil: // otherwise this is a repeat
			return Shown{}, &RefusedError{Reason: string(gate.QuorumNotMet), Why: why}
		}
	}

	unlock, err := d.lockRenewals(ctx, u.Unverified())
	if err != nil {
		return Shown{}, err
	}
	defer unlock()

	// List the order first, so that people can see every order that is in force.
	_, err = d.cfg.Book.register.Update(ctx, func(r Registry) (journal.Event, error) {
		if r.lists(u.Nonce()) {
			return nil, nil
		}
		return &Listed{Header: d.header(epoch, r.at), Order: u.Nonce(), Client: u.Unverified().Client}, nil
	})

	if err == nil {
		_, err = d.cfg.Book.orderJournal(u.Nonce()).Update(ctx, func(h History) (journal.Event, error) {
			switch {
			case h.Voided != nil:
				return nil, &RefusedError{
					Reason: ReasonVoided,
					Why:    "the standing order was taken back " + byWhom(h.Voided.By, h.Voided.Reason, h.Voided.At) + ": sign a new one",
				}
			case h.Made != nil && h.Order.Digest() != u.Digest():
				return nil, &RefusedError{Reason: ReasonConflict, Why: "nonce: another standing order has it; each needs its own"}
			case h.Made != nil:
				return nil, nil
			}
			return &Made{
				Header: d.header(epoch, h.at), Order: u.Nonce(), Envelope: envelope,
				Signers: accepted.Signers, PolicySerial: p.Serial(), SubmittedBy: by,
			}, nil
		})
	}
	if err != nil {
		return Shown{}, notRecorded("add the standing order", err)
	}

	return d.Get(ctx, u.Nonce())
}

// notRecorded explains why an update of the ledger failed. The parameter what names the command that failed.
func notRecorded(what string, err error) error {
	var refused *RefusedError
	switch {
	case errors.As(err, &refused):
		return refused
	case errors.As(err, new(*journal.UnclearError)):
		return unavailable("%s: the ledger did not confirm it (%v)", what, err).AdviseRetry()
	}
	return unavailable("can't %s: %v", what, err).AdviseRetry()
}

// epoch returns the epoch in which this instance leads, or 0: any instance may stop programs.
func (d *Desk) epoch() uint64 { return d.cfg.Engine.Leadership().Epoch }

// Void ends a standing order for good, even if it isn't recorded yet. An op that has reached the host
// continues; no other one begins. Void may be repeated.
func (d *Desk) Void(ctx context.Context, by string, order op.Nonce, reason string) (Shown, error) {
	if err := journal.RefuseNewerFormat(ctx, d.cfg.Store); err != nil {
		return Shown{}, notRecorded("take back the standing order", err)
	}

	r, err := d.cfg.Book.Registry(ctx)
	if err != nil {
		return Shown{}, notRecorded("take back the standing order", err)
	}

	// The caller can name any nonce, so one that isn't listed must not take up memory.
	j := d.cfg.Book.uncachedJournal(order)
	if r.lists(order) {
		j = d.cfg.Book.orderJournal(order)
	}

	h, err := j.Update(ctx, func(h History) (journal.Event, error) {
		if h.Voided != nil {
			return nil, nil
		}
		return &Voided{Header: d.header(d.epoch(), h.at), Order: order, By: by, Reason: reason}, nil
	})
	if err == nil {
		err = journal.ConfirmOpen(ctx, d.cfg.Store)
	}
	if err != nil {
		return Shown{}, notRecorded("take back the standing order", err)
	}

	if h.Made == nil {
		return Shown{Nonce: order, State: StateVoid, Why: recordOf(h, Registry{}).Voided}, nil
	}
	return d.Get(ctx, order)
}

// repeatWithin is how long the same freeze counts as a repeat of one whose answer was lost.
const repeatWithin = 90 * time.Second

// Freeze stops all standing orders at once. Signed ops continue. Each freeze must be ended by people,
// even if another one preceded it.
func (d *Desk) Freeze(ctx context.Context, by, reason string) (Freeze, error) {
	return d.freeze(ctx, d.epoch(), by, reason)
}

// FreezeLedger is [Desk.Freeze] for a ledger without a running service.
func FreezeLedger(ctx context.Context, store eventstore.Store, clock journal.Clock, who journal.Identity, by, reason string) error {
	d := &Desk{cfg: config{readerConfig: readerConfig{Identity: who, Store: store, Book: NewBook(store, clock), Clock: clock}}}
	_, err := d.freeze(ctx, 0, by, reason)
	return err
}

func (d *Desk) freeze(ctx context.Context, epoch uint64, by, reason string) (Freeze, error) {
	if err := journal.RefuseNewerFormat(ctx, d.cfg.Store); err != nil {
		return Freeze{}, notRecorded("freeze the standing orders", err)
	}

	r, err := d.cfg.Book.register.Update(ctx, func(r Registry) (journal.Event, error) {
		if f := r.Frozen; r.IsFrozen() && f.By == by && f.Reason == reason && d.cfg.Clock.Now().Sub(f.At) < repeatWithin {
			return nil, nil
		}
		return &Frozen{Header: d.header(epoch, r.at), Freeze: r.lastFreezeNumber() + 1, By: by, Reason: reason}, nil
	})
	if err == nil {
		err = journal.ConfirmOpen(ctx, d.cfg.Store)
	}
	if err != nil {
		return Freeze{}, notRecorded("freeze the standing orders", err)
	}
	return freezeOf(r), nil
}

// Unfreeze ends the freeze that people have named in a signed document. A later freeze stays.
func (d *Desk) Unfreeze(ctx context.Context, by string, envelope []byte) (Freeze, error) {
	epoch, err := d.checkAccepting()
	if err != nil {
		return Freeze{}, err
	}

	u, err := signedop.ParseUnfreeze(envelope)
	if err != nil {
		return Freeze{}, &RefusedError{Reason: string(gate.Malformed), Why: err.Error()}
	}

	p, err := d.policy(ctx)
	if err != nil {
		return Freeze{}, err
	}
	accepted := gate.EndFreeze(d.cfg.Clock.Now(), p, d.cfg.Identity.Site, u)
	if !accepted.Accepted() {
		return Freeze{}, &RefusedError{Reason: string(accepted.Reason), Why: accepted.Detail}
	}

	ends := u.Unverified().Freeze
	r, err := d.cfg.Book.register.Update(ctx, func(r Registry) (journal.Event, error) {
		switch {
		case r.Unfrozen != nil && r.Unfrozen.Freeze == ends:
			return nil, nil
		case !r.IsFrozen() || r.Frozen.Freeze != ends:
			return nil, &RefusedError{Reason: ReasonNotFrozen, Why: notThisFreeze(r, ends)}
		}
		return &Unfrozen{
			Header: d.header(epoch, r.at), Freeze: ends, Envelope: envelope,
			Signers: accepted.Signers, PolicySerial: p.Serial(), SubmittedBy: by,
		}, nil
	})
	if err != nil {
		return Freeze{}, notRecorded("end the freeze", err)
	}
	return freezeOf(r), nil
}

// A Freeze says whether standing orders are frozen, and by whom.
type Freeze struct {
	Frozen  bool
	Number  uint64 // of the newest freeze; 0 if there never was one
	By      string
	Reason  string
	At      time.Time
	Until   time.Time // when it ended, or the next one replaced it; zero while it lasts
	Earlier *Freeze   // nil if this is the first

	replaced bool // the next one began before people had ended it
}

// InForce returns the freezes that people haven't ended, oldest first. The end of the newest one ends them all.
func (f Freeze) InForce() []Freeze {
	if !f.Frozen {
		return nil
	}

	all := []Freeze{f}
	for earlier := f.Earlier; earlier != nil && earlier.replaced; earlier = earlier.Earlier {
		all = append([]Freeze{*earlier}, all...)
	}
	return all
}

func freezeOf(r Registry) Freeze {
	if r.Frozen == nil {
		return Freeze{}
	}
	f := Freeze{Frozen: r.IsFrozen(), Number: r.Frozen.Freeze, By: r.Frozen.By, Reason: r.Frozen.Reason, At: r.Frozen.At, Earlier: r.earlier}
	if r.Unfrozen != nil {
		f.Until = r.Unfrozen.At
	}
	return f
}

// UnfrozenAt returns when the newest freeze ended; zero if there was none, or while it lasts.
func (b *Book) UnfrozenAt(ctx context.Context) (time.Time, error) {
	r, err := b.Registry(ctx)
	if err != nil || r.Unfrozen == nil {
		return time.Time{}, err
	}
	return r.Unfrozen.At, nil
}

// FrozenAt returns when the present freeze began; zero if there is none.
func (b *Book) FrozenAt(ctx context.Context) (time.Time, error) {
	r, err := b.Registry(ctx)
	if err != nil || !r.IsFrozen() {
		return time.Time{}, err
	}
	return r.Frozen.At, nil
}
