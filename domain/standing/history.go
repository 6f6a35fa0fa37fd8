package standing

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// A History is the folded stream of one standing order. Copies never change.
type History struct {
	Made   *Made
	Order  *signedop.Unproven[signedop.StandingOrder]
	Uses   []gate.StandingUse // the event of use n has revision n
	Voided *Voided

	at time.Time // of the newest event
	// counted has the nonces of Uses, so that reading a long stream takes linear time. Copies of the history share the map, so it
	// may also have nonces that this copy lacks.
	counted *sync.Map
}

func orderStream(order op.Nonce) journal.Stream[History] {
	return journal.Stream[History]{
		Name: Stream(order), Nonce: order, Correlation: string(order),
		Fold: func(h History, rec op.Record) (History, error) {
			e, err := Decode(rec.Type, rec.Data)
			if err != nil {
				return h, err
			}
			return h.next(order, e)
		},
	}
}

// Use returns the number of the use that counted an op, from 1; 0 if none did.
func (h History) Use(n op.Nonce) int {
	if h.counted != nil {
		if _, known := h.counted.Load(n); !known {
			return 0
		}
	}
	return slices.IndexFunc(h.Uses, func(u gate.StandingUse) bool { return u.Nonce == n }) + 1
}

var errVoided = errors.New("the standing order was taken back")

func (h History) next(order op.Nonce, e Event) (History, error) {
	at := HeaderOf(e).At
	if at.Before(h.at) {
		return h, errEarlier(at)
	}
	h.at = at
	if h.Voided != nil {
		return h, errVoided
	}

	switch e := e.(type) {
	case *Made:
		u, err := signedop.ParseStandingOrder(e.Envelope)
		switch {
		case h.Made != nil:
			return h, errors.New("the standing order exists already")
		case err != nil:
			return h, err
		case u.Nonce() != order || e.Order != order:
			return h, errors.New("the envelope is of another standing order")
		}
		h.Made, h.Order, h.counted = e, u, new(sync.Map)
	case *Used:
		switch {
		case h.Made == nil:
			return h, errors.New("nothing is counted before " + TypeMade)
		case h.Use(e.Nonce) > 0:
			return h, fmt.Errorf("the op of nonce %s is counted already", e.Nonce.Short())
		}

		use, err := e.ForGate(order)
		if err != nil {
			return h, err
		}
		h.counted.Store(e.Nonce, true)
		h.Uses = append(h.Uses, use) // this writes past the end of every copy's slice
	case *Voided:
		if e.Order != order {
			return h, errors.New("the event is of another standing order")
		}
		h.Voided = e
	default:
		return h, errors.New("the event belongs in the register")
	}
	return h, nil
}

func errEarlier(at time.Time) error {
	return fmt.Errorf("its time %s is earlier than that of the previous event", at.Format(time.RFC3339Nano))
}

// ForGate returns what the gate needs to know about the use.
func (e *Used) ForGate(order op.Nonce) (gate.StandingUse, error) {
	doc, err := request.ParseDocument(e.Document)
	switch {
	case err != nil:
		return gate.StandingUse{}, err
	case op.DigestOf(e.Document) != e.DocumentSHA256:
		return gate.StandingUse{}, errors.New("document_sha256 is not the digest of the document")
	case doc.Nonce != e.Nonce || doc.StandingOrder != order:
		return gate.StandingUse{}, errors.New("the document is of another op or standing order")
	}

	destroys, err := gate.Destroyed(doc)
	if err != nil {
		return gate.StandingUse{}, err
	}

	use := gate.StandingUse{Nonce: e.Nonce, Document: e.DocumentSHA256, At: e.At, Destroys: destroys}
	if e.Own != nil {
		use.Made = &e.Own.Guest
	}
	if s := e.Snapshot; s != nil && doc.Expect.Snapshot != nil {
		guest, err := doc.IdentityExpected()
		use.OwnSnapshot = err == nil && s.Guest.Same(guest) && s.Name == doc.Params.Snapshot && s.Time == doc.Expect.Snapshot.Time
	}
	if e.DestroyedHere != nil {
		use.DestroyedHere = *e.DestroyedHere
	}
	return use, nil
}

// A Registry is the folded register. Copies never change.
type Registry struct {
	Orders   []*Listed // oldest first
	Frozen   *Frozen   // the newest freeze; nil if there never was one
	Unfrozen *Unfrozen // its end; nil while it lasts

	earlier *Freeze   // the freeze before Frozen
	at      time.Time // of the newest event
}

func registerStream() journal.Stream[Registry] {
	return journal.Stream[Registry]{
		Name: Register, Correlation: Register,
		Fold: func(r Registry, rec op.Record) (Registry, error) {
			e, err := Decode(rec.Type, rec.Data)
			if err != nil {
				return r, err
			}
			return r.next(e)
		},
	}
}

// IsFrozen reports whether all standing orders are suspended.
func (r Registry) IsFrozen() bool { return r.Frozen != nil && r.Unfrozen == nil }

func (r Registry) lists(order op.Nonce) bool {
	return slices.ContainsFunc(r.Orders, func(l *Listed) bool { return l.Order == order })
}

func (r Registry) next(e Event) (Registry, error) {
	at := HeaderOf(e).At
	if at.Before(r.at) {
		return r, errEarlier(at)
	}
	r.at = at

	switch e := e.(type) {
	case *Listed:
		if r.lists(e.Order) {
			return r, errors.New("the standing order is listed already")
		}
		r.Orders = append(r.Orders, e) // this writes past the end of every copy's slice
	case *Frozen:
		if number := r.lastFreezeNumber() + 1; e.Freeze != number {
			return r, fmt.Errorf("it is freeze %d, the next is %d", e.Freeze, number)
		}
		if r.Frozen != nil {
			r.earlier = new(freezeOf(r))
			r.earlier.replaced = r.IsFrozen()
			r.earlier.Frozen, r.earlier.Until = false, cmp.Or(r.earlier.Until, e.At)
		}
		r.Frozen, r.Unfrozen = e, nil
	case *Unfrozen:
		u, err := signedop.ParseUnfreeze(e.Envelope)
		switch {
		case err != nil:
			return r, err
		case !r.IsFrozen() || r.Frozen.Freeze != e.Freeze || u.Unverified().Freeze != e.Freeze:
			return r, errors.New("it does not end the present freeze")
		}
		r.Unfrozen = e
	default:
		return r, errors.New("the event belongs in the stream of a standing order")
	}
	return r, nil
}

// lastFreezeNumber returns the number of the newest freeze.
func (r Registry) lastFreezeNumber() uint64 {
	if r.Frozen == nil {
		return 0
	}
	return r.Frozen.Freeze
}

// recordOf returns what the gate needs to know.
func recordOf(h History, r Registry) gate.StandingRecord {
	record := gate.StandingRecord{Order: h.Order, Uses: h.Uses}
	if h.Made != nil {
		for _, s := range h.Made.Signers {
			record.SignedBy = append(record.SignedBy, s.Person)
		}
	}
	if v := h.Voided; v != nil {
		record.Voided = byWhom(v.By, v.Reason, v.At)
	}
	if r.IsFrozen() {
		record.Frozen = byWhom(r.Frozen.By, r.Frozen.Reason, r.Frozen.At)
	}
	return record
}

func byWhom(by, reason string, at time.Time) string {
	return fmt.Sprintf("by %s at %s (%s)", by, at.UTC().Format(time.RFC3339), reason)
}
