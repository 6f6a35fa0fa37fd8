// Package orderview stores the status of each ended order, so that lists needn't fold its streams.
//
// An ended order can reopen: a failed writ runs again, or a kept guest vanishes. So every later event of the order, of its guest's
// wait, or of another order of that wait drops the stored status. If the order is still over, the view stores its new status. Readers
// fold the streams of an order without one, so dropping a status is always safe.
package orderview

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/projections"
)

// The prefixes of keys.
const (
	orders  = "o" // and a nonce
	guests  = "g" // and a guest's stream
	signers = "s" // and the nonce of a standing order
)

type orderRow struct {
	Open  bool           `json:"open,omitzero"` // its request has no end on record
	Ended *request.Ended `json:"ended,omitzero"`

	// What else its status depends on.
	Guest string     `json:"guest,omitzero"` // a stream
	Stay  op.Nonce   `json:"stay,omitzero"`
	Peers []op.Nonce `json:"peers,omitempty"` // the other orders of its wait
}

type guestRow struct {
	Guest   bin.Guest  `json:"guest"`
	Corrupt bool       `json:"corrupt,omitzero"`
	Orders  []op.Nonce `json:"orders,omitempty"` // whose statuses its next event can change
}

// View is the projection that builds the view.
type View struct{ ledger journal.Ledger }

// New returns the projection. It only reads the ledger up to the event that is being applied, so a rebuild produces
// the same view.
func New(ledger journal.Ledger) View { return View{ledger} }

// Name implements [projections.Projection].
func (View) Name() string { return "orders" }

// Format implements [projections.Projection]. Raise it whenever request.StatusOf describes an ended order differently.
func (View) Format() int { return 9 }

// Filter implements [projections.Projection].
func (View) Filter() eventstore.Filter {
	return eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix, op.LateNoPrefix, request.StreamPrefix, bin.StreamPrefix, op.BinPrefix}}
}

// Apply implements [projections.Projection].
func (v View) Apply(ctx context.Context, view *projections.Changes, e projections.Event) error {
	u, stream := update{view, pastLedger{v.ledger, e.Position}}, string(e.Stream)
	if n, ok := op.NonceOfStream(stream); ok {
		return u.followOrder(ctx, n, e.Type)
	}
	if n, ok := request.NonceOfStream(stream); ok {
		return u.followOrder(ctx, n, e.Type)
	}
	if n, ok := op.NonceIn(stream, op.LateNoPrefix); ok {
		return u.followOrder(ctx, n, e.Type)
	}
	if bin.IsStream(stream) {
		return u.followGuest(ctx, e.Recorded)
	}
	marked, err := op.DecodeAs(e.Type, e.Data, new(op.SetAside))
	if err != nil {
		return nil //nolint:nilerr // no status rests on it
	}
	row, err := readGuest(ctx, view, bin.GuestStream(marked.Guest.VMID))
	return cmp.Or(err, u.store(ctx, row.Orders...))
}

// An update applies one event.
type update struct {
	view   *projections.Changes
	ledger pastLedger
}

func (u update) followOrder(ctx context.Context, n op.Nonce, eventType string) error {
	row, err := projections.Row[orderRow](ctx, u.view, orders+string(n))
	if err != nil {
		return err
	}
	changed := append([]op.Nonce{n}, row.Peers...)
	switch eventType {
	case request.TypeMade:
		row.Open = true
	case request.TypeSubmitted, request.TypeWithdrawn, request.TypeExpired:
		row.Open = false
	case op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning:
		changed = row.Peers // the order itself is running
	}
	row.Ended = nil
	u.view.SetValue(orders+string(n), row)
	return u.store(ctx, changed...)
}

