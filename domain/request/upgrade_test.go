package request_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// upgrade restarts on the ledger as version 7bebeb9 would have left it, without the streams of guests and drafts. One request
// may also lose its approvals.
func (w *world) upgrade(unapproved op.Nonce) {
	w.t.Helper()
	old := storetest.NewMemory(ledgerID)
	w.store.Cut()
	for e, err := range w.memory.ReadAll(w.t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			w.t.Fatal(err)
		}
		newer := strings.HasPrefix(string(e.Stream), bin.StreamPrefix) || strings.HasPrefix(string(e.Stream), request.DraftPrefix)
		if newer || (string(e.Stream) == request.Stream(unapproved) && e.Revision > 0) {
			continue
		}
		expected := eventstore.NoStream()
		if e.Revision > 0 {
			expected = eventstore.At(e.Revision - 1)
		}
		if _, err := old.Append(w.t.Context(), e.Stream, expected,
			eventstore.Proposed{ID: e.ID, Type: e.Type, Data: e.Data, Metadata: e.Metadata}); err != nil {
			w.t.Fatal(err)
		}
	}
	w.stop()
	w.memory = old
	w.service = w.start("node-b", 0)
}

func TestGuestGoesOnWaitingAfterAnUpgrade(t *testing.T) {
	inWeekWorld(t, func(_ *testing.T, w *world) {
		w.recycle()
		w.passHours(12)
		w.upgrade("")
		w.wantDestroyedIn(36)
	})
}

func TestRequestThatWasReplacedBeforeAnUpgradeKeepsTheGuest(t *testing.T) {
	for name, keep := range map[string]func(*world, op.Nonce){
		"withdrawn": (*world).withdrawToKeep,
		"voided":    func(w *world, n op.Nonce) { w.desk.Void(w.t.Context(), n, op.No{By: "desk", Reason: "we need it"}) },
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(_ *testing.T, w *world) {
				first := w.recycle()
				clocktest.Pass(time.Minute)
				second := w.recycleAgain()
				w.upgrade("")
				keep(w, first.Nonce)
				w.wantKept(second.Nonce, "we need it")
			})
		})
	}
}

func TestWithdrawingAfterAnUpgradeFailsUntilTheGuestIsKnown(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		first := w.recycle()
		clocktest.Pass(time.Minute)
		w.recycleAgain()
		w.upgrade("")
		w.building = true
		_, err := w.desk.Withdraw(t.Context(), request.Caller{Name: "carol", Voids: true}, first.Nonce, "")
		if !errors.As(err, new(*request.UnavailableError)) {
			t.Errorf("got %v, want an error that says to try again: the guest still waits", err)
		}
	})
}

// That version let an agent's request replace another one without an approval.
func TestGuestOfAnUnapprovedAgentIsListedAfterAnUpgrade(t *testing.T) {
	inBinWorld(t, func(_ *testing.T, w *world) {
		w.approveBoth(w.make(claude, destroy(105)))
		clocktest.Pass(time.Minute)
		second := w.approveAs("alice", w.make(claude, destroyAgain(105)))
		w.upgrade(second.Nonce)
		w.reconcileUntilIdle()
		w.wantState(bin.StateWaiting, "")
		w.keepGuest()
		w.wantKept(second.Nonce, "we need it")
	})
}

func TestGuestInAnOldLedgerCanBeKeptAtOnce(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.recycle()
		w.upgrade("")
		by := request.Caller{Name: "carol", ReadsAll: true, Voids: true}
		// Until the open requests are listed, the desk can't know that the guest waits.
		w.building = true
		if _, err := w.desk.Keep(t.Context(), by, guest105, ""); !errors.As(err, new(*request.UnavailableError)) {
			t.Errorf("while the list is being rebuilt: got %v, want an error that says to try again", err)
		}
		w.building = false
		if r, err := w.desk.Keep(t.Context(), by, guest105, ""); err != nil || r.Wait.State != bin.StateKept || w.host.See(105).Protection {
			t.Errorf("got %+v, %v; want it kept, without protection", r.Wait, err)
		}
	})
}

// People went back to version 7bebeb9, which marks the guest of every request, and upgraded again.
func TestKeptGuestThatAnOlderVersionMarkedAgainIsListed(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.make(tool, destroy(105))
		w.keepGuest()
		clocktest.Pass(time.Minute)
		setAside := w.history(w.make(tool, destroy(105)).Nonce).Order.SetAside
		w.host.Change(105, func(g *op.Observed) { g.Protection, g.InBin = true, string(setAside[:8]) })
		marked := &op.SetAside{SetAside: setAside, OpID: strings.Repeat("a", 20), Guest: guest105, Node: "pve1", At: time.Now().UTC()}
		if _, err := bin.Begin(t.Context(), w.store, clocktest.Clock{}, marked); err != nil {
			t.Fatal(err)
		}
		w.restart()
		w.passHours(3)
		w.wantState(bin.StateWaiting, "")
	})
}
