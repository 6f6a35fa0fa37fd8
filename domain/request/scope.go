package request

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// A role can cover a target by its pool, storages, name, tags or node. Those can change while a request is open, and so can the policy.
// The gate decides that at the launch. This file finds it out earlier, so that people don't sign what can't run.

const (
	// movePatience is how long a waiting guest may be outside its pool before that needs attention. Terraform moves one in two calls.
	movePatience = 2 * time.Minute
	// scopeRecheckEvery is how often a target is read while its request's role doesn't cover it.
	scopeRecheckEvery = time.Minute
)

// whyOutOfScope returns why the request's role or standing order doesn't cover a target with some facts; empty if it does.
func (in *Streams) whyOutOfScope(p *gate.Policy, facts op.Facts, now time.Time) string {
	no := gate.Foresee(latest(now, in.Request.Order.NotBefore), p, in.Writ, in.Standing, facts)
	if no.Reason != gate.OutOfScope && no.Reason != gate.RoleNotPermitted {
		return ""
	}
	return no.Detail
}

// loadAuthority reads only the streams that whyOutOfScope needs.
func (rd *Reader) loadAuthority(ctx context.Context, h History) (in Streams, err error) {
	in.Request = h
	if err := in.parseWrit(); err != nil || !h.isStanding() {
		return in, err
	}
	in.Standing, err = rd.standingRecord(ctx, h.Order.StandingOrder)
	return in, err
}

// A scopeCheck is the result of comparing a request's target with the policy. The zero value objects to nothing.
type scopeCheck struct {
	facts op.Facts // not found if they weren't needed
	why   string   // the request's role doesn't cover the target
}

// checkScope reads the target of an open request, and notes the result for its status. Without an answer, it objects to nothing.
func (d *Desk) checkScope(ctx context.Context, h History) scopeCheck {
	p, err := d.policy(ctx)
	if err != nil {
		return scopeCheck{}
	}
	in, err := d.loadAuthority(ctx, h)
	if err != nil {
		return scopeCheck{}
	}

	var check scopeCheck
	now := d.cfg.Clock.Now()
	if coversAnyFacts := in.whyOutOfScope(p, op.Facts{Found: true}, now) == ""; !coversAnyFacts {
		brief, cancel := context.WithTimeout(ctx, shortHostTimeout)
		defer cancel()
		if check.facts, err = d.cfg.Host.Facts(brief, h.Order.Target); err != nil {
			return scopeCheck{}
		}
		check.why = in.whyOutOfScope(p, check.facts, now)
	}

	d.editCacheEntry(h.Made.Nonce, func(entry *cacheEntry) {
		entry.uncovered = op.Facts{}
		if check.why != "" && !entry.isGuestOrder { // the keeper records the facts of a waiting guest
			entry.uncovered = check.facts
		}
	})
	return check
}

// recheckScopes checks the open requests whose scope may have changed: after a new policy, after a call at the gateway, and while their
// role doesn't cover them. All share one look and one timeout.
func (d *Desk) recheckScopes(ctx context.Context, serial uint64) {
	now := d.cfg.Clock.Now()
	due := d.cachedOpenRequests(func(entry *cacheEntry) bool {
		if entry.uncovered.Found {
			return now.Sub(entry.scopeAt).Abs() >= scopeRecheckEvery
		}
		return entry.events > 0 && !entry.hasWait && entry.scopeUnder != serial
	})
	if len(due) == 0 {
		return
	}

	look, cancel := context.WithTimeout(d.cfg.Host.ReadOnce(ctx), shortHostTimeout)
	defer cancel()
	for _, n := range due {
		d.editCacheEntry(n, func(entry *cacheEntry) { entry.scopeAt, entry.scopeUnder = now, serial })
		if h, err := d.load(look, n); err == nil {
			d.checkScope(look, h)
		}
	}
}

// NoteCall tells the desk that a call at the gateway may have changed a guest, so that the forecasts about it follow.
func (d *Desk) NoteCall(vmid int, isTask bool) {
	d.keeper.NoteCall(vmid, isTask)

	d.mu.Lock()
	defer d.mu.Unlock()
	for _, entry := range d.cache {
		if entry.owner == vmid {
			entry.scopeAt, entry.scopeUnder = time.Time{}, 0
		}
	}
}

// noteLook passes what a reader has seen of a request's guest to the keeper.
func (d *Desk) noteLook(ctx context.Context, h History, seen op.Observed, facts op.Facts) {
	if !h.hasWait() || !d.cfg.Engine.Leadership().Leads {
		return
	}
	if g, err := d.keeper.Load(ctx, bin.StreamOf(h.Order.Target)); err == nil && g.Request == h.Made.Nonce {
		d.keeper.NoteLook(g, seen, facts)
	}
}

// addLeftPool explains a blocked order if only its guest's move to another pool blocks it.
func (in *Streams) addLeftPool(s *Status, p *gate.Policy, now time.Time) {
	authority := "role " + s.Role
	if in.Request.isStanding() {
		authority = "its standing order"
	}

	for _, pool := range in.Wait.FormerPools() {
		back := *in
		back.Facts.Pool = pool
		if back.foresee(p, s.RunsAt, now) != nil {
			continue
		}

		s.waitFor(NeedObstacle, in.Wait.Move.At, in.Wait.Move.At.Add(movePatience))
		s.AlsoWaitsFor, s.RetryAt = "", time.Time{}
		s.Why = fmt.Sprintf("the guest has left pool %s, so %s no longer covers it", pool, authority)
		s.Remedy = fmt.Sprintf("Move it back to pool %s before its day, or request it under a role that covers it: writ request %d",
			pool, s.Target.Owner())
		return
	}
}
