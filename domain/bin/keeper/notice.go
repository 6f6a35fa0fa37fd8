package keeper

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/refusal"
)

// This file finds what gives people more time to keep a guest: outages, and decisions that release it.

// stableAfter is how long after an outage the service counts as back. A crash before that makes it one long outage.
const stableAfter = 10 * time.Minute

// MarkDown starts an outage: people can't keep guests now, although this process leads.
func (k *Keeper) MarkDown() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.watch.term = 0
}

// Heartbeat saves that this process works, and returns the last time in which it didn't. The caller has just read the ledger.
//
// A day only moves while the host confirms the time. Until all have moved, neither a restart nor the next outage forgets this one.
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
	if saves && k.cfg.SaveAliveAt != nil && now.Sub(outage.Until) > stableAfter {
		k.cfg.SaveAliveAt(now)
	}
	return outage
}

// noteCounted notes when the days of all guests of a term allow for the last outage.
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
	if k.cfg.UnfrozenAt == nil || !k.hasGuest(func(entry *guestEntry) bool { return !entry.next.IsZero() }) {
		return
	}
	at, _ := k.cfg.UnfrozenAt(ctx) // the next Reconcile tries again
	k.mu.Lock()
	defer k.mu.Unlock()
	if at.After(k.watch.unfrozenAt) {
		k.watch.unfrozenAt = at
		k.wakeScheduled()
	}
}

// gatherReleases adds when people last took away something that held the guest.
func (a *advance) gatherReleases(ctx context.Context) (err error) {
	g := a.guest
	if !g.InBin() || (g.State != bin.StateWaiting && g.State != bin.StateDue) {
		return nil
	}
	if a.cfg.UnfrozenAt != nil {
		if a.look.UnfrozenAt, err = a.cfg.UnfrozenAt(ctx); err != nil {
			return refusal.Unavailable("the record of freezes can't be read: %v", err)
		}
	}
	if a.cfg.PastPolicy != nil && g.State == bin.StateDue {
		a.look.RelaxedAt, err = a.relaxedAt(ctx)
	}
	return err
}

// relaxedAt returns when the last policy ended that demanded more of the overdue guest than the present one; zero if none did.
func (a *advance) relaxedAt(ctx context.Context) (time.Time, error) {
	g := a.guest
	demandOf := func(p *gate.Policy) gate.BackupDemand {
		return g.Terms.AtLeast(TermsOf(p, a.request.Document(), g.Began.Facts, 0).BackupDemand)
	}
	var ended time.Time
	for serial := a.policy.Serial(); serial > 0 && (ended.IsZero() || ended.After(g.Day)); serial-- {
		loaded, err := a.cfg.PastPolicy(ctx, serial)
		if err != nil {
			return time.Time{}, err
		}
		if !ended.IsZero() {
			earlier, rejected := gate.Compile(loaded.Policy, serial)
			if present := demandOf(a.policy); rejected != nil || present.AtLeast(demandOf(earlier)) != present {
				return ended, nil //nolint:nilerr // if its demand is unknown, people get more time
			}
		}
		ended = loaded.At
	}
	return time.Time{}, nil
}
