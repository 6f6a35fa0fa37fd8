package request_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

// The desk must decide alike whether its cache is filled, or empty after a restart.
var withAndWithoutCache = map[string]func(*world){"served": func(*world) {}, "restarted": (*world).restart}

// setQuorum changes the policy's file. It comes into force with a reload or a restart.
func (w *world) setQuorum(n int) {
	role := w.policy.Roles["operator"]
	role.Quorum = n
	w.policy.Roles["operator"] = role
}

// The op's claim may still be on its way to the ledger, even if the approvals are too few by now.
func TestExpiryVoidsRequestThatWasApprovedUnderAnEarlierPolicy(t *testing.T) {
	for name, meanwhile := range withAndWithoutCache {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				approved, unapproved := w.request(), w.approveAs("alice", w.request())
				w.host.SetUnreachable(errors.New("connection refused"))
				w.approveBoth(approved)
				w.setQuorum(3)
				w.enforce(w.service)
				meanwhile(w)
				w.reconcile(t)
				time.Sleep(time.Until(unapproved.ExpiresAt) + time.Second)
				w.reconcile(t)
				for n, want := range map[op.Nonce]op.State{approved.Nonce: op.StateVoided, unapproved.Nonce: op.Absent} {
					if h, o := w.history(n), w.op(n); h.State != "expired" || o.State != want {
						t.Errorf("got a request that is %s, and op %q; want it expired, and op %q", h.State, o.State, want)
					}
				}
			})
		})
	}
}

// Operators often change the policy with a restart.
func TestPolicyThatCompletesTheApprovalsLateMovesTheDay(t *testing.T) {
	for name, c := range map[string]struct {
		quorums     []int // each comes into force with a restart
		after, left int   // hours
		why         string
	}{
		"late":                    {[]int{1}, 45, 24, "it was approved late"},
		"late, and changed again": {[]int{1, 3, 1}, 45, 24, "it was approved late"},
		"early":                   {[]int{1}, 12, 36, ""},
	} {
		t.Run(name, func(t *testing.T) {
			inWeekWorld(t, func(_ *testing.T, w *world) {
				w.approveAs("alice", w.request())
				w.passHours(c.after)
				for _, quorum := range c.quorums {
					w.setQuorum(quorum)
					w.restart()
				}
				w.reconcileUntilIdle()
				w.wantState(bin.StateWaiting, c.why)
				w.wantDestroyedIn(c.left)
			})
		})
	}
}

func TestKeyThatBecomesValidLateMovesTheDay(t *testing.T) {
	inWeekWorld(t, func(_ *testing.T, w *world) {
		w.recycle()
		w.policy.People["bob"].Keys[0].NotBefore = time.Now().Add(45 * time.Hour).UTC().Format(time.RFC3339)
		w.enforce(w.service)
		w.passHours(45)
		w.restart()
		w.wantDestroyedIn(24)
	})
}

func TestPolicyUnderWhichTheApprovalsStayEnoughLeavesTheDay(t *testing.T) {
	inWeekWorld(t, func(_ *testing.T, w *world) {
		w.recycle()
		w.passHours(42)
		w.setQuorum(1)
		w.restart()
		w.wantDestroyedIn(6)
	})
}

// Only the gateway's call says that the guest is the kept one, and the request doesn't record that.
func TestToolDoesNotMarkKeptGuestWithNewIdentity(t *testing.T) {
	for name, meanwhile := range withAndWithoutCache {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.make(tool, destroy(105))
				w.keepGuest()
				w.host.Make(105)
				spec := destroy(105)
				spec.Kept = true
				again := w.make(tool, spec)
				meanwhile(w)
				w.passHours(3)
				if w.wantState(bin.StateKept, ""); w.host.See(105).Protection {
					t.Error("the guest was marked without an approval")
				}
				w.approveBoth(again)
				w.wantState(bin.StateWaiting, "")
			})
		})
	}
}

func TestRecycleBinIsInUseRightAfterARestart(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.recycle()
		w.setUndo("")
		w.restart()
		if !w.desk.UsesBin(t.Context()) {
			t.Error("clients hide the recycle bin, although a guest is there")
		}
	})
}
