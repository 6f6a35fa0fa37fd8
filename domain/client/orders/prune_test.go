package orders_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
)

// deleteBackups orders some deletions on one storage, and returns the last one's task.
func (w *world) deleteBackups(count int) (last orders.Task) {
	w.t.Helper()
	by := orders.Caller{Client: "terraform", AuthID: "terraform@pve!tf"}

	for day := 1; day <= count; day++ {
		volume := fmt.Sprintf("local:backup/vzdump-qemu-911-2024_01_%02d-00_00_00.vma.zst", day)

		var err error
		last, err = w.desk.Order(w.t.Context(), by, op.Intent{Class: op.BackupDelete, Target: op.Target{Node: "pve1", Volume: volume}})
		if err != nil {
			w.t.Fatal(err)
		}
	}
	return last
}

// holdNextRead blocks the next read of an order's stream until release is called.
func (w *world) holdNextRead(n op.Nonce) (release func()) {
	var isHeld atomic.Bool
	released := make(chan struct{})

	w.store.Change(func(f *storetest.Faulty) {
		f.OnRead = func(read storetest.ReadCall) (int, error) {
			if strings.Contains(string(read.Stream), string(n)) && isHeld.CompareAndSwap(false, true) {
				<-released
			}
			return 0, nil
		}
	})
	return func() { close(released) }
}

// Reconcile copies a call that is waiting for its turn. Before it acts on that copy, the call gets its turn, and fails once.
func TestTurnThatEndsDuringReconcileDoesNotCountAgainstCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.takes = 90 * time.Second
		last := w.deleteBackups(9).Order // four at a time, so it waits for longer than a call is retried without a poll

		release := w.holdNextRead(last.Nonce)
		reconciled := make(chan error)
		go func() { reconciled <- w.desk.Reconcile(t.Context()) }()
		clocktest.Pass(2 * w.takes)

		w.mu.Lock()
		w.away = 1
		w.mu.Unlock()
		clocktest.Pass(w.takes)
		if got, err := w.desk.Task(t.Context(), last.Client, last.UPID); err != nil || !strings.HasPrefix(got.Waits, "delayed") {
			t.Errorf("got %+v and %v, want a call whose first try has failed", got, err)
		}

		release()
		if err := <-reconciled; err != nil {
			t.Fatal(err)
		}
		clocktest.Pass(w.takes)

		if got, err := w.desk.Task(t.Context(), last.Client, last.UPID); err != nil || got.Phase != orders.Waiting {
			t.Errorf("got the phase %v, the exit %q and %v, want a request", got.Phase, got.Exit, err)
		}
	})
}
