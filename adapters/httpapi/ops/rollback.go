package ops

import (
	"context"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/signedop"
)

// isRestored reports whether the ledger was restored. The orders may be nil.
func isRestored(orders Orders) bool { return orders != nil && !orders.RestoredAt().IsZero() }

// correctSubmission marks the answer to a writ that may have run.
func (a *api) correctSubmission(ctx context.Context, ans job.Answer, envelope []byte) job.Answer {
	if !isRestored(a.Orders) {
		return ans
	}

	writ, err := signedop.Parse(envelope)
	if err != nil {
		return ans
	}
	return a.Orders.CorrectAnswer(ctx, ans, writ.Nonce(), writ.UnverifiedDocument().Audience)
}

// whyNoOp explains a nonce without an op.
func (a *api) whyNoOp() string {
	if isRestored(a.Orders) {
		return "no such operation is on record, but writ was restored from a backup: writ applied says whether it may have run"
	}
	return "no such operation is on record: it was never claimed"
}
