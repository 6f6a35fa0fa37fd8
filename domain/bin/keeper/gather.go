package keeper

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
	"github.com/writ-pve/writ/domain/signedop"
)

// A reading is what the ledger says about a guest.
type reading struct {
	reader *Reader
	guest  bin.Guest
	order  Order
	policy *gate.Policy
	look   bin.Look
	terms  bin.Terms // of the policy
}

// gather reads the guest's stream, and all else that the ledger says about it.
func (a *advance) gather(ctx context.Context) error {
	g, err := a.Load(ctx, a.guest.Stream)
	if err != nil {
		return err
	}
	if g.Events != a.guest.Events { // what was seen before is about another state
		a.look = bin.Look{}
	}
	a.guest = g
	if g.State == bin.StateNone || g.State == bin.StateGone {
		return nil
	}

	if a.request, err = a.cfg.Desk.Request(ctx, g.Request); err != nil {
		return err
	}
	if err := a.gatherLedger(ctx, a.request); err != nil {
		return err
	}
	a.gatherService()
	return nil
}

// gatherLedger adds what other streams say about the guest. It changes nothing outside the reading, so a standby may call it.
func (r *reading) gatherLedger(ctx context.Context, order Order) (err error) {
	g := r.guest
	r.order = order
	if r.policy, err = r.reader.cfg.Policies.Current(ctx); err != nil {
		return refusal.Unavailable("the policy can't be read: %v", err)
	}

	l, now := &r.look, r.reader.cfg.Clock.Now()
	l.Plan = r.order.Plan()
	if l.Op, err = r.reader.loadOp(ctx, g.Request); err != nil {
		return refusal.Unavailable("its op can't be read: %v", journal.Redact(g.Request, err))
	}
	if l.Keep, err = r.reader.keepInLateNo(ctx, &l.Op); err != nil {
		return refusal.Unavailable("writ can't check whether it was declined: %v", err)
	}

	if l.Approvals, l.ApprovedAt, err = r.order.Approvals(ctx, g, r.policy); err != nil {
		return err
	}
	if g.IsHeld() {
		if l.Uncovered, err = order.WhyUncovered(ctx, r.policy); err != nil {
			return err
		}
	}
	if g.State == bin.StateEntering {
		if err := r.gatherShutdown(ctx); err != nil {
			return err
		}
	}

	if l.MarkedAt, err = r.markedAt(ctx); err != nil {
		return err
	}

	emptiesBin := g.State == bin.StateDue && g.Order.AtOnce
	if g.InBin() && (g.State == bin.StateLeaving || emptiesBin) {
		if l.FencedUntil, err = r.reader.FencedUntil(ctx, g.Order.Target.Owner(), &l.Op); err != nil {
			return err
		}
	}
	if l.Guest != nil && l.Guest.Found {
		l.Guest.Obstacles = r.obstacles(l.Guest.Observed)
	}

	l.Frozen = ""
	if g.State == bin.StateDue {
		if err := r.reader.cfg.Freeze.CheckNotFrozen(ctx); err != nil {
			l.Frozen = err.Error()
		}
	}

	r.gatherTerms(now)
	if err := r.gatherPastUndo(ctx); err != nil {
		return err
	}
	if err := r.gatherReturn(ctx); err != nil {
		return err
	}
	return r.gatherReleases(ctx) // after Frozen, so that a freeze can't end unseen in between
}

// markedAt returns when the guest got its marks; zero if it has none. The stay's stream has that before the guest's.
func (r *reading) markedAt(ctx context.Context) (time.Time, error) {
	if g := r.guest; !g.MarkedAt.IsZero() || g.Order.SetAside == "" {
		return g.MarkedAt, nil
	}

	stay, err := r.reader.LoadStay(ctx, r.order.Document())
	if err != nil || stay.SetAside == nil {
		return time.Time{}, err
	}
	return stay.SetAside.At, nil
}

// gatherShutdown finds out whether the guest's shutdown has succeeded.
func (r *reading) gatherShutdown(ctx context.Context) error {
	awaits, err := r.order.AwaitsShutdown(ctx)
	if err != nil {
		return err
	}

	if r.look.AwaitsStop && !awaits {
		// A read from before the shutdown may show the guest running, and hasn't checked for starts.
		r.look.Guest = nil
	}
	r.look.AwaitsStop = awaits
	return nil
}

// gatherService adds what this process knows.
func (a *advance) gatherService() {
	needsNone := a.guest.Terms.AtLeast(a.terms.BackupDemand).Backup == gate.BackupNone
	if needsNone && a.cachedGuest(a.guest.Stream).backup != nil { // only an earlier policy has demanded a backup
		a.editGuestEntry(a.guest.Stream, func(entry *guestEntry) { entry.backup, entry.retryAt = nil, time.Time{} })
	}

	l, entry := &a.look, a.cachedGuest(a.guest.Stream)
	l.Wanted = entry.readWanted
	l.SeenAt = entry.seenAt
	l.Backup = entry.backup
	l.Successors, l.Missing = a.successors, a.missing
	l.Outage = a.Heartbeat()
	if !a.guest.IsOwedTime(l.Outage) {
		a.editGuestEntry(a.guest.Stream, func(entry *guestEntry) { entry.counted = l.Outage.Until })
	}

	l.Halted = ""
	if entry.pendingKeepOf == a.guest.Request {
		l.Keep = op.CloneOf(entry.pendingKeep)
	}
	if err := a.cfg.Desk.Halted(); err != nil {
		l.Halted = err.Error()
	} else if a.guest.Order.SetAside != "" && !a.cfg.Bin {
		l.Halted = noBin
	} else if a.guest.State == bin.StateEntering && a.request.PredatesRestore() {
		// People may have kept the guest since the backup, so it isn't marked. The desk is about to void the request.
		l.Halted = "its request was made before writ was restored from a backup"
	}
}

// gatherTerms applies the policy in force to the guest, by the newest facts.
func (r *reading) gatherTerms(now time.Time) {
	g := r.guest
	var facts op.Facts
	switch seen := r.look.Guest; {
	case seen != nil && seen.Facts.Found:
		facts = seen.Facts
	case g.Began != nil:
		facts = g.Began.Facts
	}
	r.terms = TermsAt(now, r.policy, g, r.order.Document(), facts)
}

// TermsAt is TermsOf for a guest that is already waiting.
func TermsAt(now time.Time, p *gate.Policy, g bin.Guest, doc signedop.Document, facts op.Facts) bin.Terms {
	wait := g.Day.Sub(now)
	if doc.StandingOrder != "" { // otherwise another tool's shorter rule would take over as the day nears
		wait = max(wait, g.Terms.Undo())
	}
	return TermsOf(p, doc, facts, wait)
}
