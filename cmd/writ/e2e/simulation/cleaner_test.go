//go:build slow || long

package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

// This file has a tool whose standing order has undo. Its days are the history's undo, which some policies undercut, and some exceed.

var cleaner = request.Caller{Name: "cleaner@pve", Tool: true}

// cleaning is what the checks know about the cleaner's standing orders.
type cleaning struct {
	terms  signedop.StandingOrder // the newest
	voided map[op.Nonce]int       // the step at which the void became durable, in the newest ledger
	began  map[op.Nonce]int       // the step at which a removal began
	// doubted is the last step at which people tried to void an order, or a policy rejected it.
	doubted int
	// unattended: people seldom act, so that more guests reach their day.
	unattended bool
}

// clean lets the cleaner remove guests again and again. People renew its order, and sometimes void one.
func (r *requests) clean() {
	s, c := r.sim, &r.cleaning
	if s.calm {
		return
	}
	s.after(s.rng.between(r.undo/20, r.undo/4), r.clean)
	r.schedule(func() {
		lead := s.leader()
		if lead == nil || s.calm || r.old {
			return
		}
		r.keepAwake()
		if old := c.terms.Nonce; old != "" && s.rng.per1000(50) {
			c.doubted = s.step
			s.tell("a person voids the cleaner's order")
			r.call(func(ctx context.Context) {
				_, err := lead.up.standing.Void(ctx, "boss", old, "it runs wild")
				r.answered("standing order voided", err)
			})
			return
		}
		r.removeUnderUndo(lead.up, 100+s.rng.upTo(3))
	})
}

// cleanersOrder returns the cleaner's signed order. It expires before its guests' day.
func (r *requests) cleanersOrder() []byte {
	s, c := r.sim, &r.cleaning
	ended := c.voided[c.terms.Nonce] > 0 || !s.now().Before(c.terms.ExpiresAt)
	if ended || c.terms.Audience != agent+"/"+s.audience || s.rng.per1000(100) {
		c.terms = r.standingOrder(fmt.Sprint("cleaner ", s.step))
		c.terms.Client, c.terms.Role, c.terms.Undo = cleaner.Name, "operator", r.undo.String()
		c.terms.Classes, c.terms.On = []op.Class{op.GuestDestroy}, signedop.On{VMIDs: []string{"100-102"}}
		c.terms.Limits = []signedop.Limit{{Ops: 3, Per: "3d"}}
		c.terms.ExpiresAt = s.now().Add(r.undo / 2).UTC().Truncate(time.Second)
	}
	return must(signedop.SealStandingOrder(c.terms, bob))
}

// removeUnderUndo removes a guest, and repeats the call once if that fails. Unlike the gateway, it doesn't check for waits and keeps
// first.
func (r *requests) removeUnderUndo(p *process, vmid int) {
	s := r.sim
	g, ok := s.world.pve.Guest(vmid)
	if !ok {
		g = s.world.create(vmid)
	}
	if g.Protection && s.rng.per1000(800) {
		return
	}
	if g.Running && s.rng.per1000(800) { // it comes back for the guest later
		s.world.byRoot(g.Node, "POST", fmt.Sprintf("/api2/json/nodes/%s/%s/%d/status/stop", g.Node, g.Kind, vmid), "")
		return
	}
	spec := request.Spec{Intent: destroyOf(g), Reason: "it looks unused", Nonce: op.NonceOf(p.draw())}
	seen, err := s.world.people.ReadGuest(context.Background(), spec.Intent.Target)
	if err != nil {
		return
	}
	permit := r.cleanersOrder()
	r.cleaning.began[spec.Nonce] = s.step
	s.tell("the cleaner removes guest", g.Name)
	r.call(func(ctx context.Context) {
		_, err := p.standing.Add(ctx, "boss", "", permit)
		r.answered("standing order", err)
		_, err = p.standing.Order(ctx, standing.ClientOp{Client: cleaner.Name, Nonce: spec.Nonce, Intent: spec.Intent, Seen: seen})
		undo, waits := errors.AsType[*standing.UndoError](err)
		if err == nil {
			s.wrong("guest %s was submitted at once under a standing order with undo", g.Name)
		} else if waits {
			spec.Cover = r.coverOf(undo)
			r.make(ctx, p, cleaner, spec)
		}
	})
}

func (r *requests) coverOf(undo *standing.UndoError) request.Cover {
	return func(ctx context.Context, removal request.Removal) (request.Coverage, error) {
		c, err := undo.Cover(ctx, removal)
		if !errors.Is(err, standing.ErrNotCovered) {
			return c, err
		}
		r.reached("removals that a standing order with undo leaves to people")
		return request.Coverage{WhyNot: "no standing order covers it"}, nil
	}
}

// standingEvent is called for each event in the stream of a standing order.
func (r *requests) standingEvent(order op.Nonce, typ string) {
	if typ == standing.TypeVoided {
		r.cleaning.voided[order], r.cleaning.doubted = r.sim.step, r.sim.step
	}
}

// staysCovered reports whether a removal's standing order has counted without a break.
func (r *requests) staysCovered(o *opRequest) bool {
	return o.standing && !o.lost && r.cleaning.doubted < r.cleaning.began[o.nonce]
}

// announcedUnderUndo checks that an op's standing order was not void when its announcement became durable.
func (r *requests) announcedUnderUndo(o *opRequest, step int) {
	if voided := r.cleaning.voided[o.doc.StandingOrder]; voided > 0 && voided < step {
		r.sim.wrong("%s is launched, although its standing order was voided at step %d", o.label(), voided)
	}
}
