package request

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A Query selects requests for a list.
type Query struct {
	State State  // empty: of every state
	After string // Next of the previous page; empty: the first page
	Limit int    // 0: 50; 200 at most
}

// Default and maximum number of requests on a page.
const (
	DefaultPage = 50
	MaxPage     = 200
)

// A Page is a page of a list: open requests first, then the newest. A request that ends meanwhile may be on two pages.
type Page struct {
	Requests []Request
	Next     string // for Query.After; empty on the last page
}

// Get returns a request that the caller may see.
func (d *Desk) Get(ctx context.Context, by Caller, n op.Nonce) (Request, error) {
	h, err := d.load(ctx, n)
	if err != nil {
		return Request{}, err
	}
	if !by.mayRead(h) {
		return Request{}, ErrNotFound
	}
	return d.show(ctx, h), nil
}

// mayRead reports whether a caller may see a request.
func (c Caller) mayRead(h History) bool {
	return c.ReadsAll || c.owns(h)
}

// List returns a page of the requests that the caller may see.
func (d *Desk) List(ctx context.Context, by Caller, q Query) (Page, error) {
	if q.Limit <= 0 {
		q.Limit = DefaultPage
	}
	q.Limit = min(q.Limit, MaxPage)
	if q.State != "" && !slices.Contains(States(), q.State) {
		return Page{}, refused(reasonMalformed, "state", "%.32q is not one of %v", string(q.State), States())
	}
	of := by.Name
	if by.ReadsAll {
		of = ""
	}
	nonces, next, err := d.cfg.Requests.List(ctx, of, q, d.position())
	if err != nil {
		return Page{}, err
	}
	page := Page{Next: next, Requests: make([]Request, 0, len(nonces))}
	for _, n := range nonces {
		h, err := Load(ctx, d.cfg.Store, n)
		switch {
		case isCorrupt(err):
			continue // see CountDamaged
		case err != nil:
			return Page{}, unavailable("the requests can't be read: %v", err)
		case h.State == "" || !by.mayRead(h):
			continue // the list lags behind the ledger
		}
		// The list lags behind the op, too.
		if r := d.show(ctx, h); q.State == "" || r.State == q.State {
			page.Requests = append(page.Requests, r)
		}
	}
	slices.SortStableFunc(page.Requests, func(a, b Request) int { return closed(a) - closed(b) })
	return page, nil
}

// CountDamaged counts the open requests whose records can't be read. No list shows them.
func (d *Desk) CountDamaged(ctx context.Context) (damaged int, _ error) {
	nonces, err := d.cfg.Requests.Open(ctx)
	if err != nil {
		return 0, unavailable("the open requests can't be listed: %v", err)
	}
	for _, n := range nonces {
		switch _, err := Load(ctx, d.cfg.Store, n); {
		case isCorrupt(err):
			damaged++
		case err != nil:
			return 0, unavailable("the requests can't be read: %v", err)
		}
	}
	return damaged, nil
}

// Nonces is List for a caller that may see all requests, and needn't read them. The list lags behind their ops.
func (d *Desk) Nonces(ctx context.Context, q Query) (page []op.Nonce, next string, err error) {
	return d.cfg.Requests.List(ctx, "", q, d.position())
}

// closed sorts open requests before all others.
func closed(r Request) int {
	if r.State == StateOpen {
		return 0
	}
	return 1
}

// runsOnItsDay returns the Why of an approved request that waits for its day.
func (r Request) runsOnItsDay() string {
	if r.StandingOrder != "" {
		return "it was removed " + r.UnderStandingOrder() + ". It is destroyed on its day, unless it is kept"
	}
	return "enough people have signed. It runs on its day, unless it is withdrawn"
}

// reload returns a request as it is on record now.
func (d *Desk) reload(ctx context.Context, n op.Nonce) (Request, error) {
	h, err := d.load(ctx, n)
	if err != nil {
		return Request{}, err
	}
	return d.show(ctx, h), nil
}

// show returns a request without its signatures.
func (d *Desk) show(ctx context.Context, h History) Request {
	var g bin.Guest
	// Without its guest's record, people can still read the request.
	owner := h.Order.Target.Owner()
	if h.hasWait() {
		g, _ = d.keeper.Load(ctx, bin.StreamOf(h.Order.Target))
	} else if owner != 0 && h.State == StateOpen {
		g, _ = d.keeper.Load(ctx, bin.GuestStream(owner))
	}
	return d.showWith(ctx, h, g)
}

