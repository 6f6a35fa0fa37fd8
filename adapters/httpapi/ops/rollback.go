package ops

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// restoredOrders are Orders that know which orders may have run after the backup from which the ledger was restored.
type restoredOrders interface {
	RestoredAt() time.Time
	MayHaveRun(ctx context.Context, n op.Nonce, audience string) (bool, error)
	CorrectAnswer(ctx context.Context, a job.Answer, n op.Nonce, audience string) job.Answer
}

var _ restoredOrders = (*request.Desk)(nil)

// restored returns false unless the ledger was restored.
func restored(orders Orders) (restoredOrders, bool) {
	r, ok := orders.(restoredOrders)
	return r, ok && !r.RestoredAt().IsZero()
}

// correctSubmission marks the answer to a writ that may have run.
func (a *api) correctSubmission(ctx context.Context, ans job.Answer, envelope []byte) job.Answer {
	orders, ok := restored(a.Orders)
	if !ok {
		return ans
	}

	writ, err := signedop.Parse(envelope)
	if err != nil {
		return ans
	}
	return orders.CorrectAnswer(ctx, ans, writ.Nonce(), writ.UnverifiedDocument().Audience)
}

// whyNoOp explains a nonce without an op.
func (a *api) whyNoOp() string {
	if _, ok := restored(a.Orders); ok {
		return "no op with this nonce is on record, but writ was restored from a backup: writ applied says whether it may have run"
	}
	return "no op with this nonce is on record: it was never claimed"
}
