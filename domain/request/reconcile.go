package request

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request/internal/batch"
)

// ReconcileEvery is how often [Desk.Reconcile] should be called.
const ReconcileEvery = 2 * time.Second

// Reconcile ends requests whose documents have expired or whose ops have ended, and submits approved ops that could not
// be submitted before, for example because of a crash. It also moves on the guests that wait. It does nothing while
// another instance leads. It reports each new problem of a request once, and the next call tries again.
func (d *Desk) Reconcile(ctx context.Context) error {
	d.halt() // notes when a halt began
	epoch, err := d.leaderEpoch()
	if err != nil {
		return nil //nolint:nilerr // another instance does it
	}
	ctx = batch.Since(ctx, d.cfg.Clock.Now())
	p, unread := d.policy(ctx) // which reads the ledger
	if unread == nil {
		unread = d.cfg.Service.CheckViews()
	}
	if unread != nil {
		d.keeper.MarkDown()
	} else {
		d.keeper.Heartbeat()
	}
	if err := d.initTerm(ctx, epoch); err != nil {
		return err
	}
	if unread != nil {
		return d.reconcileRequests(ctx, epoch, 0) // some can end without a policy
	}
	d.wakeVoided(ctx)
	err = errors.Join(d.reconcileRequests(ctx, epoch, p.Serial()), d.keeper.Reconcile(ctx, epoch, p.Serial()))
	d.recheckScopes(ctx, p.Serial())
	return err
}

func (d *Desk) reconcileRequests(ctx context.Context, epoch, policy uint64) error {
	var errs []error
	for _, n := range d.takeDueRequests(policy) {
		if ctx.Err() != nil {
			break
		}
		if d.reconcileAside(ctx, epoch, n) {
			continue
		}
		if err := d.reconcileRequest(ctx, epoch, n); err != nil && d.setProblem(n, op.Because(err.Error())) {
			errs = append(errs, fmt.Errorf("request %s: %w", n.Short(), err))
		}
	}
	return errors.Join(errs...)
}

// An op can be voided, or run with signatures that were collected elsewhere, without the desk. So each open request is
// checked regularly, at most maxRechecks at a time.
const (
	recheckEvery        = 10 * time.Second
	recheckWaitingEvery = 40 * time.Second // for the order of a waiting guest
	maxRechecks         = 100
)

// takeDueRequests returns the requests to check, and marks them as checked: those that have expired, those whose op may be on
// record, those whose signatures may be enough by the present policy, and some of the others.
func (d *Desk) takeDueRequests(serial uint64) []op.Nonce {
	now := d.cfg.Clock.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	var due []op.Nonce
	rechecks := 0
	for n, entry := range d.cache {
		switch {
		case entry.ended && !now.Before(entry.countsUntil):
			delete(d.cache, n)
		case entry.ended:
		case entry.dirty, !entry.inBin && !now.Before(entry.expiresAt), entry.mayBeReady(serial, now):
			entry.checkedAt = now
			due = append(due, n)
		case rechecks < maxRechecks && entry.needsRecheck(now):
			rechecks++ // maps have a random order, so each request gets its turn
			entry.checkedAt = now
			due = append(due, n)
		}
	}
	slices.Sort(due)
	return due
}

// mayBeReady reports whether the op may have to be submitted now, under the policy with a serial.
func (entry *cacheEntry) mayBeReady(serial uint64, now time.Time) bool {
	inTime := now.Before(entry.expiresAt) && !now.Before(entry.submitAt)
	knownTooFew := entry.tooFewUnder != 0 && entry.tooFewUnder == serial
	mayBeApproved := entry.hasApprovals && !knownTooFew
	return inTime && mayBeApproved && !entry.hasWait
}

// needsRecheck reports whether the request's regular check is due.
func (entry *cacheEntry) needsRecheck(now time.Time) bool {
	age := now.Sub(entry.checkedAt)
	interval := recheckEvery
	if entry.isGuestOrder {
		interval = recheckWaitingEvery
	}
	return entry.events > 0 && age >= interval
}

