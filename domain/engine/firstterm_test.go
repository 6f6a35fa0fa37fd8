package engine_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
)

// afterResignation returns a stopped service whose shared ledger has no leader.
func afterResignation(t *testing.T) *world {
	t.Helper()
	w, _ := newLedger(t)
	w.stop()
	w.start(sharing(w))
	pass(2 * lease)
	w.stop()
	return w
}

// slowTakeover delays the term by a second, as a busy machine would.
func slowTakeover(c *setup) {
	c.OnLead = func(ctx context.Context) error { return systemClock{}.Wait(ctx, time.Second) }
}

func TestAwaitLeadershipWaitsForTakeoverOfSharedLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := afterResignation(t)
		w.start(sharing(w), slowTakeover)

		if err := w.engine.AwaitLeadership(t.Context()); err != nil {
			t.Errorf("no other instance leads, but got: %v", err)
		}
	})
}

func TestWritRightAfterStartRunsOnSharedLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := afterResignation(t)
		w.start(sharing(w), slowTakeover)

		w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Succeeded)
	})
}

func TestAwaitLeadershipFailsAtOnceIfTakeoverMustWait(t *testing.T) {
	broken := errors.New("broken")
	for name, start := range map[string]func(w *world){
		"another instance leads": func(w *world) {
			other := newWorldOver(w, "node-b", sharing(w))
			<-other.engine.Ready()
			w.start(sharing(w))
		},
		"reads fail": func(w *world) {
			w.store.OnRead = func(storetest.ReadCall) (int, error) { return 0, broken }
			w.start(sharing(w))
		},
		"appends fail": func(w *world) {
			losesAppends(w)(toAll)
			w.start(sharing(w))
		},
		"the policy can't be put in force": func(w *world) {
			w.start(sharing(w), func(c *setup) { c.OnLead = func(context.Context) error { return broken } })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := afterResignation(t)
				start(w)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()

				if err := w.engine.AwaitLeadership(ctx); err == nil || ctx.Err() != nil {
					t.Errorf("got %v (timeout: %v), want an error without a wait", err, ctx.Err())
				}
			})
		})
	}
}
