package request_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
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
				clocktest.Pass(time.Until(unapproved.ExpiresAt) + time.Second)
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

// Only the gateway's call says that the guest is the kept one.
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

// An agent's request only becomes its guest's order with the first approval.
func TestChangeBeforeTheFirstApprovalStrandsTheGuest(t *testing.T) {
	for name, meanwhile := range withAndWithoutCache {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(_ *testing.T, w *world) {
				r := w.make(claude, destroy(105))
				meanwhile(w)
				w.host.Change(105, func(g *op.Observed) { g.Config.Fingerprint = "tags" })
				w.approveAs("alice", r)
				w.passHours(3)
				w.wantState(bin.StateStranded, "its configuration has changed")
			})
		})
	}
}

func TestGuestsOrderKnowsWhetherItsCallerIsATool(t *testing.T) {
	for _, by := range []request.Caller{{Name: "terraform", HostUser: "ci@pve", Tool: true}, {Name: "carol@pve", HostUser: "carol@pve"}} {
		t.Run(by.Name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.makeAndCrash(by)
				w.restart()
				w.reconcileUntilIdle()
				if g := w.guest(); g.State != bin.StateWaiting || g.Order.ByTool != by.Tool {
					t.Errorf("got a guest that is %q, by a tool: %t", g.State, g.Order.ByTool)
				}
			})
		})
	}
}

// makeAndCrash records a request for guest 105, and cuts the process off before the request becomes the guest's order.
func (w *world) makeAndCrash(by request.Caller) op.Nonce {
	w.t.Helper()
	store, spec := w.store, destroyAgain(105)
	store.Change(func(f *storetest.Faulty) {
		f.After = func(c storetest.AppendCall, _ eventstore.Appended, _ error) {
			if _, made := request.NonceOfStream(string(c.Stream)); made {
				store.Cut()
			}
		}
	})
	spec.Nonce = op.NonceOf(w.draw())
	_, _ = w.desk.Make(w.t.Context(), by, spec)
	if w.history(spec.Nonce).State != request.StateOpen || w.guest().Request == spec.Nonce {
		w.t.Fatal("the crash didn't come between the request and the guest's order")
	}
	return spec.Nonce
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

// Without the crash, the second request replaces the first, and withdrawing it keeps the guest.
func TestWithdrawalKeepsGuestAlthoughTheServiceCrashedDuringTheRequest(t *testing.T) {
	click := request.Caller{Name: "carol@pve", HostUser: "carol@pve"}
	for name, by := range map[string]request.Caller{"API": agent, "click in Proxmox VE": click} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.request()
				w.keepGuest()
				clocktest.Pass(time.Minute)
				first := w.approveBoth(w.make(by, destroy(105)))
				clocktest.Pass(time.Minute)
				second := w.makeAndCrash(by)
				w.restart()
				w.reconcileUntilIdle()
				if _, err := w.desk.Withdraw(t.Context(), by, second, "we need it"); err != nil {
					t.Fatal(err)
				}
				w.passHours(54)
				if g := w.guest(); g.State != bin.StateKept || w.host.Launched(first.Nonce) != 0 {
					t.Errorf("the guest is %s, and was destroyed %d times; want it kept", g.State, w.host.Launched(first.Nonce))
				}
			})
		})
	}
}

// The gateway's clients can have any name, so only the draft shows that the caller is a tool.
func TestNamedToolDoesNotMarkKeptGuestAfterARestart(t *testing.T) {
	named := request.Caller{Name: "terraform", HostUser: "ci@pve", Tool: true}
	for name, newIdentity := range map[string]bool{"same identity": false, "new identity": true} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.make(named, destroy(105))
				w.keepGuest()
				spec := destroy(105)
				if spec.Kept = newIdentity; newIdentity {
					w.host.Make(105)
				}
				w.make(named, spec)
				w.restart()
				w.passHours(3)
				if w.host.See(105).Protection {
					t.Error("the guest was marked without an approval")
				}
			})
		})
	}
}
