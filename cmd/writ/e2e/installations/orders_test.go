//go:build slow || long

package installations

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/gate"
)

// This file has what the judge knows about standing orders: what people have signed, and what the manual says that it means.

// terms are what people have typed.
type terms struct {
	client    string
	snapshots bool // it deletes snapshots instead of guests
	onlyOwn   bool
	undo      time.Duration
	limit     int
	validFor  time.Duration
}

const year = 366 * 24 * time.Hour

// An order is a standing order that people have signed.
type order struct {
	terms

	id, key   string
	alone     bool   // its signer has also requested it
	shown     string // to its signer
	addedAt   time.Time
	expiresAt time.Time
	voidedAt  time.Time
	refusedAt time.Time // when people's policy last refused it; zero while it works
	announced bool      // writ status has named it
	restored  bool      // a restore has ended it
}

func (o *order) covers(g *guest) bool     { return !o.snapshots && (!o.onlyOwn || g.isTools) }
func (o *order) namedIn(text string) bool { return strings.Contains(text, o.id) }
func (o *order) isOpen() bool             { return o.voidedAt.IsZero() && time.Now().Before(o.expiresAt) }

// replaces reports whether both orders have undo or rotate snapshots, and have the same targets. Other orders add up.
func (t terms) replaces(earlier terms) bool {
	sameTargets := t.client == earlier.client && t.snapshots == earlier.snapshots && t.onlyOwn == earlier.onlyOwn
	return sameTargets && (min(t.undo, earlier.undo) > 0 || (t.snapshots && t.onlyOwn))
}

func (w *world) added(id string, t terms, signer, requester, shown string) {
	for _, o := range w.orders {
		if o.isOpen() && t.replaces(o.terms) {
			o.expiresAt = time.Now()
		}
	}
	w.orders = append(w.orders, &order{
		terms: t, id: id, key: w.keys[signer], alone: signer == requester, shown: shown,
		addedAt: time.Now(), expiresAt: time.Now().Add(t.validFor),
	})
	w.needsTrace()
}

var orderInForce = regexp.MustCompile(`Standing order ([0-9a-f]{8})… for \S+ is in force`)

// addedBy notes an order if a command says that it has put one in force.
func (w *world) addedBy(shown string, t terms, signer, requester string) bool {
	m := orderInForce.FindStringSubmatch(shown)
	isNew := m != nil && !slices.ContainsFunc(w.orders, func(o *order) bool { return o.id == m[1] })
	if isNew {
		w.added(m[1], t, signer, requester, shown)
	}
	return isNew
}

// noteVoidedClicks notes the voids of a command that changes the policy.
func (w *world) noteVoidedClicks(shown string) {
	for _, o := range w.orders {
		if strings.Contains(shown, "Voided the standing order for clicks") && o.client == clicker && o.undo > 0 && o.voidedAt.IsZero() {
			w.voided(o)
		}
	}
}

func (w *world) voided(o *order) {
	o.voidedAt = time.Now()
	w.needsTrace()
}

// signs reports whether a signature is enough under people's policy.
func (w *world) signs(key string, alone bool) bool {
	role := w.policy.Roles[operator]
	holds := slices.ContainsFunc(role.Holders, func(person string) bool { return strings.HasPrefix(key, person) })
	return holds && w.counts(key, time.Now()) && (role.RequesterCounts || !alone)
}

// accepts reports whether people's policy allows an order.
func (w *world) accepts(o *order) bool {
	return w.signs(o.key, o.alone) && slices.ContainsFunc(w.policy.Roles[operator].Allow, func(rule gate.Rule) bool {
		if o.undo > 0 {
			return destroys(rule) && rule.StandingUndo && length(rule.Undo) <= o.undo
		}
		return destroys(rule) != o.snapshots && rule.Standing
	})
}

// orderFor returns the order with undo that must cover a client's removal now, or nil.
func (w *world) orderFor(client string, g *guest) *order {
	if !g.keptAt.IsZero() || !w.frozenAt.IsZero() || w.excused(reusedVMID, g.looksNew) {
		return nil
	}
	for _, o := range slices.Backward(w.orders) {
		switch {
		case o.client != client || !o.covers(g):
		case o.undo > 0 && o.isOpen() && w.accepts(o) && w.removalsBy[client] <= o.limit && !(o.onlyOwn && w.excused(lostRecords, g.forgotten)):
			return o
		default:
			return nil
		}
	}
	return nil
}
