package request

import (
	"context"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
)

func TestOpApprovedAfterBatchBeganSharesNoEarlierReads(t *testing.T) {
	began := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	approval := func(signature string, after time.Duration) *Approved {
		return &Approved{Header: Header{At: began.Add(after)}, Signature: []byte(signature)}
	}
	for _, c := range []struct {
		name      string
		signature []byte
		approvals []*Approved
		shares    bool
	}{
		{"approved by the batch", []byte("bob"), []*Approved{approval("alice", -time.Hour), approval("bob", time.Second)}, true},
		{
			"approved by another person since", []byte("bob"),
			[]*Approved{approval("alice", time.Second), approval("bob", 2*time.Second)},
			false,
		},
		{"approved before Reconcile began", nil, []*Approved{approval("alice", -time.Second)}, true},
		{"approved during Reconcile", nil, []*Approved{approval("alice", time.Second)}, false},
	} {
		ctx := context.WithValue(t.Context(), batchKey{}, batch{began, c.signature})
		if got := batchBegan(ctx, History{Approvals: c.approvals}); got.IsZero() == c.shares {
			t.Errorf("%s: got %s, want sharing %t", c.name, got, c.shares)
		}
	}
}

func TestReconcileKeepsJustApprovedOpInItsBatch(t *testing.T) {
	clock, signature := clocktest.Clock{}, []byte("alice")
	for age, stays := range map[time.Duration]bool{0: true, time.Minute: false} {
		arrived := clock.Now().Add(-age - time.Second)
		d := &Desk{cfg: Config{Clock: clock}, batches: map[op.Digest]time.Time{op.DigestOf(signature): arrived}}
		h := History{Approvals: []*Approved{{Header: Header{At: clock.Now().Add(-age)}, Signature: signature, Batch: []byte("batch")}}}
		if got := batchBegan(d.approvedBatch(batchSince(t.Context(), d.cfg.Clock.Now()), h), h); got.Equal(arrived) != stays {
			t.Errorf("approved %s ago: the batch began at %s, and its signature arrived at %s", age, got, arrived)
		}
	}
}
