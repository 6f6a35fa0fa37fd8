package request

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// This file finds the orders that people mean if their no only names a guest.

// presenceTimeout limits how long the host can delay such a no.
const presenceTimeout = 2 * time.Second

// Declinable returns the orders for the guests with a name or VMID that are queued or running, or can be repeated. It omits open
// requests, and orders that the caller may not see or decline.
func (d *Desk) Declinable(ctx context.Context, by Caller, guest string) ([]Status, error) {
	search := d.newOrderSearch(by, guest)
	nonces, err := search.list(ctx)
	if err != nil {
		return nil, unavailable("the guest's calls and operations can't be listed: %v", err)
	}

	var found []Status
	for _, n := range nonces {
		o, err := search.read(ctx, n)
		isWanted := false
		if err == nil {
			isWanted, err = search.isDeclinable(ctx, o)
		}

		switch {
		case isCorrupt(err), isForbidden(err):
		case err != nil:
			return nil, unavailable("an order can't be read: %v", journal.Redact(n, err))
		case isWanted:
			found = append(found, o.status)
		}
	}
	return found, nil
}

// An orderSearch looks at a guest's orders for one caller.
type orderSearch struct {
	desk  *Desk
	by    Caller
	guest string                    // a name or a VMID
	seen  map[op.Guest]*op.Observed // nil if the host hasn't answered
}

// A foundOrder has its Call even if it has a request or an op.
type foundOrder struct {
	Streams

	status Status
}

func (d *Desk) newOrderSearch(by Caller, guest string) *orderSearch {
	return &orderSearch{desk: d, by: by, guest: guest, seen: make(map[op.Guest]*op.Observed)}
}

// list reads the unfinished orders first, so that it can't miss one that ends meanwhile.
func (s *orderSearch) list(ctx context.Context) ([]op.Nonce, error) {
	unfinished, err := s.desk.cfg.Views.UnfinishedOn(ctx, func(t op.Target) bool { return t.Guest != nil }) // a target doesn't show the name
	if err != nil {
		return nil, err
	}

	others, err := s.listUnsuccessful(ctx)
	isListed := func(n op.Nonce) bool { return slices.Contains(unfinished, n) }
	return slices.Concat(unfinished, slices.DeleteFunc(others, isListed)), err
}

func (s *orderSearch) listUnsuccessful(ctx context.Context) ([]op.Nonce, error) {
	cfg := s.desk.cfg
	return cfg.Views.Unsuccessful(ctx, s.guest, cfg.Clock.Now().Add(-gate.MaxLifetime))
}

func (s *orderSearch) read(ctx context.Context, n op.Nonce) (*foundOrder, error) {
	in, err := s.desk.loader().Load(ctx, n)
	if err != nil {
		return nil, err
	}
	if in.Call, err = s.desk.callOf(ctx, n); err != nil {
		return nil, err
	}
	if !in.Exists() {
		return nil, ErrNotFound
	}
	return &foundOrder{Streams: in, status: StatusOf(in, nil, s.desk.cfg.Clock.Now())}, nil
}

func (s *orderSearch) isDeclinable(ctx context.Context, o *foundOrder) (bool, error) {
	if !s.by.ReadsAll && (o.Request.Made == nil || !s.by.owns(o.Request)) {
		return false, nil
	}

	g := o.status.Target.Guest
	isOnGuest := g != nil && (strconv.Itoa(g.VMID) == s.guest || strings.EqualFold(o.status.Name, s.guest))
	if !isOnGuest || o.Op.Keyless() || o.status.Phase == PhaseWaiting {
		return false, nil
	}

	if o.status.IsOver() {
		if !o.mayComeAgain(s.desk.cfg.Clock.Now()) || o.isHalfDoneWithoutLoss() {
			return false, nil
		}
		if superseded, err := s.isSuperseded(ctx, o); superseded || err != nil {
			return false, err
		}
		if !s.isOnPresentGuest(ctx, o) {
			return false, nil
		}
	}
	return true, s.checkDecline(ctx, o)
}

// checkDecline returns why the caller may not decline an order.
func (s *orderSearch) checkDecline(ctx context.Context, o *foundOrder) error {
	if o.Request.Made != nil {
		return s.desk.checkDecline(ctx, s.by, o.Request)
	}
	return s.desk.checkDeclineOrder(ctx, s.by, o.status)
}

