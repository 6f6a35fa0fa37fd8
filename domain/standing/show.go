package standing

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// A State is the state of a standing order.
type State string

// The states. Clients can only order ops under an active one.
const (
	StateActive  State = "active"
	StateFrozen  State = "frozen"  // like all others
	StateLater   State = "later"   // not valid yet
	StateRefused State = "refused" // the newest policy rejects it
	StateExpired State = "expired" // or replaced; guests in the recycle bin are still destroyed when due
	StateVoid    State = "void"
)

// A Shown is a standing order for display.
type Shown struct {
	Nonce op.Nonce
	State State
	Why   string // the reason for a state other than active, or why the policy rejects some classes of an active order

	Order    signedop.StandingOrder
	Digest   op.Digest
	Envelope []byte
	Signers  []op.Signer // whose signatures counted when it was added
	AddedAt  time.Time
	AddedBy  string
	VoidedAt time.Time
	// Overruled says which of its removals other orders decide. It is zero if they decide none.
	Overruled gate.Overruling
	// Unreachable says why no call belongs to its client. It is empty if one can, or the order has ended.
	Unreachable op.Obstacle
	// RenewedBy is the newer order with undo that replaces this one, now or from a later day; empty if there is none.
	RenewedBy op.Nonce
	// Lapse says when the policy stops accepting the order. It is nil if no such time is known, or the order is void or expired.
	Lapse *gate.Lapse

	// Lifts lists the guests in the order's Kept that people haven't kept again since. Only Get sets it.
	Lifts []signedop.GuestIdentity

	Used int // ops that were counted
	// Limits are the order's, with what is left of each.
	Limits   []LimitLeft
	LastUsed time.Time // zero if it never was

	recorded gate.RecordedOrder
}

// A LimitLeft is a limit, and how many ops it still allows now.
type LimitLeft struct {
	signedop.Limit

	Left int
}

// Get returns a standing order.
func (rd *Reader) Get(ctx context.Context, order op.Nonce) (Shown, error) {
	r, err := rd.cfg.Book.Registry(ctx)
	if err != nil {
		return Shown{}, unavailable("%v", err)
	}
	if !r.lists(order) {
		return Shown{}, ErrNotFound
	}
	h, err := rd.cfg.Book.History(ctx, order)
	switch {
	case err != nil:
		return Shown{}, unavailable("%v", err)
	case h.Made == nil:
		return Shown{}, ErrNotFound
	}
	p, unknown := rd.cfg.Policies.Current(ctx)
	s, err := rd.show(ctx, rd.cfg.Book.History, h, r, p, unknown)
	if err == nil && s.State != StateVoid && s.State != StateExpired {
		s.Overruled = rd.overrulingOf(ctx, s, p)
	}
	s.Lifts = rd.stillLifted(ctx, s.Order)
	return s, err
}

// List returns all standing orders, newest first, and whether they are frozen.
func (rd *Reader) List(ctx context.Context) ([]Shown, Freeze, error) {
	r, err := rd.cfg.Book.Registry(ctx)
	if err != nil {
		return nil, Freeze{}, unavailable("%v", err)
	}
	all, err := rd.list(ctx, r, r.Orders)
	return all, freezeOf(r), err
}

// ListRecent is List without the orders that ended over 30 days ago, and no longer affect any other. It counts those.
func (rd *Reader) ListRecent(ctx context.Context) (_ []Shown, older int, _ Freeze, _ error) {
	r, err := rd.cfg.Book.Registry(ctx)
	if err != nil {
		return nil, 0, Freeze{}, unavailable("%v", err)
	}
	recent := rd.cfg.Book.recent(ctx, r)
	all, err := rd.list(ctx, r, recent)
	return all, len(r.Orders) - len(recent), freezeOf(r), err
}

