package request_test

import (
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/domain/request"
)

func TestPeopleWhoMayApproveMayDecline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.request()
		for _, by := range []request.Caller{
			{Name: "mallory", Approves: true, ReadsAll: true},
			{Name: "bob", ReadsAll: true},
			{Name: "claude", Owner: "bob", Approves: true, Agent: true},
		} {
			if _, err := w.desk.Withdraw(t.Context(), by, r.Nonce, "no"); err == nil {
				t.Fatalf("%+v has declined it", by)
			}
		}
		for range 2 {
			got, err := w.desk.Withdraw(t.Context(), request.Caller{Name: "bob", Approves: true}, r.Nonce, "no")
			if err != nil || got.State != request.StateWithdrawn || got.EndedBy != "bob" {
				t.Errorf("a holder of the role: got %s by %q, %v", got.State, got.EndedBy, err)
			}
		}
	})
}
