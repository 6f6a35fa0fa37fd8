package standing

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// A destroy under an order with undo isn't submitted here. The request desk drafts it like any removal, this desk counts it, and
// the request records the same bytes. Counting at the removal leaves a runaway tool's excess to people.

// An UndoError says that the destroy goes through the recycle bin. Nothing was counted or done: the caller makes a request with
// the Cover.
type UndoError struct {
	// Cover is a request.Cover, except that it returns ErrNotCovered, wrapped, instead of a WhyNot.
	Cover func(ctx context.Context, r request.Removal) (request.Coverage, error)
}

func (*UndoError) Error() string {
	return "the standing order has undo, so the guest goes into the recycle bin"
}

// reuseWithin is how long after a crash the counted document still begins a wait. It stays valid for six days after the guest's day.
const reuseWithin = 24 * time.Hour

func (h History) hasUndo() bool { return h.Made != nil && h.Order.Unverified().Undo != "" }

// hasBegun reports whether an order is in force, or ever was.
func (h History) hasBegun(now time.Time) bool {
	if h.Made == nil {
		return false
	}
	from := h.Order.Unverified().NotBefore.Add(-gate.MaxClockSkew)
	return !now.Before(from) && h.endsAt().After(from)
}

// decidersOf returns the orders that may decide about an op, and whether its guest goes into the recycle bin.
//
// An order with undo overrules the others for the guests that it names, also beyond its limit and after its end. Otherwise
// voiding it, or letting it expire, would hand those guests to an order with weaker terms. Only an order that people add after
// that end takes them over.
func (d *Desk) decidersOf(ctx context.Context, a ClientOp, orders []History) (_ []History, waits bool, _ error) {
	if a.Intent.Class != op.GuestDestroy || !slices.ContainsFunc(orders, History.hasUndo) {
		return orders, false, nil
	}

	now := d.cfg.Clock.Now()
	var withUndo, atOnce []History
	for _, h := range orders {
		switch {
		case h.hasUndo():
			withUndo = append(withUndo, h)
		case h.hasBegun(now) && now.Before(h.endsAt()) && h.Voided == nil && slices.Contains(h.Order.Unverified().Classes, op.GuestDestroy):
			atOnce = append(atOnce, h)
		}
	}
	if a.OnlyUndo || len(atOnce) == 0 {
		return withUndo, true, nil
	}

	naming, err := d.ordersNamingTarget(ctx, a, withUndo, now)
	if err != nil {
		return nil, false, err
	}
	for _, undo := range naming {
		atOnce = slices.DeleteFunc(atOnce, func(h History) bool { return !h.Made.At.After(undo.endsAt()) })
	}
	if len(atOnce) == 0 {
		return withUndo, true, nil
	}
	return atOnce, false, nil
}

// OrderToRenew returns the order with undo whose renewal can lift the keep that bars an op; empty if none is known.
func (d *Desk) OrderToRenew(ctx context.Context, a ClientOp) op.Nonce {
	orders, _ := d.histories(ctx, a.Client)
	orders = slices.DeleteFunc(orders, func(h History) bool {
		return !h.hasUndo() || h.Voided != nil || !slices.Contains(h.Order.Unverified().Classes, a.Intent.Class)
	})
	if len(orders) == 0 {
		return ""
	}

	orders, _ = d.ordersNamingTarget(ctx, a, orders, d.cfg.Clock.Now())
	for _, h := range orders {
		if s, err := d.Get(ctx, h.Made.Order); err == nil && s.RenewedBy == "" {
			return h.Made.Order
		}
	}
	return ""
}

// ordersNamingTarget is ordersNamingGuest for an op that has no document yet.
func (d *Desk) ordersNamingTarget(ctx context.Context, a ClientOp, orders []History, now time.Time) ([]History, error) {
	own, err := d.ownGuest(ctx, a.Client, a.Own)
	if err != nil {
		return nil, err
	}
	facts, err := d.cfg.Host.Facts(ctx, a.Intent.Target)
	if err != nil {
		return nil, unavailable("the target can't be read: %v; nothing was done", err)
	}

	doc := signedop.Document{Class: a.Intent.Class, Target: a.Intent.Target, Expect: signedop.ExpectSeen(a.Intent, a.Seen, false)}
	return ordersNamingGuest(orders, doc, own, facts, now), nil
}

// ordersNamingGuest returns the orders with undo that have begun, and whose terms name a document's guest.
func ordersNamingGuest(orders []History, doc signedop.Document, own *OwnEvidence, facts op.Facts, now time.Time) []History {
	var made *signedop.GuestIdentity
	if own != nil {
		made = &own.Guest
	}
	return slices.DeleteFunc(slices.Clone(orders), func(h History) bool {
		return !h.hasUndo() || !h.hasBegun(now) || !gate.InStandingScope(h.Order.Unverified(), doc, made, facts)
	})
}