func (rd *Reader) list(ctx context.Context, r Registry, orders []*Listed) ([]Shown, error) {
	p, unknown := rd.cfg.Policies.Current(ctx)
	all, read := make([]Shown, 0, len(orders)), rd.cfg.Book.readOnce()
	for _, listed := range slices.Backward(orders) {
		h, err := read(ctx, listed.Order)
		if err != nil {
			return nil, unavailable("%v", err)
		}
		if h.Made == nil {
			continue
		}
		s, err := rd.show(ctx, read, h, r, p, unknown)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	overruled := rd.situationOf(all, p).Overrulings()
	for i := range all {
		all[i].Overruled = overruled[all[i].Nonce]
	}
	return all, nil
}

func (rd *Reader) show(ctx context.Context, read historyReader, h History, r Registry, p *gate.Policy, unknown error) (Shown, error) {
	renewals, err := rd.cfg.Book.lineageOf(ctx, read, r, h)
	if err != nil {
		return Shown{}, unavailable("%v", err)
	}

	now := rd.cfg.Clock.Now()
	doc := h.Order.Unverified()
	s := Shown{
		Nonce: doc.Nonce, State: StateActive, Order: doc, Digest: h.Order.Digest(), Envelope: h.Order.Raw(),
		Signers: h.Made.Signers, AddedAt: h.Made.At, AddedBy: h.Made.SubmittedBy, Used: len(h.Uses), recorded: h.recorded(),
	}
	s.VoidedAt = s.recorded.VoidedAt
	s.RenewedBy, _ = renewals.renewedBy()
	if len(h.Uses) > 0 {
		s.LastUsed = h.Uses[len(h.Uses)-1].At
	}
	for _, l := range doc.Limits {
		s.Limits = append(s.Limits, LimitLeft{l, renewals.left(h, l, now)})
	}

	record := recordOf(h, r)
	switch {
	case record.Voided != "":
		s.State, s.Why = StateVoid, "taken back "+record.Voided
	case !now.Before(doc.ExpiresAt):
		s.State, s.Why = StateExpired, "expired at "+doc.ExpiresAt.Format(time.RFC3339)
	case renewals.whyReplaced(now).Exists():
		s.State, s.Why = StateExpired, renewals.whyReplaced(now).String()
	case record.Frozen != "":
		s.State, s.Why = StateFrozen, "all standing orders are frozen "+record.Frozen
	case unknown != nil:
		s.State, s.Why = StateRefused, fmt.Sprintf("the policy can't be read here: %v", unknown)
	default:
		if a := gate.AcceptStandingOrder(now, p, rd.cfg.Identity.Site, h.Order); !a.Accepted() {
			s.State, s.Why = StateRefused, a.Detail
		} else if now.Before(doc.NotBefore) {
			s.State, s.Why = StateLater, "valid from "+doc.NotBefore.Format(time.RFC3339)
		}
	}

	if s.State != StateVoid && s.State != StateExpired {
		s.Unreachable = rd.cfg.Unreachable(doc.Client)
	}
	if unknown == nil && s.State != StateVoid && s.State != StateExpired {
		s.Lapse = p.LapseOf(now, rd.cfg.Identity.Site, h.Order)
	}
	if l := s.Lapse; l.HasHappened() && s.State != StateFrozen {
		s.State, s.Why = StateRefused, l.Explanation()
		if l.StillAllows != "" && !now.Before(doc.NotBefore) {
			s.State = StateActive
		}
	}
	return s, nil
}

// PolicyEffects describes what a change of the policy did to the standing orders that were in force at its time.
func (b *Book) PolicyEffects(ctx context.Context, at time.Time, before, after *gate.Policy) (sentences []string, _ error) {
	r, err := b.Registry(ctx)
	if err != nil {
		return nil, err
	}

	for _, l := range r.Orders {
		h, err := b.History(ctx, l.Order)
		if err != nil {
			return sentences, err
		}
		if h.Made == nil || h.Made.At.After(at) || h.endsAt().Before(at) {
			continue
		}

		c := gate.ChangeOfStandingOrder(at, before, after, h.Order)
		if c == nil {
			continue
		}
		renewals, _ := b.lineageOf(ctx, b.History, r, h) // after an error, a replaced order is named too
		if renewals.whyReplaced(at).Exists() {
			continue
		}

		verb := "allows more"
		if c.Ends {
			verb = "has ended"
		}
		sentences = append(sentences, fmt.Sprintf("Standing order %s of %s %s: %s.", l.Order.Short(), l.Client, verb, c.What))
	}
	return sentences, nil
}

func notThisFreeze(r Registry, ends uint64) string {
	switch {
	case !r.IsFrozen():
		return "freeze: the standing orders are not frozen"
	case r.Frozen.Freeze > ends:
		return fmt.Sprintf("freeze: it ends freeze %d, but they were frozen again %s: see why, and sign for freeze %d",
			ends, byWhom(r.Frozen.By, r.Frozen.Reason, r.Frozen.At), r.Frozen.Freeze)
	}
	return fmt.Sprintf("freeze: there was no freeze %d; the present one is %d", ends, r.Frozen.Freeze)
}

// PeriodInWords returns a limit's period for a sentence: "per day" for 1d, and "in 14 days" for 14d.
func PeriodInWords(per string) string {
	if d, err := text.ParseDuration(per); err == nil {
		per = text.DurationInWords(d)
	}
	if per == "1 day" || per == "1 hour" {
		return "per " + per[len("1 "):]
	}
	return "in " + per
}
