package request

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// unfinishedTimeout limits how long a view that is being rebuilt can delay a keep.
const unfinishedTimeout = 3 * time.Second

// A sweep declines the orders that could take data from a guest. It goes on after an error, so that one order shields no other.
type sweep struct {
	desk   *Desk
	by     Caller
	vmid   int
	reason string
	waits  bool // the guest waits, so its keep bars every order that isn't under way

	stopped map[op.Nonce]bool // the orders that could still run, and now can't

	declined Request // one of the orders, if there were any
	failed   error   // the first, unless another one came too late
	unlisted error   // why orders that can run again may be left
}

// initTerm loads the open requests. After a start without views, it waits for their view: if the keep gave up just before that is
// built, the next approval would run the request.
func (s *sweep) initTerm(ctx context.Context, epoch uint64) {
	brief, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()

	s.failed = s.desk.initTerm(brief, epoch)
	if s.failed == nil {
		return
	}

	s.declineOpen(ctx) // the ops in flight don't wait for that view
	if s.desk.cfg.Views.AwaitRequests(brief) == nil {
		s.failed = s.desk.initTerm(brief, epoch)
	}
}

func (s *sweep) run(ctx context.Context) {
	s.declineOpen(ctx)
	if s.waits {
		return
	}

	// This comes second, because it is slower, and an open order can become one of these.
	cfg := s.desk.cfg
	attempted, err := cfg.Views.Attempted(ctx, s.vmid, cfg.Clock.Now().Add(-gate.MaxLifetime))
	if err != nil {
		s.unlisted = unavailable("an order that has failed without effect can run again, and such orders can't be listed: %v. "+
			"If you know of one, cancel it with writ void", err)
	}
	s.declineEach(ctx, attempted)

	if len(attempted) > 0 || s.declined.Nonce != "" { // a tool may have repeated its call as a new order before the void
		s.declineOpen(ctx)
	}

	if s.markSpent(ctx) { // last, because any other order can become one of these
		s.declineOpen(ctx)
	}
}

// markSpent says no to the spent calls of tools, so that their repeats go to people. It reports whether there were any. These orders
// can't run, so an error doesn't fail the keep.
func (s *sweep) markSpent(ctx context.Context) (marked bool) {
	listing, cancel := context.WithTimeout(ctx, unfinishedTimeout)
	defer cancel()
	search := s.desk.newOrderSearch(s.by, strconv.Itoa(s.vmid))
	nonces, _ := search.listUnsuccessful(listing)

	for _, n := range nonces {
		o, err := search.read(ctx, n)
		if err != nil || !o.isUndeclinedSpentCall() || !s.takesData(o.status) {
			continue
		}
		if search.checkDecline(ctx, o) != nil || s.desk.hasSuccessfulRepeat(ctx, o.Call) || !search.isOnPresentGuest(ctx, o) {
			continue
		}

		a := s.desk.voidForCaller(ctx, n, s.by.no(s.reason))
		if a.Outcome != job.Voided && a.Outcome != job.Failed {
			continue
		}

		marked = true
		if s.declined.Nonce == "" {
			s.declined = declinedOrder(o.status)
		}
	}
	return marked
}

func (s *sweep) takesData(order Status) bool {
	return order.Target.Owner() == s.vmid && bin.CanBeHeld(op.Intent{Class: order.Class, Target: order.Target})
}

// danger returns an error if an op is taking the guest's data, or if the sweep may have missed an order that can run again.
func (s *sweep) danger() error {
	if isTooLate(s.failed) {
		return s.failed
	}
	return s.unlisted
}

// foundNothing reports whether the sweep has neither declined an order nor failed to.
func (s *sweep) foundNothing() bool { return s.declined.Nonce == "" && s.failed == nil }

// declineOpen declines the gateway's open calls, the ops in flight and the open requests.
func (s *sweep) declineOpen(ctx context.Context) {
	nonces := s.listUnfinished(ctx)
	if !s.waits { // last, because a call can become a request
		nonces = append(nonces, s.openRequests()...)
	}
	s.declineEach(ctx, nonces)
}