// viaBin returns the error that sends a destroy through the recycle bin.
func (d *Desk) viaBin(a ClientOp) *UndoError {
	return &UndoError{Cover: func(ctx context.Context, r request.Removal) (request.Coverage, error) {
		return d.coverRemoval(ctx, a, r)
	}}
}

// coverRemoval counts a removal under the newest order with undo that names its guest.
func (d *Desk) coverRemoval(ctx context.Context, a ClientOp, r request.Removal) (request.Coverage, error) {
	var none request.Coverage
	epoch, err := d.checkAccepting()
	if err != nil {
		return none, err
	}
	orders, err := d.histories(ctx, a.Client)
	if err != nil {
		return none, err
	}

	if r.Keep != nil { // this keep may be newer than the call's keeps
		a.Keeps = append(slices.Clip(a.Keeps), Kept{Keep: *r.Keep, Guest: r.Seen})
	}
	w := candidate{ClientOp: a, epoch: epoch, policy: r.Policy, facts: r.Facts, removal: &r.Document}
	w.Seen = r.Seen
	if w.own, err = d.ownGuest(ctx, a.Client, a.Own); err != nil {
		return none, err
	}
	if a.Click {
		w.DestroyedHere = nil
	} else {
		w.noteOtherUses(orders)
	}

	h, found := w.orderFor(orders, d.cfg.Clock.Now())
	if !found {
		return none, fmt.Errorf("%w for %s", ErrNone, a.Client)
	}
	switch lifts, err := d.liftsAll(ctx, h, a.Keeps); {
	case err != nil:
		return none, err
	case !lifts:
		return none, ErrKept
	}
	if err := needsPeople(r.Seen); err != nil {
		return none, err
	}

	doc, err := d.countRemoval(ctx, w, h.Made.Order)
	if no, ok := errors.AsType[notCovered](err); ok {
		return none, fmt.Errorf("%w: standing order %s: %s", ErrNotCovered, h.Made.Order.Short(), no)
	}
	return request.Coverage{Document: doc, Undo: h.Order.Unverified().UndoTime()}, err
}

// orderFor returns the order with undo that decides about a removal: the one that has counted it, or else the newest that names
// its guest, even if it has ended. Without either, the newest one explains why people are asked.
func (w candidate) orderFor(orders []History, now time.Time) (History, bool) {
	orders = slices.DeleteFunc(slices.Clone(orders), func(h History) bool { return !h.hasUndo() })
	if i := slices.IndexFunc(orders, func(h History) bool { return h.Use(w.Nonce) > 0 }); i >= 0 {
		return orders[i], true
	}
	orders = append(ordersNamingGuest(orders, *w.removal, w.own, w.facts, now), orders...)
	if len(orders) == 0 {
		return History{}, false
	}
	return orders[0], true
}

// countRemoval counts a removal, and returns its document. After a crash, that is the one that was counted before.
func (d *Desk) countRemoval(ctx context.Context, w candidate, order op.Nonce) (signedop.Document, error) {
	fresh, use, err := d.countUse(ctx, w, order)
	switch {
	case err != nil:
		return signedop.Document{}, err
	case fresh != nil:
		return *fresh, nil
	}

	doc, countedAt, err := d.countedDocument(ctx, order, use, w.Nonce)
	if err != nil {
		return doc, err
	}

	expect := w.removal.Expect
	if expect.WritID == string(w.removal.SetAside) { // a container is about to get the mark of its stay
		expect.WritID = string(doc.SetAside)
	}
	now := d.cfg.Clock.Now()
	sameRemoval := doc.Target.Equal(w.removal.Target) && doc.Params.Equal(w.removal.Params) && reflect.DeepEqual(doc.Expect, expect)
	if !sameRemoval || now.Sub(countedAt) > reuseWithin {
		return doc, notCovered("the removal was counted, but was interrupted, and is out of date by now")
	}

	record, err := d.cfg.Book.Record(ctx, order)
	if err != nil {
		return doc, unavailable("%v; nothing was done", err)
	}
	return doc, d.checkCovered(w, doc, record, now)
}

// removalUnder returns the document of a removal under a standing order with undo.
func removalUnder(order signedop.StandingOrder, doc signedop.Document, now time.Time) signedop.Document {
	doc.StandingOrder, doc.Role, doc.RequestedBy = order.Nonce, order.Role, order.Client
	doc.NotBefore = now.Add(order.UndoTime())
	doc.ExpiresAt = doc.NotBefore.Add(signedop.UndoWindow)
	return doc
}
