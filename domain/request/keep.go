package request

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// Keep ends a guest's wait, and bars every order that is older. It returns the request that was the guest's order. While its Wait
// is leaving, the guest can't be destroyed any more, but still has the marks of the recycle bin. A repeated Keep bars the orders
// since. If the guest doesn't wait, Keep declines the orders that could take its data, and returns one of them.
func (d *Desk) Keep(ctx context.Context, by Caller, guest op.Guest, reason string) (Request, error) {
	r, err := d.keep(ctx, by, guest, cmp.Or(reason, NoReason))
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

func (d *Desk) keep(ctx context.Context, by Caller, guest op.Guest, reason string) (Request, error) {
	epoch, err := d.leaderEpoch()
	if err != nil {
		return Request{}, err
	}

	s := sweep{desk: d, by: by, vmid: guest.VMID, reason: reason}
	g, err := d.keeper.Load(ctx, bin.GuestStream(guest.VMID))
	if err == nil && !g.State.Active() {
		s.failed = d.initTermBriefly(ctx, epoch) // after an upgrade, the stream may lack the guest's request
		g, err = d.keeper.Load(ctx, g.Stream)
	}
	if err != nil {
		return Request{}, err
	}

	s.waits = g.State.Active()
	s.run(ctx) // first, as an op would make the keep wait
	r, err := d.keepWaiting(ctx, epoch, by, guest, g, reason)

	no, isRefused := errors.AsType[*RefusedError](s.failed)
	switch {
	case s.waits:
		return r, err
	case isRefused && no.Reason == reasonRunning: // repeating an earlier keep succeeds even if an op is taking the guest's data
		return s.declined, s.failed
	case s.unlisted != nil:
		return s.declined, s.unlisted
	case err != nil && (s.declined.Nonce != "" || s.failed != nil):
		return s.declined, s.failed
	}
	return r, err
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
	if err == nil {
		err = by.checkWithdraw(h)
	}
	if err == nil {
		err = d.keepGuest(ctx, epoch, g, by, reason)
	}
	if err != nil {
		return Request{}, err
	}
	return d.showKept(ctx, h)
}

// Void is the engine's Void. If the nonce belongs to a request, it also voids that request's shutdown, and keeps a guest that waits.
// It voids a tool's repeats of the order, too. If that comes too late, the answer is about the repeat.
func (d *Desk) Void(ctx context.Context, n op.Nonce, by, reason string) job.Answer {
	a := d.voidOne(ctx, n, by, reason)
	if a.Outcome != job.Voided && !a.NoFurtherAttempt {
		return a
	}

	if unstopped := d.voidRepeats(ctx, n, by, reason); unstopped != nil {
		return *unstopped
	}
	return a
}

// voidOne is Void without the order's repeats.
func (d *Desk) voidOne(ctx context.Context, n op.Nonce, by, reason string) job.Answer {
	unlock, err := d.lockNonce(ctx, n)
	if err != nil {
		return job.Answer{Outcome: job.Unavailable, Nonce: n, Detail: err.Error()}
	}
	a := d.voidForCaller(ctx, n, by, reason)
	unlock()
	if a.Outcome != job.Voided && a.Outcome != job.InFlight && a.Outcome != job.Indeterminate {
		return a
	}

	h, err := Load(ctx, d.cfg.Store, n)
	if err == nil && a.Outcome == job.Voided && h.Order.After != "" {
		if stop := d.voidForCaller(ctx, h.Order.After, by, reason); stop.Outcome == job.Unavailable {
			stop.Nonce, stop.State, stop.Detail = n, a.State, "it can't run, but its guest's shutdown still can: "+stop.Detail
			return stop
		}
	}

	withoutWait := err == nil && (h.State == "" || !h.hasWait())
	if isCorrupt(err) || withoutWait {
		return a
	}

	if err == nil {
		err = d.keepAfterVoid(ctx, h, by, reason)
	}
	switch _, final := errors.AsType[*RefusedError](err); {
	case err == nil && a.Outcome != job.Voided:
		return d.cfg.Engine.Void(ctx, n, by, reason) // its attempt has ended without effect
	case err == nil || a.Outcome != job.Voided:
		return a
	case final:
		return job.Answer{Outcome: job.Conflict, Nonce: n, State: a.State, Detail: "it can't run, but its guest isn't kept: " + err.Error()}
	}

	detail := "it can't run, but its guest isn't kept yet: " + err.Error()
	return job.Answer{Outcome: job.Unavailable, Nonce: n, State: a.State, Detail: detail, Lasting: refusal.IsLasting(err)}
}

// voidForCaller is the engine's Void. Only the leader can end a claimed attempt, so a standby doesn't call that too late: it may be
// about to take over, and would then run the op.
func (d *Desk) voidForCaller(ctx context.Context, n op.Nonce, by, reason string) job.Answer {
	_, standby := d.leaderEpoch()
	a := d.cfg.Engine.Void(ctx, n, by, reason)
	if standby != nil && a.State == op.StateStarted {
		a.Outcome, a.Detail, a.Lasting = job.Unavailable, standby.Error(), refusal.IsLasting(standby)
	}
	return a
}

// keepAfterVoid keeps the guest of a request whose nonce a caller has voided.
func (d *Desk) keepAfterVoid(ctx context.Context, h History, by, reason string) error {
	g, err := d.initAndLoadGuest(ctx, h)
	if err != nil {
		return err
	}
	draft, err := d.loadDraft(ctx, h)
	if err != nil {
		return err
	}
	keeps, err := h.endsWait(draft, g)
	if err != nil {
		return err
	}
	// The guest's stream may still lack an open request. Withdraw adds it.
	mayBeLacking := h.State == StateOpen && !h.leftGuestAlone(draft, g)
	if !keeps && !mayBeLacking {
		return d.confirmKept(ctx, h)
	}
	_, err = d.withdrawOne(ctx, Caller{Name: by, Voids: true}, h.Made.Nonce, cmp.Or(reason, NoReason))
	return err
}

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
			"to keep it, withdraw that one, or run writ keep", g.Name(), g.Request.Short())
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

