package orders_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// deleteBackups orders some deletions on one storage, and returns the last one's task.
func (w *world) deleteBackups(count int) (last orders.Task) {
	w.t.Helper()
	return w.deleteBackupsIn(nil, count)
}

// deleteBackupsIn is deleteBackups for the orders of one prune.
func (w *world) deleteBackupsIn(prune *orders.SharedTask, count int) (last orders.Task) {
	w.t.Helper()
	by := orders.Caller{Client: "terraform", AuthID: "terraform@pve!tf", Shared: prune}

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

// keepGuest records a keep of the backups' guest.
func (w *world) keepGuest() {
	w.t.Helper()
	keep := &bin.KeepCarried{
		Header: bin.Header{Agent: "lab", Instance: "i", Epoch: 1, At: time.Now().UTC()},
		Guest:  op.Guest{Type: op.QEMU, VMID: 911}, Identity: bin.IdentityOf(w.guest),
	}
	if _, err := bin.Append(w.t.Context(), w.memory, clocktest.Clock{}, bin.Guest{Stream: bin.GuestStream(911)}, keep); err != nil {
		w.t.Fatal(err)
	}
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

// Reconcile copies a call that is waiting for admission. Before it acts on that copy, the call is admitted, and fails once.
func TestAdmissionThatEndsDuringReconcileDoesNotCountAgainstCall(t *testing.T) {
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

func TestHangingDeletionLosesItsPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.covers, w.hangs = nil, true
		w.deleteBackupsIn(new(orders.SharedTask), 5)

		clocktest.Pass(gate.LaunchWithin - time.Second)
		if len(w.ordered) != 4 {
			t.Errorf("got %d ops while four are running, want no more", len(w.ordered))
		}

		clocktest.Pass(2 * time.Second)
		if len(w.ordered) != 5 {
			t.Errorf("got %d ops, want the fifth admitted although the others hang", len(w.ordered))
		}
	})
}

func TestPruneDropsItsLookAfterAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.takes, w.away = time.Second, 4
		w.deleteBackupsIn(new(orders.SharedTask), 8) // the first four fail, and then the others are admitted
		clocktest.Pass(3 * time.Second)

		if len(w.looks) != 8 || w.looks[0] == nil || w.looks[0] != w.looks[3] {
			t.Fatalf("got the looks %v, want eight, of which the first four are the same", w.looks)
		}
		if slices.Contains(w.looks[4:], w.looks[0]) {
			t.Error("a later request has reused the look that had failed")
		}
	})
}

// The keep comes after the call, and before the deletion is admitted.
func TestDeletionThatHasWaitedSeesNewKeep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.takes = 10 * time.Second
		prune := new(orders.SharedTask)
		w.deleteBackupsIn(prune, 4)
		synctest.Wait() // otherwise the fifth could be admitted before one of these

		last := w.deleteBackupsIn(prune, 5).Order // the first four are repeats

		clocktest.Pass(time.Second)
		w.keepGuest()
		clocktest.Pass(time.Minute)

		got, err := w.desk.Task(t.Context(), last.Client, last.UPID)
		if err != nil || got.Exit != "its guest has been kept since this call" {
			t.Errorf("got the phase %v, the exit %q and %v, want a refusal because of the keep", got.Phase, got.Exit, err)
		}
	})
}

func TestPruneReadsKeptGuestOnceWhileItArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.keepGuest()
		w.takes = time.Minute

		w.deleteBackupsIn(new(orders.SharedTask), 28)
		synctest.Wait()
		if reads := w.guestReads.Load(); reads != 1+4 {
			t.Errorf("got %d reads of the guest, want one for the prune, and one for each admitted deletion", reads)
		}
		clocktest.Pass(time.Hour)
	})
}
