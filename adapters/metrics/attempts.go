package metrics

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// attemptBuckets are in seconds. A restore can take hours.
var attemptBuckets = []float64{.25, 1, 2.5, 10, 30, 120, 600, 3600, 14400}

// claimReadTime limits how long reading a claim may delay the answer to an append.
const claimReadTime = time.Second

// timeAttempt observes how long an attempt took, by the times on record.
func (s *store) timeAttempt(ctx context.Context, end op.Header, outcome string) {
	if began, known := s.claimedAt(ctx, end); known {
		s.m.attempts.WithLabelValues(string(end.Class), outcome).Observe(end.At.Sub(began).Seconds())
	}
}

// claimedAt only reads the ledger for an attempt that another process has claimed.
func (s *store) claimedAt(ctx context.Context, end op.Header) (time.Time, bool) {
	remembered, _ := s.m.claims.LoadAndDelete(end.OpID)
	if at, ok := remembered.(time.Time); ok {
		return at, true
	}

	ctx, cancel := context.WithTimeout(ctx, claimReadTime)
	defer cancel()
	o, err := journal.LoadOp(ctx, s.Store, s.LedgerID(), end.Nonce)
	if err != nil || o.Started == nil || o.Attempt != end.Attempt {
		return time.Time{}, false
	}
	return o.Started.At, true
}