func (s *sweep) openRequests() []op.Nonce {
	return s.desk.cachedOpenRequests(func(entry *cacheEntry) bool { return entry.owner == s.vmid })
}

// countEnded counts those of some requests as stopped that are no longer open.
func (s *sweep) countEnded(requests []op.Nonce) {
	open := s.openRequests()
	for _, n := range requests {
		if !slices.Contains(open, n) {
			s.stopped[n] = true
		}
	}
}

// finishDeclined ends the wait of the declined order's volume, if it has one, and returns that order.
func (s *sweep) finishDeclined(ctx context.Context, epoch uint64) Request {
	r := s.declined
	if r.Wait == nil || r.OrderStatus().Incomplete || s.by.RecordOnly {
		return r
	}

	_, _ = s.desk.keeper.Advance(ctx, epoch, bin.StreamOf(r.Status.Target)) // the request shows why that has failed
	if now, err := s.desk.reload(ctx, r.Nonce); err == nil && now.Wait != nil {
		return now
	}
	return r
}

func (s *sweep) listUnfinished(ctx context.Context) []op.Nonce {
	ctx, cancel := context.WithTimeout(ctx, unfinishedTimeout)
	defer cancel()

	nonces, err := s.desk.cfg.Views.UnfinishedOn(ctx, func(t op.Target) bool { return t.Owner() == s.vmid })
	if err != nil && s.failed == nil {
		s.failed = unavailable("the calls and operations can't be listed: %v. If you know of one, cancel it with writ void", err)
	}
	return nonces
}

func (s *sweep) declineEach(ctx context.Context, nonces []op.Nonce) {
	for _, n := range nonces {
		switch err := s.decline(ctx, n); {
		case isCorrupt(err): // such an order can't run
		case isTooLate(err) && !isTooLate(s.failed): // no other error may hide that an op is taking data
			s.failed = err
		default:
			s.failed = cmp.Or(s.failed, err)
		}
	}
}

func (s *sweep) decline(ctx context.Context, n op.Nonce) error {
	order, err := s.desk.Status(ctx, Caller{ReadsAll: true}, n)
	if err != nil {
		return err
	}

	canRun := !order.IsOver() || order.canBeRepeated()
	endsWithKeep := s.waits && order.Guest != ""
	if !s.takesData(order) || !canRun || endsWithKeep {
		return nil
	}

	// A sweep never waits for the host, or one order would delay the others, and the keep itself. So a running attempt is too late
	// for it, even if that is about to fail. finishDeclined asks the host afterwards.
	by := s.by
	by.RecordOnly = true

	declined, err := s.desk.withdrawOne(ctx, by, n, s.reason)
	switch {
	case isForbidden(err) && s.desk.hasExpiredSinceFailure(ctx, n):
		return nil
	case err != nil:
		return err
	case order.IsOver() && s.desk.laterDestroy(ctx, n) != "":
		return nil // it is void, and the keep may be about the VMID's next guest
	}

	s.stopped[n] = true
	if s.declined.Status == nil || s.declined.Status.Remedy == "" { // people must read of a protection that a void has left
		s.declined = declined
	}
	return nil
}

// isForbidden reports whether a caller may not decline an order, or not even see it.
func isForbidden(err error) bool {
	no, isRefused := errors.AsType[*RefusedError](err)
	return errors.Is(err, ErrNotFound) || (isRefused && no.Reason == reasonScopeMissing)
}

// hasExpiredSinceFailure reports whether the record proves that a failed order can't be repeated any more.
func (d *Desk) hasExpiredSinceFailure(ctx context.Context, n op.Nonce) bool {
	in, err := d.loader().Load(ctx, n)
	return err == nil && hasPassed(in.RepeatableUntil(), d.cfg.Clock.Now())
}