// leftGuestAlone reports whether a request has made no guest wait, because it wasn't approved. That is an order to empty the
// recycle bin, or a request that needs a first approval.
func (h History) leftGuestAlone(draft *Drafted, g bin.Guest) bool {
	return !h.wasOrderIn(g) && (h.Order.AtOnce || h.needsApproval(draft, g))
}

// wasOrderIn reports whether a request is or was an order of a guest's newest wait.
func (h History) wasOrderIn(g bin.Guest) bool {
	return g.Request == h.Made.Nonce || slices.Contains(g.Replaced, h.Made.Nonce)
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
	if err == nil {
		d.addWait(ctx, &r, g)
	}
	return r, err
}

// keepGuest keeps a guest for a caller, whichever order it has by then, and ends the requests that the keep bars.
func (d *Desk) keepGuest(ctx context.Context, epoch uint64, g bin.Guest, by Caller, reason string) error {
	// A keep leaves a token on the host, which would halt the service of the new store.
	if err := d.confirmOpen(ctx); err != nil {
		return err
	}
	g, err := d.keeper.Keep(ctx, epoch, g, by.Name, reason)
	if err != nil {
		return err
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
	return nil
}

// prepareKeep adds an open request to its guest's stream if that lacks it. It returns the guest that is kept if the request is
// withdrawn; false if there is none. That is the guest of any request that has made it wait, even if a newer one has replaced it.
func (d *Desk) prepareKeep(ctx context.Context, epoch uint64, h History) (g bin.Guest, keeps bool, err error) {
	if !h.hasWait() {
		return g, false, nil
	}
	if h.State == StateOpen {
		g, err = d.assignOrder(ctx, epoch, h)
	} else {
		g, err = d.initAndLoadGuest(ctx, h)
	}
	var draft *Drafted
	if err == nil {
		draft, err = d.loadDraft(ctx, h)
	}
	if err == nil {
		keeps, err = h.endsWait(draft, g)
	}
	return g, keeps, err
}

// endsWait reports whether withdrawing a request keeps its guest. It returns an error if people would expect that, and it doesn't.
func (h History) endsWait(draft *Drafted, g bin.Guest) (bool, error) {
	other := g.Order.Identity.Other(bin.IdentityIn(h.Order))
	switch {
	case g.State == bin.StateGone:
		// A request that can still run must be voided all the same.
		cannotRun := h.State != StateOpen || h.replacedIn(g) != nil
		if !other && !h.Made.At.After(g.At) && cannotRun {
			return false, keeper.TooLate(g)
		}
	case h.madeWait(draft, g):
		return g.State.Active() || !h.Made.At.After(g.Order.MadeAt), nil // a keep can be repeated
	case !h.Made.At.Before(g.OrderedAt) || other:
	case g.State == bin.StateKept || g.State == bin.StateLeaving:
		return true, nil // it is from an earlier wait, and no newer one can be harmed
	case g.State.Active():
		// This may be a late repetition, which must not end the newer wait.
		return false, refused(reasonNotOpen, "", "this request has ended, but %s waits again, for request %s: "+
			"to keep it, withdraw that one, or run writ keep",
			g.Name(), g.Request.Short())
	}
	return false, nil
}

// initAndLoadGuest reads the stream of a request's guest. After an upgrade, that lacks the guest's order until the leader has
// read the open requests.
func (d *Desk) initAndLoadGuest(ctx context.Context, h History) (bin.Guest, error) {
	g, err := d.keeper.Load(ctx, bin.StreamOf(h.Order.Target))
	if epoch, standby := d.leaderEpoch(); err == nil && g.State == bin.StateNone && standby == nil {
		if err := d.initTermBriefly(ctx, epoch); err != nil {
			return g, err
		}
		return d.keeper.Load(ctx, g.Stream)
	}
	return g, err
}

// madeWait reports whether a request belongs to a guest's newest wait.
func (h History) madeWait(draft *Drafted, g bin.Guest) bool {
	switch {
	case h.wasOrderIn(g):
		return true
	case g.State == bin.StateNone || h.Order.AtOnce:
		return false
	case h.Made.At.Before(g.OrderedAt): // an older version has replaced it
		return h.inBin() && h.Order.SetAside == g.Order.SetAside
	}
	// A request that was made at the same time as the order may never have entered the stream. Without its draft, a person's click
	// looks like a tool's call. When in doubt, the guest is kept.
	mayBeClick := !h.Made.ByAgent && draft == nil
	return mayBeClick || !h.needsApproval(draft, g)
}
