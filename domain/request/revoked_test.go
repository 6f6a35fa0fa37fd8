package request_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func (w *world) revokeKeyOfBob() {
	clocktest.Pass(time.Minute)
	w.policy.People["bob"].Keys[0].RevokedAt = time.Now().UTC().Format(time.RFC3339)
	w.enforce(w.service)
}

func (w *world) takeRoleFromBob() {
	role := w.policy.Roles["operator"]
	role.Holders = []string{"alice", "carol"}
	w.policy.Roles["operator"] = role
	w.enforce(w.service)
}

func wantApprovers(t *testing.T, w *world, n op.Nonce, want ...string) {
	t.Helper()
	r, err := w.desk.Get(t.Context(), request.Caller{ReadsAll: true}, n)
	if err != nil {
		t.Fatal(err)
	}

	var shown []string
	for _, a := range r.Approvals {
		shown = append(shown, a.Person)
	}
	s := w.status(n)
	if !s.IsOver() || !slices.Equal(shown, want) || !slices.Equal(slices.Sorted(slices.Values(s.ApprovedBy)), want) {
		t.Errorf("the order is %s, its request shows %v, and its status %v; want it ended, with %v", s.Word(), shown, s.ApprovedBy, want)
	}
}

func TestRevokedApprovalStaysOutAfterTheEnd(t *testing.T) {
	for how, leave := range map[string]func(*world){"revoked": (*world).revokeKeyOfBob, "removed": (*world).takeRoleFromBob} {
		for end, finish := range map[string]func(*world, op.Nonce){
			"kept": func(w *world, n op.Nonce) { w.withdrawToKeep(n) },
			"run":  func(w *world, _ op.Nonce) { w.passHours(3) },
			"expired": func(w *world, _ op.Nonce) {
				clocktest.Pass(30 * aDay) // while the service is down
				w.reconcileUntilIdle()
			},
		} {
			t.Run(how+" and "+end, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newLaterWorld(t)
					r := w.requestIn(time.Hour)
					leave(w)
					w.approveAs("carol", r)
					finish(w, r.Nonce)

					wantApprovers(t, w, r.Nonce, "alice", "carol")
					if got := len(w.history(r.Nonce).Approvals); got != 3 {
						t.Errorf("the record has %d approvals, want 3", got)
					}
				})
			})
		}
	}
}

func (w *world) letRequesterCount(counts bool) {
	role := w.policy.Roles["operator"]
	role.RequesterCounts = counts
	w.policy.Roles["operator"] = role
	w.enforce(w.service)
}

func TestRequestersApprovalStaysOutOnceItNoLongerCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLaterWorld(t)
		w.letRequesterCount(true)
		r, err := w.desk.Make(t.Context(), bot, destroy(105))
		if err != nil {
			t.Fatal(err)
		}
		w.approveAs(bot.Owner, r)

		w.letRequesterCount(false)
		w.approveAs("bob", r)
		if _, err := w.desk.Withdraw(t.Context(), bot, r.Nonce, "we need it"); err != nil {
			t.Fatal(err)
		}

		wantApprovers(t, w, r.Nonce, "bob")
	})
}

func TestEndedOrderIsJudgedByThePolicyOfItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLaterWorld(t)
		before := w.requestIn(time.Hour)
		w.withdrawToKeep(before.Nonce)
		w.reconcileUntilIdle()

		after := w.requestIn(time.Hour)
		w.revokeKeyOfBob()
		w.withdrawToKeep(after.Nonce)

		wantApprovers(t, w, before.Nonce, "alice", "bob")
		wantApprovers(t, w, after.Nonce, "alice")
	})
}
