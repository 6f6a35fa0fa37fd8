package request_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/request"
)

var claude = request.Caller{Name: "claude", Owner: "carol", Agent: true}

func TestAgentsRequestChangesNothingBeforeItIsApproved(t *testing.T) {
	for name, approved := range map[string]int{"approved at once": 0, "approved on the next day": 21, "not approved": -1} { // after hours
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				before := w.host.See(105)
				r, err := w.desk.Make(t.Context(), claude, destroy(105))
				if err != nil {
					t.Fatal(err)
				}
				w.restart()
				w.passHours(max(approved, 0))
				if approved < 0 {
					w.passHours(21)
				}
				if got, err := w.desk.Get(t.Context(), desk, r.Nonce); err != nil || got.State != request.StateOpen ||
					!strings.Contains(got.Why, "with the first approval") {
					t.Errorf("got %s (%s), %v", got.State, got.Why, err)
				}
				if now := w.host.See(105); !reflect.DeepEqual(now, before) || w.inBin() != nil {
					t.Errorf("before an approval: got %+v, listed as %+v; want it unchanged: %+v", now, w.inBin(), before)
				}
				if approved < 0 {
					w.passHours(6)
					w.wantKept(r.Nonce, "no one approved it within a day")
					if now := w.host.See(105); !reflect.DeepEqual(now, before) {
						t.Errorf("without an approval: got %+v; want it unchanged: %+v", now, before)
					}
					return
				}
				if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("alice"))); err != nil {
					t.Fatal(err)
				}
				if got := w.inBin(); got == nil || got.Since.IsZero() || !w.host.See(105).Protection {
					t.Errorf("after the first approval: got %+v, want it in the recycle bin", got)
				}
				w.passHours(45)
				if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("bob"))); err != nil {
					t.Fatal(err)
				}
				w.reconcileUntilIdle()
				if w.host.Launched(r.Nonce) != 0 {
					t.Error("it was destroyed before it had spent two days in the recycle bin")
				}
				w.passHours(27)
				if w.host.Launched(r.Nonce) != 1 {
					t.Errorf("it was not destroyed: %+v", w.inBin())
				}
			})
		})
	}
}
