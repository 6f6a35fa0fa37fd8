package request

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/engine/ledger"
	"github.com/writ-pve/writ/domain/op"
)

// release takes a guest out of the recycle bin because it was used or destroyed outside writ. It voids the nonce first, so the
// guest can't be destroyed any more, and records why.
func (d *Desk) release(ctx context.Context, epoch uint64, h History, by, why string) error {
	if !h.inBin() {
		err := d.void(ctx, h.Made.Nonce, byRun, why)
		if err == nil {
			_, _, err = d.close(ctx, epoch, h.Made.Nonce)
		}
		return err
	}
	if err := d.void(ctx, h.Made.Nonce, by, why); err != nil {
		return err
	}
	o, err := d.loadOp(ctx, h.Made.Nonce)
	if err != nil || o.State != op.StateVoided {
		return err // it has begun, so the next Tend handles its result
	}
	return d.takeOut(ctx, epoch, h, &o, by, why)
}

// end records the end of a request whose guest has left the recycle bin, or belongs to a newer request.
func (d *Desk) end(ctx context.Context, n op.Nonce, end Event) error {
	_, err := d.update(ctx, n, func(now History) (Event, error) {
		if now.State != StateOpen {
			return nil, nil
		}
		return end, nil
	})
	return err
}

// takeOut removes the marks of a guest whose destroy is void, and then ends the request. If the service dies before that, the
// next leader finds the request still open, and does the same.
func (d *Desk) takeOut(ctx context.Context, epoch uint64, h History, o *op.Op, by, why string) error {
	n := h.Made.Nonce
	failed := o.State == op.StateFailed // it can't be voided, so the ledger doesn't say yet that the guest is to be kept
	switch fenced := d.fenced(ctx, h, o); {
	case failed && fenced:
		return unavailable("a lost request to destroy it may still arrive: try again in a few minutes")
	case fenced:
		d.note(n, "it stays protected for a few minutes, as a lost request to destroy it may still arrive")
		return nil
	case d.continued(n):
		d.note(n, "it stays protected until an earlier request to destroy it has ended")
		return nil
	case !d.cfg.Bin:
		return unavailable("%s", noBin)
	}
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	keeper := by
	if o.Voided != nil {
		keeper = o.Voided.VoidedBy
	}
	if err := d.unmark(ctx, h, keeper); err != nil {
		return unavailable("its protection can't be removed yet: %v", err)
	}
	if failed {
		return d.end(ctx, n, d.ending(h, epoch, o))
	}
	if !isPerson(by) {
		by = ""
	}
	return d.end(ctx, n, &Withdrawn{Header: d.header(h, n, epoch), By: by, Reason: ledger.Text(why + d.notAsBefore(ctx, h, keeper))})
}

// unmark keeps a guest whose request is void or has failed, unless it isn't in the recycle bin.
func (d *Desk) unmark(ctx context.Context, h History, keeper string) error {
	return d.inTurn(ctx, h.Order.Target.Guest.VMID, func() error {
		seen, err := d.lookIdle(ctx, h)
		if err != nil || !h.marked(seen) { // and no op can put it there now
			return err
		}
		var p op.Params
		if keeper == byHand {
			p.LeaveProtected = new(true)
		}
		_, err = d.recycle(ctx, h, op.GuestKeep, seen, p, keeper)
		return err
	})
}

// fenced reports whether a lost request to destroy the guest may still arrive, even one that people have voided since. Only the
// guest's protection stops it.
func (d *Desk) fenced(ctx context.Context, h History, o *op.Op) bool {
	now := d.cfg.Clock.Now()
	if rests(o, now) {
		return true
	}
	nonces, err := d.cfg.OnGuest(ctx, h.Order.Target.Guest.VMID, now.Add(-fenceRests))
	return err != nil || slices.ContainsFunc(nonces, func(n op.Nonce) bool {
		o, err := d.loadOp(ctx, n)
		return err != nil && !isCorrupt(err) || err == nil && rests(&o, now)
	})
}

// notAsBefore says how a kept guest differs from what was put into the recycle bin; empty if it doesn't. People can remove writ's
// line from its notes, and delete its disks on their storage.
func (d *Desk) notAsBefore(ctx context.Context, h History, keeper string) (differs string) {
	seen, err := observe(ctx, d.cfg.Host, h.Order.Intent())
	if err != nil || !seen.Found || !h.sameGuest(seen) {
		return "" // the guest is kept all the same
	}
	if seen.Protection && seen.InBin == "" && keeper != byHand {
		if stay, err := d.loadStay(ctx, h); err == nil && stay.SetAside != nil {
			differs = ". It is still protected and its autostart off, as its notes no longer say that writ did that"
		}
	}
	if seen.Disks != nil && len(seen.Disks.Missing) > 0 {
		differs += ". Its storage has lost " + strings.Join(seen.Disks.Missing, ", ")
	}
	return differs
}

// withdrawDestroys withdraws the requests to destroy a guest without the recycle bin, as far as the caller may. This comes before
// the guest is kept, because only its protection holds them back.
func (d *Desk) withdrawDestroys(ctx context.Context, epoch uint64, by Caller, vmid int, why string) error {
	// A new leader hasn't read the open requests yet. If their list is being rebuilt, people must still be able to keep the guest.
	counting, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	_ = d.know(counting, epoch)
	for _, n := range d.openWith(func(p *place) bool { return p.destroys == vmid }) {
		_, err := d.Withdraw(ctx, by, n, why)
		switch no, refused := errors.AsType[*RefusedError](err); {
		case refused && no.Reason == reasonRunning: // if it is interrupted, its request submits it again
			return unavailable("the guest can't be kept yet, as op %s is trying to destroy it: try again once that has ended", n.Short())
		case err != nil && !refused && !errors.Is(err, ErrNotFound):
			return err
		}
	}
	return nil
}

// keepGuest takes a guest out of the recycle bin for a caller that has withdrawn a request for it. It also voids the other
// requests for the guest that the caller may withdraw. If a newer one remains, the guest stays there.
func (d *Desk) keepGuest(ctx context.Context, epoch uint64, h History, by Caller, why string) error {
	for _, n := range d.inBinOf(h.Order.Target.Guest.VMID) {
		if other, err := d.load(ctx, n); err != nil {
			return err
		} else if !by.mayWithdraw(other) {
			continue
		}
		if err := d.void(ctx, n, by.Name, why); err != nil {
			return err
		}
		d.note(n, "")
		d.rest(n, 0)
		d.doubt(n)
	}
	o, err := d.loadOp(ctx, h.Made.Nonce)
	if err != nil || o.State != op.StateVoided && o.State != op.StateFailed || d.newerInBin(h.Made.Nonce) {
		return err
	}
	var away *UnavailableError
	if err := d.takeOut(ctx, epoch, h, &o, by.Name, why); !errors.As(err, &away) || o.State == op.StateFailed {
		return err
	}
	d.note(h.Made.Nonce, away.Why) // Tend tries again
	return nil
}
