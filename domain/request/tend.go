package request

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

// TendEvery is how often [Desk.Tend] should be called.
const TendEvery = 2 * time.Second

// Tend ends requests whose documents have expired or whose ops have ended, and submits approved ops that could not
// be submitted before, for example because of a crash. It also moves on the guests that wait. It does nothing while
// another instance leads. It reports each new problem of a request once, and the next call tries again.
func (d *Desk) Tend(ctx context.Context) error {
	epoch, err := d.leads()
	if err != nil {
		return nil //nolint:nilerr // another instance does it
	}
	ctx = d.tendedBatch(ctx)
	p, unread := d.policy(ctx) // which reads the ledger
	if unread != nil {
		d.noteDown()
	} else {
		d.lastOutage()
	}
	if err := d.know(ctx, epoch); err != nil {
		return err
	}
	if unread != nil {
		return d.tendRequests(ctx, epoch, 0) // some can end without a policy
	}
	return errors.Join(d.tendRequests(ctx, epoch, p.Serial()), d.tendGuests(ctx, epoch, p.Serial()))
}

func (d *Desk) tendRequests(ctx context.Context, epoch, policy uint64) error {
	var errs []error
	for _, n := range d.due(policy) {
		if ctx.Err() != nil {
			break
		}
		if err := d.tend(ctx, epoch, n); err != nil && d.note(n, err.Error()) {
			errs = append(errs, fmt.Errorf("request %s: %w", n.Short(), err))
		}
	}
	return errors.Join(errs...)
}

// An op can be voided, or run with signatures that were collected elsewhere, without the desk. So each open request is
// checked regularly, at most maxAgain at a time.
const (
	lookAgain        = 10 * time.Second
	lookAgainWaiting = 40 * time.Second // at the order of a guest that waits
	maxAgain         = 100
)

// due returns the requests to check: those that have expired, those whose op may be on record, those whose signatures
// may be enough by the present policy, and some of the others.
func (d *Desk) due(serial uint64) []op.Nonce {
	now := d.cfg.Clock.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	var due []op.Nonce
	again := 0
	for n, p := range d.places {
		switch {
		case p.ended && !now.Before(p.until):
			delete(d.places, n)
		case !p.ended && (p.doubtful || !p.inBin && !now.Before(p.expiresAt) || now.Before(p.expiresAt) && p.signed && !p.hasWait && !now.Before(p.next) && (p.judged == 0 || p.judged != serial)):
			p.looked = now
			due = append(due, n)
		case !p.ended && p.events > 0 && again < maxAgain && now.Sub(p.looked) >= lookAgain && (!p.entered || now.Sub(p.looked) >= lookAgainWaiting):
			again++ // maps have a random order, so each request gets its turn
			p.looked = now
			due = append(due, n)
		}
	}
	slices.Sort(due)
	return due
}

func (d *Desk) tend(ctx context.Context, epoch uint64, n op.Nonce) error {
	// Hundreds of guests can wait for weeks. Their streams report their own changes, so only a void or a foreign op is news.
	if p := d.remembered(n); p.entered && !p.doubtful {
		if o, err := d.loadOp(ctx, n); err == nil && o.State == op.Absent {
			return nil
		}
	}
	h, err := d.load(ctx, n)
	switch {
	case errors.Is(err, ErrNotFound):
		d.free(n) // the ledger had not confirmed it
		return nil
	case err != nil:
		return err
	}
	d.keep(h)
	if h.State != StateOpen {
		return nil
	}
	d.remember(n, func(p *place) { p.doubtful, p.entered = false, false }) // its op is checked now
	if h.hasWait() {
		return d.tendWait(ctx, epoch, h)
	}
	if !d.cfg.Clock.Now().Before(h.Order.ExpiresAt) {
		return d.expire(ctx, epoch, h)
	}
	if h, _, err = d.close(ctx, epoch, n); err != nil {
		return err
	}
	_, err = d.submit(d.approvedBatch(ctx, h), epoch, h)
	return err
}

// tendWait is tend for a request whose guest waits. The guest's stream submits its op.
func (d *Desk) tendWait(ctx context.Context, epoch uint64, h History) error {
	n := h.Made.Nonce
	g, err := d.enter(ctx, epoch, h)
	if err != nil {
		return err
	}
	own, now := g.Request == n, d.cfg.Clock.Now()
	_, halted := d.takes() // the clock may be wrong
	switch {
	case !now.Before(h.Order.ExpiresAt) && (!own || !h.inBin()):
		err = d.expire(ctx, epoch, h)
	case !own && h.inBin() && !h.Order.AtOnce && len(h.Approvals) == 0 && now.Sub(h.Made.At) >= firstApproval && halted == nil:
		err = d.void(ctx, n, bin.ByBin, notApproved)
	}
	if err != nil {
		return err
	}
	_, o, err := d.close(ctx, epoch, n)
	if err == nil && own && o.State == op.StateVoided && g.State.Active() && g.State != bin.StateLeaving {
		d.wake(g.Stream) // a standby may have voided it
	}
	if err == nil {
		d.note(n, "")
		d.remember(n, func(p *place) {
			p.entered = own && h.Order.Target.Guest != nil && (g.State == bin.StateWaiting || g.InBin() && g.State != bin.StateEntering)
		})
	}
	return err
}

// expire ends a request whose document has expired. If its approvals were ever enough, the op's claim may still be on its way
// to the ledger. Then it voids the nonce first, which either precedes the claim or finds it. An op on record can't start
// again after that time. It isn't voided, because that would leave its guest protected.
func (d *Desk) expire(ctx context.Context, epoch uint64, h History) error {
	closed, _, err := d.close(ctx, epoch, h.Made.Nonce)
	if err != nil || closed.State != StateOpen {
		return err
	}
	submitted, err := d.mayHaveBeenSubmitted(ctx, h)
	if err != nil {
		return err
	}
	if submitted {
		if err := d.void(ctx, h.Made.Nonce, byExpiry, "its request has expired"); err != nil {
			return err
		}
		_, _, err := d.close(ctx, epoch, h.Made.Nonce)
		return err
	}
	_, err = d.update(ctx, h.Made.Nonce, func(now History) (Event, error) {
		if now.events() != h.events() {
			return nil, nil // the next Tend counts the new signature first
		}
		return &Expired{Header: d.header(now, now.Made.Nonce, epoch)}, nil
	})
	return err
}
