package keeper

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/refusal"
)

// This file finds what gives people more time to keep a guest: outages, past policies, and decisions that release it.

// stableAfter is how long after an outage the service counts as back. A crash before that makes it one long outage.
const stableAfter = 10 * time.Minute

// MarkDown starts an outage: people can't keep guests now, although this process leads.
func (k *Keeper) MarkDown() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.watch.term = 0
}

// Heartbeat records that this process is working, and returns its last outage. The caller has just read the ledger.
//
// A guest's day can only move while the host confirms the time. So the outage is remembered, across restarts and further outages,
// until the days of all guests have moved.
func (k *Keeper) Heartbeat() bin.Outage {
	now, term := k.cfg.Clock.Now().Round(0), k.cfg.Engine.Leadership() // the wall clock also counts while the machine sleeps
	k.mu.Lock()
	w := &k.watch
	if !term.Leads || term.Suspended != nil {
		w.term = 0
	} else {
		paused := k.cfg.MaxPause > 0 && now.Sub(w.aliveAt) > k.cfg.MaxPause
		if w.term != term.Epoch || paused {
			if w.counted || w.outage.Until.IsZero() {
				w.outage.From = w.aliveAt
			}
			w.outage.Until, w.counted = now, false
			k.wakeScheduled()
		}
		w.term, w.aliveAt = term.Epoch, now
	}
	outage, saves := w.outage, w.term != 0 && w.counted
	k.mu.Unlock()
	if saves && now.Sub(outage.Until) > stableAfter {
		k.cfg.Service.SaveAliveAt(now)
	}
	return outage
}

// noteCounted marks the last outage as counted, once it has been added to the days of all guests.
func (k *Keeper) noteCounted(epoch uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, entry := range k.guestCache {
		if (entry.woken || !entry.next.IsZero()) && !entry.counted.Equal(k.watch.outage.Until) {
			return
		}
	}
	k.watch.counted = k.watch.epoch == epoch
}

// wakeScheduled wakes all guests that wait, and ends their pauses. The caller holds k.mu.
func (k *Keeper) wakeScheduled() {
	for _, entry := range k.guestCache {
		entry.woken, entry.retryAt = entry.woken || !entry.next.IsZero(), time.Time{}
	}
}

// watchFreeze wakes the guests when a freeze has ended, so that lists show their new days.
func (k *Keeper) watchFreeze(ctx context.Context) {
	if !k.hasGuest(func(entry *guestEntry) bool { return !entry.next.IsZero() }) {
		return
	}
	at, _ := k.cfg.Freeze.UnfrozenAt(ctx) // the next Reconcile tries again
	k.mu.Lock()
	defer k.mu.Unlock()
	if at.After(k.watch.unfrozenAt) {
		k.watch.unfrozenAt = at
		k.wakeScheduled()
	}
}

// gatherPastUndo applies the longest undo of the policies that have come and gone since the request. People may have read the day that
// one of them set. But the keeper can't record a later day while the host is down, so it checks again when the guest is due.
func (r *reading) gatherPastUndo(ctx context.Context) error {
	g := r.guest
	if g.State != bin.StateDue || !g.InBin() {
		return nil
	}

	for serial := r.order.PolicySerial() + 1; serial < r.policy.Serial(); serial++ {
		loaded, err := engine.LoadPolicy(ctx, r.reader.cfg.Store, serial)
		if err != nil {
			return err
		}
		past, rejected := gate.Compile(loaded.Policy, serial)
		if rejected != nil {
			continue // it was valid in an older version of writ, and its undo is unknown
		}

		terms := TermsOf(past, r.order.Document(), g.Began.Facts, 0)
		r.terms.UndoSeconds = max(r.terms.UndoSeconds, terms.UndoSeconds)
	}
	return nil
}

// gatherReleases finds out when people last ended a freeze, or relaxed the backup that the policy demands of the guest.
func (r *reading) gatherReleases(ctx context.Context) (err error) {
	g := r.guest
	if !g.InBin() || (g.State != bin.StateWaiting && g.State != bin.StateDue) {
		return nil
	}
	if r.look.UnfrozenAt, err = r.reader.cfg.Freeze.UnfrozenAt(ctx); err != nil {
		return refusal.Unavailable("the record of freezes can't be read: %v", err)
	}
	if g.State == bin.StateDue {
		r.look.RelaxedAt, err = r.relaxedAt(ctx)
	}
	return err
}

// relaxedAt returns when the policy last lowered its demand for a backup of the overdue guest; zero if it never did.
func (r *reading) relaxedAt(ctx context.Context) (time.Time, error) {
	g := r.guest
	demandOf := func(p *gate.Policy) gate.BackupDemand {
		return g.Terms.AtLeast(TermsOf(p, r.order.Document(), g.Began.Facts, 0).BackupDemand)
	}
	var ended time.Time
	for serial := r.policy.Serial(); serial > 0 && (ended.IsZero() || ended.After(g.Day)); serial-- {
		loaded, err := engine.LoadPolicy(ctx, r.reader.cfg.Store, serial)
		if err != nil {
			return time.Time{}, err
		}
		if !ended.IsZero() {
			earlier, rejected := gate.Compile(loaded.Policy, serial)
			if present := demandOf(r.policy); rejected != nil || present.AtLeast(demandOf(earlier)) != present {
				return ended, nil //nolint:nilerr // if its demand is unknown, people get more time
			}
		}
		ended = loaded.At
	}
	return time.Time{}, nil
}
