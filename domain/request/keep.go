package request

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

// Keep ends a guest's wait, and bars every order that is older. It returns the request that was the guest's order. While its Wait
// is leaving, the guest can't be destroyed any more, but still has the marks of the recycle bin. A repeated Keep bars the orders
// since, for the guest that has the VMID now. If the guest doesn't wait, Keep declines the orders that could take its data, and
// returns one of them.
func (d *Desk) Keep(ctx context.Context, by Caller, guest op.Guest, reason string) (Request, error) {
	s := &sweep{desk: d, by: by, vmid: guest.VMID, reason: cmp.Or(reason, NoReason), stopped: make(map[op.Nonce]bool)}
	r, err := d.keep(ctx, s, guest)
	r.StoppedOrders = len(s.stopped)
	return r, undecidedKeep(err)
}

// NotSafe warns people whose keep is undecided. Every copy of writ sees a start on the host, even one during an outage.
const NotSafe = "the guest is NOT SAFE yet. To save it without writ, start it in Proxmox VE"

// WarnNotSafe puts that warning in front of a cause, once.
func WarnNotSafe(cause string) string {
	const warning = NotSafe + ". The cause: "
	return warning + strings.TrimPrefix(cause, warning)
}

// undecidedKeep adds the warning to a keep's temporary error.
func undecidedKeep(err error) error {
	if away, ok := errors.AsType[*UnavailableError](err); ok {
		warned := *away
		warned.Cause = cmp.Or(away.Cause, away.Why)
		warned.Why = WarnNotSafe(warned.Cause)
		return &warned
	}
	return err
}

func (d *Desk) keep(ctx context.Context, s *sweep, guest op.Guest) (Request, error) {
	epoch, err := d.leaderEpoch()
	if err != nil {
		return Request{}, err
	}

	g, err := d.keeper.Load(ctx, bin.GuestStream(guest.VMID))
	if err == nil && !g.State.Active() {
		s.initTerm(ctx, epoch) // after an upgrade, the stream may lack the guest's request
		g, err = d.keeper.Load(ctx, g.Stream)
	}
	if err != nil {
		return Request{}, err
	}

	s.waits = g.State.Active()
	s.run(ctx) // first, as an op would make the keep wait

	open := s.openRequests()
	kept, err := d.keepWaiting(ctx, epoch, s.by, guest, g, s.reason)
	s.countEnded(open)
	if s.waits {
		return kept, err
	}

	// The guest doesn't wait, so keepWaiting has at most repeated an earlier keep. That succeeds even if the guest is in danger.
	if danger := s.danger(); danger != nil {
		return s.declined, danger
	}
	if err == nil {
		return kept, nil
	}

	// Without a keep, the answer is about the guest's orders, if it had any. But a destroyed guest must not seem spared.
	if s.foundNothing() || (s.failed == nil && d.isDestroyedSince(ctx, s.declined.Status)) {
		return kept, err
	}
	return s.finishDeclined(ctx, epoch), s.failed
}

// isDestroyedSince reports whether another op has destroyed an order's guest, and no guest has taken its place. The order may be nil.
func (d *Desk) isDestroyedSince(ctx context.Context, order *Status) bool {
	if order == nil || order.Incomplete || d.opThatDestroyedGuest(ctx, order.Target, order.OrderedAt) == "" {
		return false
	}

	seen, err := d.keeper.ReadGuestBriefly(ctx, order.Target)
	return err == nil && !seen.Found
}

// keepWaiting records the keep of a guest that waits, or has waited.
func (d *Desk) keepWaiting(ctx context.Context, epoch uint64, by Caller, guest op.Guest, g bin.Guest, reason string) (Request, error) {
	switch {
	case g.State == bin.StateNone || *g.Order.Target.Guest != guest:
		return Request{}, ErrNotFound
	case g.State == bin.StateGone:
		if seen, _ := d.keeper.ReadGuestBriefly(ctx, g.Order.Target); seen.Found {
			return Request{}, ErrNotFound // the guest that has the VMID now doesn't wait
		}
	}

	h, err := d.load(ctx, g.Request)
	if err != nil {
		return Request{}, err
	}
	if err := by.checkWithdraw(h); err != nil {
		return Request{}, err
	}

	kept, err := d.keepGuest(ctx, epoch, g, by, reason)
	if err != nil {
		return Request{}, d.correctRefusal(ctx, g.Request, err)
	}

	// The VMID's next guest may have entered the recycle bin meanwhile. The answer is about the guest that was kept.
	if kept != g.Request {
		if h, err = d.load(ctx, kept); err != nil {
			return Request{}, err
		}
	}
	r, err := d.showKept(ctx, h)
	if err != nil {
		return r, err
	}

	// If this read fails, the keep is on record all the same. The caller can repeat it, and must not get the wrong guest's name.
	if g, err = d.keeper.Load(ctx, g.Stream); err != nil {
		return Request{}, err
	}
	if k := keepOfNextGuest(g); k != nil {
		return answerForNextGuest(g, k), nil
	}
	return r, nil
}

// keepGuest keeps a guest for a caller, whichever order it has by then, and ends the requests that the keep bars. It returns that order.
func (d *Desk) keepGuest(ctx context.Context, epoch uint64, g bin.Guest, by Caller, reason string) (op.Nonce, error) {
	// A keep leaves a token on the host, which would halt the service of the new store.
	if err := d.confirmOpen(ctx); err != nil {
		return "", err
	}
	g, err := d.keeper.Keep(ctx, epoch, g, by.no(reason))
	if err != nil {
		return "", err
	}

	// This only tidies up. The bar holds without it.
	_ = d.initTermBriefly(ctx, epoch)
	owner := g.Order.Target.Owner()
	open := d.cachedOpenRequests(func(entry *cacheEntry) bool { return entry.owner == owner })
	for _, n := range append(open, g.Request) {
		if _, _, err := d.endIfDue(ctx, epoch, n); err != nil {
			d.markDirty(n)
		}
	}
	return g.Request, nil
}
