package service

import (
	"cmp"
	"context"
	"errors"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/projections"
	sealview "github.com/writ-pve/writ/projections/seal"
)

// startSealView keeps the view of the seal up to date until ctx ends.
//
// Unlike the other views, it is rebuilt if it holds events that the ledger lacks. It follows all streams, so it also holds
// the alarms of an old copy that ran by mistake. That must not keep the newest copy from starting again.
func (s *Service) startSealView(ctx context.Context, replay *projections.Replay, data projections.ViewStore) {
	s.sealView = projections.New(s.Store, s.Store.StoreName, data, sealview.View{}, s.opts.Log)
	_ = replay.Add(ctx, s.sealView) // Run meets the same error
	s.running.Go(func() {
		err := s.sealView.Run(ctx)
		if _, refused := errors.AsType[*projections.RefusedError](err); refused {
			if err = data.Clear(ctx); err == nil {
				err = s.sealView.Run(ctx)
			}
		}
		if ctx.Err() == nil {
			s.reportFailure(s.viewFailure(sealview.View{}.Name(), err))
		}
	})
}

// startSeals seals the ledger while this instance leads.
func (s *Service) startSeals(ctx context.Context) error {
	sealer := seal.Sealer{
		Store: s.Store, Agent: s.opts.Config.Agent, Instance: s.opts.Config.Instance,
		Current: func(ctx context.Context) (seal.State, error) {
			return sealview.Current(ctx, s.sealView, s.Store.LedgerID())
		},
		Changes:   func() string { return "" },
		Suspended: s.engine.Suspended, Every: cmp.Or(s.opts.SealEvery, seal.Every), Clock: clock.System{}, Log: s.opts.Log,
		Report: s.reportTo(attention.Sealing),
	}
	if s.changes != nil {
		sealer.Changes = s.changes.Newest
	}
	ctx = s.untilClosed(ctx)
	s.running.Go(func() {
		s.eachTerm(ctx, func(ctx context.Context, leads bool) {
			if leads {
				sealer.Run(ctx)
			}
		})
	})
	return nil
}
