package targetlock

import (
	"context"
	"testing"
	"testing/synctest"
)

// A recovery that is canceled in the queue can still block the target before the next op gets it.
func TestCanceledRecoveryKeepsItsPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const guest = "qemu/104"
		locks := NewTable(2)
		at := func() {}
		first, _ := locks.Lock(t.Context(), guest, InOrder, "", Ordinary)

		wanted, letGo := context.WithCancel(t.Context())
		recovery, came := make(chan *Lock), make(chan bool, 1)
		go func() {
			held, ok := locks.LockBlocked(wanted, guest, Recovering, at)
			came <- ok
			recovery <- held
		}()
		synctest.Wait()
		next := make(chan string)
		go func() {
			held, why := locks.Lock(t.Context(), guest, InOrder, "", Ordinary)
			if held != nil {
				why.Text = "nothing: it has the target"
			}
			next <- why.Text
		}()
		synctest.Wait()

		letGo()
		if <-came {
			t.Fatal("recovery got a target that another op has")
		}
		held := <-recovery
		locks.Unlock(first)
		synctest.Wait()
		select {
		case why := <-next:
			t.Fatalf("the next op overtook the recovery; blocked by %s", why)
		default:
		}
		locks.Block(guest, Blocker{ID: "op", Why: "its request may still act"})
		locks.Unlock(held)
		if why := <-next; why != "its request may still act" {
			t.Errorf("next op: blocked by %q", why)
		}
	})
}

func TestTargetStaysBlockedUntilAllReasonsAreGone(t *testing.T) {
	const guest = "qemu/104"
	locks := NewTable(1)
	locks.Block(guest, Blocker{ID: "op", Why: "the op is unsettled"})
	locks.Block(guest, Blocker{ID: "UPID:pve1", Why: "its task is contested"})
	for _, step := range []struct{ ends, want string }{
		{"another op", "its task is contested"},
		{"op", "its task is contested"},
		{"UPID:pve1", ""},
	} {
		locks.Unblock(guest, step.ends)
		held, why := locks.Lock(t.Context(), guest, InOrder, "", Ordinary)
		if why.Text != step.want {
			t.Errorf("after %s: blocked by %q, want %q", step.ends, why, step.want)
		}
		if held != nil {
			locks.Unlock(held)
		}
	}
}

// queueFor asks for a lock in the background, and returns it when it is granted.
func queueFor(ctx context.Context, locks *Table, key string, mode Mode) <-chan *Lock {
	got := make(chan *Lock, 1)
	go func() {
		lock, _ := locks.Lock(ctx, key, mode, "", Ordinary)
		got <- lock
	}()
	synctest.Wait()
	return got
}

func TestOverrulingStopJoinsRunningShutdown(t *testing.T) {
	for _, shutdownEndsFirst := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			const guest = "qemu/104"
			locks := NewTable(1)
			shutdown, _ := locks.Lock(t.Context(), guest, InOrder, "", Ordinary)
			destroy, stop := queueFor(t.Context(), locks, guest, InOrder), queueFor(t.Context(), locks, guest, Overruling)
			if len(stop) > 0 {
				t.Fatal("the stop has the target before the shutdown has its task")
			}
			locks.Yield(shutdown)
			if synctest.Wait(); len(stop) == 0 {
				t.Fatal("the stop waits for the shutdown")
			}
			first, second := <-stop, shutdown
			if shutdownEndsFirst {
				first, second = second, first
			}
			locks.Unlock(first)
			if synctest.Wait(); len(destroy) > 0 {
				t.Fatal("a third op has the target")
			}
			locks.Unlock(second)
			locks.Unlock(<-destroy)
		})
	}
}

func TestOverrulingStopWaitsForRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const guest = "qemu/104"
		locks := NewTable(3)
		shutdown, _ := locks.Lock(t.Context(), guest, InOrder, "", Ordinary)
		locks.Yield(shutdown)
		queueFor(t.Context(), locks, guest, Recovering)
		if stop := queueFor(t.Context(), locks, guest, Overruling); len(stop) > 0 {
			t.Error("the stop overtook an op whose request may still act")
		}
	})
}