// mayComeAgain reports whether a no to an order that is over would still prevent something. The repeat of a call that has expired goes
// to people anyway.
func (o *foundOrder) mayComeAgain(now time.Time) bool {
	s := o.status
	switch {
	case s.canBeRepeated():
		return !hasPassed(o.RepeatableUntil(), now)
	case s.Guest == bin.StateStranded || s.Guest == bin.StateDestroying: // a no keeps that guest
		return s.Outcome == OutcomeFailed && s.ReplacedBy == ""
	}
	return o.isUndeclinedSpentCall() && s.Outcome != OutcomeExpired
}

// isHalfDoneWithoutLoss reports whether an order that takes no data has failed for good, such as a shutdown that timed out. A no to it
// would only report that it is too late.
func (o *foundOrder) isHalfDoneWithoutLoss() bool {
	return o.Op.State == op.StateFailed && !bin.CanBeHeld(o.Op.Started.Intent)
}

// isUndeclinedSpentCall reports whether a tool's call has ended for good without success, and no other caller has said no to it. It
// ignores an order whose guest has waited, because only a keep bars its repeats.
func (o *foundOrder) isUndeclinedSpentCall() bool {
	isToolsOrder := o.Call != nil && !o.Op.Keyless()
	endedWithoutSuccess := o.Op.Spent() && o.Op.State != op.StateSucceeded
	guestHasWaited := o.status.Guest != ""
	if !isToolsOrder || !endedWithoutSuccess || guestHasWaited {
		return false
	}

	isOthers := func(no op.LateNo) bool { return no.By != o.Call.Client }
	isVoidedByOther := o.status.EndedBy != "" && o.status.EndedBy != o.Call.Client
	return !isVoidedByOther && !slices.ContainsFunc(o.LateNoes, isOthers)
}

// isSuperseded reports whether a tool's repeat has run, or takes the no in this order's place. An approved writ can be submitted
// again, so that needs its own no.
func (s *orderSearch) isSuperseded(ctx context.Context, o *foundOrder) (bool, error) {
	if o.Call == nil {
		return false, nil
	}
	repeats, err := s.desk.cfg.Views.Repeats(ctx, o.Call.Client, o.Op.Nonce)
	if err != nil {
		return false, err
	}

	isApproved := !o.RepeatableUntil().IsZero()
	for _, n := range repeats {
		repeat, err := s.read(ctx, n)
		if isCorrupt(err) || errors.Is(err, ErrNotFound) {
			continue
		} else if err != nil {
			return false, err
		}

		how := repeat.status.Outcome
		takesTheNo := repeat.Op.Started != nil || how == OutcomeDeclined || repeat.status.Phase == PhaseWaiting
		if how == OutcomeSucceeded || repeat.isHalfDoneWithoutLoss() || (takesTheNo && !isApproved) {
			return true, nil
		}
	}
	return false, nil
}

// isOnPresentGuest reports whether an order's guest may still exist. A no must work without the host, so in doubt it does.
func (s *orderSearch) isOnPresentGuest(ctx context.Context, o *foundOrder) bool {
	target := o.status.Target
	if target.Guest == nil || s.desk.opThatDestroyedGuest(ctx, target, o.status.OrderedAt) != "" {
		return false
	}

	switch seen := s.readGuest(ctx, target); {
	case seen == nil:
		return true
	case !seen.Found:
		return false
	case o.Call != nil && o.Call.Guest != nil:
		return o.Call.Guest.Compare(client.GuestOf(*seen)) != op.MatchOther
	default:
		doc, _ := o.document()
		return !bin.IdentityIn(doc).Other(bin.IdentityOf(*seen))
	}
}

// readGuest asks the host once for each guest. It returns nil if that fails.
func (s *orderSearch) readGuest(ctx context.Context, t op.Target) *op.Observed {
	if seen, isRead := s.seen[*t.Guest]; isRead {
		return seen
	}

	ctx, cancel := context.WithTimeout(ctx, presenceTimeout)
	defer cancel()

	s.seen[*t.Guest] = nil
	if seen, err := s.desk.cfg.Host.ReadGuest(ctx, t); err == nil {
		s.seen[*t.Guest] = &seen
	}
	return s.seen[*t.Guest]
}
