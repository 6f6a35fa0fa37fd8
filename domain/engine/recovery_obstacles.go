package engine

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// recordObstacles records during a term which ops need people. It only informs readers, so it runs beside recovery and holds nothing up.
// Each round compares the advice with the record, and so repeats an append that has failed or was delayed.
func (e *Engine) recordObstacles(t *leader.Term) {
	watched := make(map[op.Nonce]bool) // until they have ended

	for e.cfg.Clock.Wait(t.Context(), e.cfg.RecoverEvery) == nil {
		for _, n := range e.opsInDoubt() {
			watched[n] = true
		}

		for _, n := range slices.Sorted(maps.Keys(watched)) { // sorted for reproducible simulations
			// An old copy of the ledger must not grow, and a wrong clock must date nothing.
			if t.Context().Err() != nil || e.Suspended() != nil {
				break
			}
			if ended := e.recordObstacle(t.Context(), n); ended {
				delete(watched, n)
			}
		}
	}
}

// opsInDoubt returns the parked ops, and the ops that wait for the target of one.
func (e *Engine) opsInDoubt() (all []op.Nonce) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.recovery.mu.Lock()
	defer e.recovery.mu.Unlock()

	targets := make(map[string]bool)
	for n, p := range e.recovery.parked {
		all = append(all, n)
		targets[p.target] = true
	}

	for n, l := range e.live {
		if targets[l.job.Intent().Target.Key()] {
			all = append(all, n)
		}
	}
	return all
}

// recordObstacle records the advice about an op if that has changed, and reports whether the op has ended.
func (e *Engine) recordObstacle(ctx context.Context, n op.Nonce) (ended bool) {
	o, err := e.recovery.load(ctx, n)
	_, corrupt := errors.AsType[*op.CorruptStreamError](err)

	var advice *job.Advice
	switch {
	case corrupt:
		advice = job.Advise(&o, job.Doubt{Cause: job.CauseCorrupt})
	case err != nil:
		return false
	case !o.State.InFlight():
		return true
	default:
		advice = e.Advise(&o)
	}

	// The term may have ended, or launching stopped, during the read.
	leads := advice.Cause != job.CauseStandby && e.Suspended() == nil
	if leads && advice.Cause != job.CauseUnchecked {
		_ = journal.RecordOpObstacle(ctx, e.cfg.Store, e.cfg.Clock, advice.AsObstacle(&o)) // the next round repeats it
	}
	return false
}