// showWith is show for a caller that has read the stream of the request's guest.
func (d *Desk) showWith(ctx context.Context, h History, g bin.Guest) Request {
	r := d.showRequest(ctx, h)
	r.RunsAt = r.NotBefore
	owner := g
	if h.hasWait() && h.Order.Target.Guest == nil && r.State == StateOpen {
		owner, _ = d.keeper.Load(ctx, bin.GuestStream(h.Order.Target.Owner()))
	}
	r.GuestInBin = mayBeMarked(owner) && owner.State != bin.StateLeaving && owner.Request != r.Nonce
	r.GuestWaits = r.State == StateOpen && !r.GuestInBin && h.takesFromWaiting(owner)
	if k := bin.Covering(owner.Keeps, bin.IdentityIn(h.Order)); k != nil && k.At.Before(r.MadeAt) {
		r.KeptAt = k.At
	}
	if r.GuestInBin {
		r.Plan.Obstacles = KeepFirst(r.Plan.Obstacles, h.Order.Target)
	}
	if g.Request != r.Nonce {
		awaitsFirstApproval := h.inBin() && !r.AtOnce && h.lacksApproval()
		if r.State == StateOpen && awaitsFirstApproval {
			if ends := r.MadeAt.Add(firstApprovalTimeout); ends.Before(r.ExpiresAt) {
				r.ExpiresAt = ends
			}
			if r.Why == "" && !r.GuestInBin {
				r.Why = untilApproved
			}
		}
		return r
	}
	r.Wait = d.keeper.WaitOf(ctx, g)
	r.Replaces = g.Replaces()
	r.RunsAt = g.Day
	if r.Missing != "" {
		// The days count from the marks, which can be on record long before the guest's stream has them.
		g.MarkedAt = cmp.Or(g.MarkedAt, r.Since)
		r.RunsAt = g.DayIfApproved(d.cfg.Clock.Now())
	}
	r.NoBackup = d.keeper.LacksBackup(g)
	approved := r.State == StateOpen && r.Missing == ""
	switch {
	case r.Wait.Why != "" && (r.State == StateOpen || g.State != bin.StateGone):
		r.Why = r.Wait.Why
	case approved && r.Why == "" && g.State == bin.StateWaiting:
		r.Why = r.runsOnItsDay()
	}
	return r
}

// takesFromWaiting reports whether a request would take data from a guest that waits for the day of another request.
func (h History) takesFromWaiting(g bin.Guest) bool {
	hasRecord := g.Request != "" // not if the request has no guest, or the record can't be read
	waitsForAnother := hasRecord && g.IsHeld() && g.Request != h.Made.Nonce
	sameGuest := !g.Order.Identity.Other(bin.IdentityIn(h.Order))
	return waitsForAnother && sameGuest && bin.CanBeHeld(h.Order.Intent())
}

// showRequest returns what a request's own stream and its op say.
func (d *Desk) showRequest(ctx context.Context, h History) Request {
	d.cacheIfMissing(h)
	why := d.problemOf(h.Made.Nonce)
	if h.State == StateOpen && (h.inBin() || len(h.Approvals) > 0) {
		// Its end isn't recorded while its op can still be interrupted, or its guest is in the recycle bin.
		if o, err := d.loadOp(ctx, h.Made.Nonce); err == nil {
			if interrupted(&o) && why == "" {
				why = "The op could not start yet and is tried again: " + o.Failed.Cause()
				if !h.isStanding() {
					why = "enough people have signed. " + why
				}
			}
			end := d.endFor(h, 0, &o)
			if end == nil && h.inBin() && !d.cfg.Clock.Now().Before(h.Order.ExpiresAt) {
				end = &Expired{Header: d.header(h, h.Made.Nonce, 0)}
			}
			h = h.withEnd(end)
		}
	}
	r := Request{
		Nonce: h.Made.Nonce, State: h.State,
		RequestedBy: h.Made.RequestedBy, AskedBy: h.Made.AskedBy, ByAgent: h.Made.ByAgent, MadeAt: h.Made.At,
		After: h.Order.After, SetAside: h.Order.SetAside, AtOnce: h.Order.AtOnce,
		NotBefore: h.Order.NotBefore, ExpiresAt: h.Order.ExpiresAt,
		Document: slices.Clone(h.Made.Document), Plan: h.Made.Plan,
	}
	if h.inBin() {
		// Without that record, people can still read the request.
		if stay, err := d.keeper.LoadStay(ctx, h.Order); err == nil && stay.SetAside != nil {
			r.Since = stay.SetAside.At
		}
	}
	at := d.cfg.Clock.Now()
	if h.End != nil {
		at = HeaderOf(h.End).At
		r.EndedAt = at
	}
	if h.isStanding() {
		if h.End == nil {
			r.Why = why
		}
		d.showStanding(ctx, h, &r)
		return r
	}
	var count gate.Approvals
	p, err := d.policy(ctx)
	if err == nil {
		count, err = h.count(at, p)
	}
	if err != nil {
		count = gate.Approvals{Missing: "unknown at the moment: " + err.Error()}
	}
	r.Needed = count.Needed
	for i, a := range h.Approvals {
		// After the end, all signatures are shown that counted then.
		if h.End != nil || err != nil || count.Signatures[i].Fault == "" {
			r.Approvals = append(r.Approvals, Approval{Person: a.Person, Key: a.Key, OffWeb: a.OffWeb, At: a.At, By: a.SubmittedBy})
		}
	}
	switch e := h.End.(type) {
	case nil:
		r.Missing = count.Missing
		r.MaySign = count.MaySign
		r.Why = why
		if count.Enough && why == "" && at.Before(r.NotBefore) {
			r.Why = r.runsOnItsDay()
		}
		if count.Enough && h.Order.Class.About().SubmittedByCaller {
			r.Why = awaitsCall(h)
		}
	case *Submitted:
		r.Why = "enough people have signed: its op is on record"
	case *Withdrawn:
		r.EndedBy, r.Why = e.By, e.Reason
	case *Expired:
		r.Why = "its document expired before enough people had signed"
		if count.Enough {
			r.Why = "enough people had signed, but its document expired before it could run"
		}
	}
	return r
}

// count counts the recorded signatures, followed by more.
func (h History) count(at time.Time, p *gate.Policy, more ...signedop.GivenSignature) (gate.Approvals, error) {
	raw, err := h.Envelope(more...)
	if err != nil {
		return gate.Approvals{}, err
	}
	u, err := signedop.Parse(raw)
	if err != nil {
		return gate.Approvals{}, err
	}
	return gate.CountApprovals(at, p, u), nil
}
