package request

import (
	"context"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/journal"
)

// confirmKept is the last step of every call that takes a request back: withdraw, decline, void and keep.
//
// A request enters its guest's stream after it is recorded, and a keep takes two appends. So those calls have to infer whether
// they must keep the guest. This checks the result instead: the stream must show a keep that is newer than the request.
func (d *Desk) confirmKept(ctx context.Context, h History) error {
	if !h.hasWait() {
		return nil
	}
	if err := d.confirmOpen(ctx); err != nil {
		return err
	}

	h, err := d.load(ctx, h.Made.Nonce) // an approval may have arrived
	if err != nil {
		return err
	}
	draft, err := d.loadDraft(ctx, h)
	if err != nil {
		return err
	}
	g, err := d.keeper.Load(ctx, bin.StreamOf(h.Order.Target))
	if err != nil {
		return err
	}

	keeps, err := g.KeepsAfter(ctx, d.cfg.Store, h.asRequested())
	switch {
	case err != nil:
		return unavailable("the guest's record can't be read: %v", journal.Redact(h.Made.Nonce, err)).AdviseRetry()
	case len(keeps) > 0, h.leftGuestAlone(draft, g):
		return nil
	case g.State == bin.StateGone:
		return keeper.TooLate(g)
	case g.State.Active():
		return refused(reasonNotOpen, "", "this request can't run any more, but %s still waits, for request %s: "+
			"to keep it, decline that one, or run writ keep", g.Name(), g.Request.Short())
	}

	return refused(reasonNotOpen, "", "this request can't run any more, but no keep of its guest is on record, so other requests "+
		"for the guest can still run: see writ requests")
}

// confirmOpen fails if the ledger has moved to another store. This instance may not have noticed that it no longer leads.
func (d *Desk) confirmOpen(ctx context.Context) error {
	if err := journal.ConfirmOpen(ctx, d.cfg.Store); err != nil {
		return unavailable("the guest may still be destroyed: %v", err)
	}
	return nil
}

// showKept confirms that a request's guest is kept. It returns the request, with the guest's wait even if that had another order.
func (d *Desk) showKept(ctx context.Context, h History) (Request, error) {
	if err := d.confirmKept(ctx, h); err != nil {
		return Request{}, err
	}

	r, err := d.reload(ctx, h.Made.Nonce)
	if err != nil || r.Wait != nil {
		return r, err
	}

	g, err := d.keeper.Load(ctx, bin.StreamOf(h.Order.Target))
	if err != nil {
		return r, err
	}
	d.addWait(ctx, &r, g)
	return r, nil
}
