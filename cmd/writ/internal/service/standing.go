package service

import (
	"context"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/standing"
)

// startStanding accepts standing orders.
func (s *Service) startStanding(context.Context) error {
	var err error
	s.standingDesk, err = standing.NewDesk(standing.Config{
		Identity: s.identity(), Store: s.metrics.Store(s.Store), Book: s.standingOrders, Policies: sharedPolicy{s},
		Engine: s.engine, Host: s.host, Clock: clock.System{}, CheckSpace: s.checkDiskSpace,
	})
	return err
}