func (d *Desk) reconcileRequest(ctx context.Context, epoch uint64, n op.Nonce) error {
	// Hundreds of guests can wait for weeks. Their streams report their own changes, so only a void or a foreign op is news.
	if entry := d.cachedRequest(n); entry.isGuestOrder && !entry.dirty {
		if o, err := d.loadOp(ctx, n); err == nil && o.State == op.Absent {
			return nil
		}
	}

	h, err := d.load(ctx, n)
	switch {
	case errors.Is(err, ErrNotFound):
		d.releaseQuota(n) // the ledger had not confirmed it
		return nil
	case err != nil:
		return err
	}

	d.updateCache(h)
	if h.State != StateOpen {
		return nil
	}

	d.editCacheEntry(n, func(entry *cacheEntry) { entry.dirty, entry.isGuestOrder = false, false }) // its op is checked now
	if h.hasWait() {
		return d.reconcileWaiting(ctx, epoch, h)
	}
	if !d.cfg.Clock.Now().Before(h.Order.ExpiresAt) {
		return d.expire(ctx, epoch, h)
	}

	if h, _, err = d.endIfDue(ctx, epoch, n); err != nil {
		return err
	}
	_, err = d.submit(d.approvedBatch(ctx, h), epoch, h)
	return err
}

// reconcileWaiting is reconcileRequest for a request whose guest waits. The guest's stream submits its op.
func (d *Desk) reconcileWaiting(ctx context.Context, epoch uint64, h History) error {
	n := h.Made.Nonce
	g, err := d.assignOrder(ctx, epoch, h)
	if err != nil {
		return err
	}

	own, now := g.Request == n, d.cfg.Clock.Now()
	_, halted := d.acceptingEpoch() // the clock may be wrong
	awaitsFirstApproval := h.inBin() && !h.Order.AtOnce && h.lacksApproval()
	timedOut := now.Sub(h.Made.At) >= firstApprovalTimeout && halted == nil
	switch {
	case !now.Before(h.Order.ExpiresAt) && (!own || !h.inBin()):
		err = d.expire(ctx, epoch, h)
	case !own && awaitsFirstApproval && timedOut:
		err = d.void(ctx, n, op.No{By: bin.ByBin, Reason: notApproved})
	}
	if err != nil {
		return err
	}

	_, o, err := d.endIfDue(ctx, epoch, n)
	stillWaits := own && g.State.Active() && g.State != bin.StateLeaving
	if err == nil && stillWaits && o.State == op.StateVoided {
		d.keeper.Wake(g.Stream) // a standby may have voided it
		if o.Voided.VoidedBy == byRestore && g.State != bin.StateStranded {
			_ = d.keeper.Refresh(ctx, epoch, g.Stream) // people may have kept it since the backup; the daily look also finds that
		}
	}

	if err == nil {
		d.setProblem(n, op.Obstacle{})
		enteredBin := g.InBin() && g.State != bin.StateEntering
		keeperDrives := g.State == bin.StateWaiting || enteredBin
		d.editCacheEntry(n, func(entry *cacheEntry) { entry.isGuestOrder = own && h.Order.Target.Guest != nil && keeperDrives })
	}
	return err
}

// expire ends a request whose document has expired. If its approvals were ever enough, the op's claim may still be on its way
// to the ledger. Then it voids the nonce first, which either precedes the claim or finds it. An op on record can't start
// again after that time. It isn't voided, because that would leave its guest protected.
func (d *Desk) expire(ctx context.Context, epoch uint64, h History) error {
	closed, _, err := d.endIfDue(ctx, epoch, h.Made.Nonce)
	if err != nil || closed.State != StateOpen {
		return err
	}
	submitted, err := d.mayHaveBeenSubmitted(ctx, h)
	if err != nil {
		return err
	}
	if submitted {
		if err := d.void(ctx, h.Made.Nonce, op.No{By: byExpiry, Reason: "its request has expired"}); err != nil {
			return err
		}
		_, _, err := d.endIfDue(ctx, epoch, h.Made.Nonce)
		return err
	}
	_, err = d.update(ctx, h.Made.Nonce, func(now History) (Event, error) {
		if now.events() != h.events() {
			return nil, nil // the next Reconcile counts the new signature first
		}
		return &Expired{Header: d.header(now, now.Made.Nonce, epoch)}, nil
	})
	return err
}
