package request_test

import (
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestOnlyRequestsSubmittedByApprovalsLeaveQuota(t *testing.T) {
	for name, c := range map[string]struct {
		then   func(w *world, r request.Request)
		state  request.State
		leaves bool
	}{
		"approved":        {func(w *world, r request.Request) { w.approveBoth(r) }, request.StateSubmitted, true},
		"partly approved": {func(w *world, r request.Request) { w.approveAs("alice", r) }, request.StateOpen, false},
		"withdrawn after an approval": {func(w *world, r request.Request) {
			w.approveAs("alice", r)
			if _, err := w.desk.Withdraw(w.t.Context(), agent, r.Nonce, ""); err != nil {
				w.t.Fatal(err)
			}
		}, request.StateWithdrawn, false},
	} {
		play := func(t *testing.T) {
			w := newWorld(t)
			w.limits = [2]int{1, 1}
			w.restart()

			r := w.make(agent, destroy(105))
			c.then(w, r)
			w.passMinutes(1)

			err := w.desk.CheckQuota(agent.Name)
			if state := w.history(r.Nonce).State; state != c.state || (err == nil) != c.leaves {
				t.Errorf("got %s and %v, want %s and room for another request: %t", state, err, c.state, c.leaves)
			}
		}
		t.Run(name, func(t *testing.T) { synctest.Test(t, play) })
	}
}

func TestRequestSubmittedUnderStandingOrderStaysInQuota(t *testing.T) {
	inUndoWorld(t, func(t *testing.T, w *world) {
		w.mostWaiting = 1
		w.setUndo("10m")
		w.restart()
		w.addOrder(func(s *signedop.StandingOrder) { s.Undo = "10m" })

		r := w.remove(105)
		w.passMinutes(30)

		err := w.desk.CheckQuota(cleaner.Name)
		if state := w.history(r.Nonce).State; state != request.StateSubmitted || err == nil {
			t.Errorf("got %s and %v, want a submitted request that still counts", state, err)
		}
	})
}
