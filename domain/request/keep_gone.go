package request

import (
	"context"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// A keep names a VMID, and Proxmox VE reuses those. This file handles keeps that arrive after the guest that waited is gone.

// KeepGuestOf is Keep for a caller that means the guest of one order, such as a row of an outdated list. If that guest is known to be
// gone, it changes nothing. Otherwise the keep counts, even if the order is unknown or can't be read.
func (d *Desk) KeepGuestOf(ctx context.Context, by Caller, order op.Nonce, guest op.Guest, reason string) (Request, error) {
	s, err := d.Status(ctx, by, order)
	isOfGuest := err == nil && s.Target.Guest != nil && *s.Target.Guest == guest
	if isOfGuest && d.isGuestGone(ctx, s) {
		return Request{}, refused(refusal.NotFound, "", "the guest is already gone, so nothing was kept or declined")
	}

	return d.Keep(ctx, by, guest, reason)
}

// isGuestGone reports whether an order's guest is proven to be gone.
func (d *Desk) isGuestGone(ctx context.Context, s Status) bool {
	hasDestroyed := s.Class == op.GuestDestroy && s.Outcome == OutcomeSucceeded
	endedInBin := s.Guest == bin.StateGone && !s.RecycledAt.IsZero() // outside the recycle bin, a wait can end with another op
	switch {
	case hasDestroyed, endedInBin, s.Outcome == OutcomeVanished:
		return true
	case s.Guest.Active() && s.Guest != "": // the keeper is watching the guest, and the keep must not wait for the host
		return false
	case d.opThatDestroyedGuest(ctx, s.Target, s.OrderedAt) != "":
		return true
	}
	return s.Guest == bin.StateKept && d.isKeptGuestGone(ctx, s)
}

// isKeptGuestGone reports whether a kept guest has lost its VMID. writ no longer watches such a guest, so only a newer wait or the host
// can show that.
func (d *Desk) isKeptGuestGone(ctx context.Context, s Status) bool {
	h, err := d.load(ctx, s.Nonce)
	if err != nil {
		return false
	}
	g, err := d.keeper.Load(ctx, bin.StreamOf(s.Target))
	if err != nil {
		return false
	}

	present := g.Order.Identity
	if !g.State.Active() {
		seen, err := d.keeper.ReadGuestBriefly(ctx, s.Target)
		if err != nil || !seen.Found {
			return err == nil
		}
		present = bin.IdentityOf(seen)
	}

	// People can change a guest's identity. Its keep then still covers it.
	return bin.IdentityIn(h.Order).Other(present) && bin.Covering(g.Keeps, present) == nil
}

// keepOfNextGuest returns a stream's newest keep if it went to another guest than the one that waited; otherwise nil.
func keepOfNextGuest(g bin.Guest) *bin.Keep {
	if g.State != bin.StateKept || g.Order.Target.Guest == nil {
		return nil
	}

	waited := g.Order.Identity
	if g.Order.SetAside != "" && g.Left.Identity.Type != "" { // its marks have identified it, whatever people had changed
		waited = g.Left.Identity
	}

	newest := g.Keeps[len(g.Keeps)-1]
	if !waited.Other(newest.Identity) {
		return nil
	}
	return &newest
}

// answerForNextGuest describes such a keep. The guest has no request, so the answer has the nonce under which the keep is on record,
// and nothing else about the guest that waited.
func answerForNextGuest(g bin.Guest, k *bin.Keep) Request {
	by := bin.CallerOrNone(k.By)
	s := Status{
		Nonce: g.Request, Class: g.Order.Class, Target: g.Order.Target, Name: k.Identity.Name,
		Guest: bin.StateKept, KeptBy: by, EndedBy: by,
	}
	s.end(OutcomeKept, k.At, k.Reason)

	return Request{
		Nonce: g.Request, State: StateWithdrawn, Status: &s, EndedAt: k.At, EndedBy: by, Why: k.Reason,
		Wait: &Wait{State: bin.StateKept, At: k.At, Day: g.Day, Cause: bin.KeptByPerson, Why: k.Reason},
	}
}
