package batch

import (
	"context"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
)

func TestOpApprovedAfterBatchBeganSharesNoEarlierReads(t *testing.T) {
	began := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	approval := func(signature string, after time.Duration) Approval {
		return Approval{At: began.Add(after), Signature: []byte(signature)}
	}
	for _, c := range []struct {
		name      string
		signature []byte
		approvals []Approval
		shares    bool
	}{
		{"approved by the batch", []byte("bob"), []Approval{approval("alice", -time.Hour), approval("bob", time.Second)}, true},
		{
			"approved by another person since", []byte("bob"),
			[]Approval{approval("alice", time.Second), approval("bob", 2*time.Second)},
			false,
		},
		{"approved before Reconcile began", nil, []Approval{approval("alice", -time.Second)}, true},
		{"approved during Reconcile", nil, []Approval{approval("alice", time.Second)}, false},
	} {
		ctx := context.WithValue(t.Context(), key{}, batch{began, c.signature})
		if got := Began(ctx, c.approvals); got.IsZero() == c.shares {
			t.Errorf("%s: got %s, want sharing %t", c.name, got, c.shares)
		}
	}
}

func TestReconcileKeepsJustApprovedOpInItsBatch(t *testing.T) {
	clock, signature := clocktest.Clock{}, []byte("alice")
	for age, stays := range map[time.Duration]bool{0: true, time.Minute: false} {
		arrived := clock.Now().Add(-age - time.Second)
		var arrivals Arrivals
		approvals := []Approval{{At: clock.Now().Add(-age), Signature: signature, OfSeveral: true}}
		arrivals.Join(t.Context(), approvals[0], arrived)
		ctx := arrivals.Rejoin(Since(t.Context(), clock.Now()), approvals, clock.Now(), 30*time.Second)
		if got := Began(ctx, approvals); got.Equal(arrived) != stays {
			t.Errorf("approved %s ago: the batch began at %s, and its signature arrived at %s", age, got, arrived)
		}
	}
}