func (u update) followGuest(ctx context.Context, e eventstore.Recorded) error {
	row, err := readGuest(ctx, u.view, string(e.Stream))
	if err != nil || row.Corrupt {
		return err
	}
	before, changed := row.Guest, row.Orders
	event, err := bin.Decode(e.Type, e.Data)
	if err == nil {
		row.Guest, err = before.Apply(event)
	}
	row.Corrupt, row.Orders = err != nil, nil // store lists those again that still depend on the guest
	u.view.SetValue(guests+before.Stream, row)
	if e.Type == bin.TypeOrdered && row.Guest.Order.SetAside != before.Order.SetAside {
		// The previous wait is over for good, so its order needn't be read again.
		changed = slices.DeleteFunc(slices.Clone(changed), func(n op.Nonce) bool { return n == before.Request })
	}
	if n := row.Guest.Request; n != "" && !slices.Contains(changed, n) {
		changed = append(slices.Clip(changed), n)
	}
	return u.store(ctx, changed...)
}

// store replaces the stored statuses of some orders.
func (u update) store(ctx context.Context, nonces ...op.Nonce) error {
	for _, n := range nonces {
		row, err := projections.Row[orderRow](ctx, u.view, orders+string(n))
		if err == nil && !row.Open { // the end of its request leads here again
			row, err = u.fold(ctx, n)
			u.view.SetValue(orders+string(n), row)
		}
		if _, corrupt := errors.AsType[*op.CorruptStreamError](err); err != nil && !corrupt { // readers report the damage
			return journal.Redact(n, err)
		}
	}
	return nil
}

// fold computes an order's row, and lists the order with its guest for as long as that can change its status.
func (u update) fold(ctx context.Context, n op.Nonce) (orderRow, error) {
	var guest guestRow
	in, err := request.Loader{Store: u.ledger, StandingOrders: u}.LoadWith(ctx, n, func(stream string) (_ bin.Guest, err error) {
		if guest, err = readGuest(ctx, u.view, stream); guest.Corrupt {
			err = &op.CorruptStreamError{Stream: stream}
		}
		return guest.Guest, err
	})
	if err != nil || (in.Request.State == "" && in.Op.Started == nil) { // a void alone may belong to a call, which this view lacks
		return orderRow{}, err
	}

	row, g := orderRow{Guest: in.Guest.Stream, Stay: in.Request.Order.SetAside}, in.Guest
	sameStay := row.Stay != "" && row.Stay == g.Order.SetAside
	dependsOnGuest := row.Guest != "" && (sameStay || in.Wait.Events == g.Events || !in.Request.Made.At.Before(g.OrderedAt))
	if dependsOnGuest && !slices.Contains(guest.Orders, n) {
		guest.Orders = append(slices.Clip(guest.Orders), n)
		u.view.SetValue(guests+row.Guest, guest)
	}

	for _, other := range in.Others {
		peer, err := projections.Row[orderRow](ctx, u.view, orders+string(other.Nonce))
		if err != nil {
			return row, err
		}
		row.Peers = append(row.Peers, other.Nonce)
		if !slices.Contains(peer.Peers, n) { // so that the peer's events also update this order
			peer.Peers = append(slices.Clip(peer.Peers), n)
			u.view.SetValue(orders+string(other.Nonce), peer)
		}
	}

	isEntering := sameStay && g.State == bin.StateEntering // the status then hides a time that lists need
	if s := request.StatusOf(in, nil, time.Time{}); s.Phase == request.PhaseEnded && !isEntering {
		row.Ended = &request.Ended{Status: s, StandingSigners: in.Standing.SignedBy, RepeatableUntil: in.RepeatableUntil()}
	}
	return row, nil
}

// Record implements engine.StandingOrders. The status of an ended order only names the signers, which never change.
func (u update) Record(ctx context.Context, order op.Nonce) (gate.StandingRecord, error) {
	known, err := projections.Row[[]string](ctx, u.view, signers+string(order))
	if err != nil || len(known) > 0 {
		return gate.StandingRecord{SignedBy: known}, err
	}
	record, err := standing.Signed(ctx, u.ledger, order)
	u.view.SetValue(signers+string(order), record.SignedBy)
	return record, err
}
