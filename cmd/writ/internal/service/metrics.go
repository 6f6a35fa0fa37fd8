package service

import (
	"context"

	"github.com/writ-pve/writ/adapters/metrics"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/projections"
)

// registerMetrics connects the metrics with the service's state.
func (s *Service) registerMetrics() {
	var room func() (free, total uint64, err error)
	var kept func() (uint64, error)
	var syncs func() (count uint64, within map[float64]uint64, sum float64)
	if s.Store.Embedded != nil {
		room, syncs = s.Store.Embedded.DiskSpace, s.Store.Embedded.SyncTimes
		kept = func() (uint64, error) {
			space, err := ledger.SpaceOf(s.Store.Embedded, s.opts.Config.Limits.DiskReserve)
			return uint64(space.Kept()), err
		}
	}
	views := make(map[string]func() projections.Lag)
	for name, v := range s.views() {
		views[name] = v.Lag
	}
	s.metrics.Watch(metrics.Sources{
		Engine: s.engine, Queue: s.opsInFlight, QueueLimit: s.opts.Config.Limits.Queue, Room: room, Kept: kept, Syncs: syncs,
		HostUsers: s.userConfig.lastSize, Views: views, Attention: s.attention,
		Checks: func(ctx context.Context) map[string]bool { return s.api.Checks(ctx) },
	})
}
