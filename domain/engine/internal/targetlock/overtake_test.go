package targetlock

import (
	"context"
	"testing"
	"testing/synctest"
)

const wantedGuest = "qemu/104"

// fullTable returns a table whose only regular slot is taken by an op on another guest.
func fullTable(t *testing.T) (locks *Table, other *Lock) {
	locks = NewTable(1)
	other, _ = locks.Lock(t.Context(), "qemu/200", ShuttingDown, "", Ordinary)
	return locks, other
}

func queueWith(ctx context.Context, locks *Table, mode Mode, p Priority) <-chan *Lock {
	got := make(chan *Lock, 1)
	go func() {
		lock, _ := locks.Lock(ctx, wantedGuest, mode, "", p)
		got <- lock
	}()
	synctest.Wait()
	return got
}

func TestOnlyKeepsAndOverrulingStopsOvertakeAnOpWithoutASlot(t *testing.T) {
	for name, c := range map[string]struct {
		queued, next Mode
		priority     Priority
		overtakes    bool
	}{
		"a stop and its shutdown": {ShuttingDown, Overruling, UrgentStop, true},
		"a keep and any op":       {InOrder, Keeping, Unlimited, true},
		"a stop and another op":   {InOrder, Overruling, UrgentStop, false},
		"a plain stop":            {ShuttingDown, InOrder, UrgentStop, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			locks, other := fullTable(t)
			first := queueWith(t.Context(), locks, c.queued, Ordinary)
			second := queueWith(t.Context(), locks, c.next, c.priority)
			if overtook := len(second) > 0; overtook != c.overtakes {
				t.Fatalf("%s: overtook is %t", name, overtook)
			}
			if c.overtakes {
				first, second = second, first
			}

			locks.Unlock(other)
			if synctest.Wait(); len(first) == 0 || len(second) > 0 {
				t.Fatalf("%s: with a free slot, %d and %d have the target, want only the first", name, len(first), len(second))
			}
			locks.Unlock(<-first)
			locks.Unlock(<-second)

			if locks.Held(wantedGuest) || len(locks.slots.regular)+len(locks.slots.onlyStops) > 0 {
				t.Errorf("%s: a lock or a slot is left", name)
			}
		})
	}
}

func TestKeepWaitsForAnOpThatHasItsSlotAndForRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		running := NewTable(1)
		queueWith(t.Context(), running, InOrder, Ordinary)
		if keep := queueWith(t.Context(), running, Keeping, Unlimited); len(keep) > 0 {
			t.Error("the keep overtook an op that may have checked its target")
		}

		recovering, _ := fullTable(t)
		queueWith(t.Context(), recovering, InOrder, Ordinary)
		queueWith(t.Context(), recovering, Recovering, Ordinary)
		if keep := queueWith(t.Context(), recovering, Keeping, Unlimited); len(keep) > 0 {
			t.Error("the keep overtook an op whose request may still act")
		}
	})
}

func TestOvertakenOpCanBeCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks, _ := fullTable(t)
		wanted, void := context.WithCancel(t.Context())
		shutdown := queueWith(wanted, locks, ShuttingDown, Ordinary)
		stop := queueWith(t.Context(), locks, Overruling, UrgentStop)

		void()
		if <-shutdown != nil {
			t.Error("the voided shutdown has the target")
		}
		if third := queueWith(t.Context(), locks, InOrder, UrgentStop); len(third) > 0 {
			t.Error("a third op shares the target with the stop")
		}
		locks.Unlock(<-stop)
	})
}
