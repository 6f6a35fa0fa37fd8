package service

import (
	"cmp"
	"context"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/seal"
	sealview "github.com/writ-pve/writ/projections/seal"
)

// A sealsPart seals the ledger while this instance leads.
type sealsPart struct{ service *Service }

func (p sealsPart) start(_ context.Context, w *workers) error {
	s := p.service
	sealer := seal.Sealer{
		Store: s.Store, Agent: s.opts.Config.Agent, Instance: s.opts.Config.Instance,
		Current: func(ctx context.Context) (seal.State, error) {
			return sealview.Current(ctx, s.views.of(sealview.View{}), s.Store.LedgerID())
		},
		Changes:   func() string { return "" },
		Suspended: s.Engine.Suspended, Every: cmp.Or(s.opts.SealEvery, seal.Every), Clock: clock.System{}, Log: s.opts.Log,
		Report: s.reportTo(attention.Sealing),
	}
	if s.Changes != nil {
		sealer.Changes = s.Changes.Newest
	}
	w.run(func(ctx context.Context) {
		s.eachTerm(ctx, func(ctx context.Context, leads bool) {
			if leads {
				sealer.Run(ctx)
			}
		})
	})
	return nil
}
