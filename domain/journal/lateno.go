package journal

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

func lateNoStream(n op.Nonce) Stream[[]op.LateNo] {
	return Stream[[]op.LateNo]{
		Name: op.LateNoStream(n), Nonce: n, Correlation: string(n),
		Fold: func(all []op.LateNo, rec op.Record) ([]op.LateNo, error) {
			no, err := op.DecodeAs(rec.Type, rec.Data, new(op.LateNo))
			if err != nil {
				return all, err
			}
			return append(slices.Clip(all), *no), nil
		},
	}
}

// LoadLateNoes returns an op's late noes, oldest first.
func LoadLateNoes(ctx context.Context, from Ledger, n op.Nonce) ([]op.LateNo, error) {
	return lateNoStream(n).Load(ctx, from)
}

// RecordLateNo records one no for each caller. The first isn't enough: a tool that has stopped its own task may call again, unless
// another caller has said no, too.
func RecordLateNo(ctx context.Context, store eventstore.Store, clock Clock, no op.LateNo) error {
	no.By = FitName(no.By)
	no.Reason = FitText(no.Reason)

	_, err := New(store, clock, lateNoStream(no.Nonce)).Update(ctx, func(all []op.LateNo) (Event, error) {
		if slices.ContainsFunc(all, func(earlier op.LateNo) bool { return earlier.By == no.By }) {
			return nil, nil
		}
		return &no, nil
	})
	return err
}
