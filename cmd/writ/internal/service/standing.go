package service

import (
	"context"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/standing"
)

// A standingPart accepts standing orders.
type standingPart struct{ service *Service }

func (p standingPart) start(context.Context, *workers) error {
	s := p.service
	var err error
	s.StandingDesk, err = standing.NewDesk(standing.Config{
		Identity: s.identity(), Store: s.metrics.Store(s.Store), Book: s.standingOrders, Policies: sharedPolicy{s},
		Engine: s.promptEngine(), Host: s.Host, Clock: clock.System{}, CheckSpace: s.checkDiskSpace, Unreachable: s.unreachable,
	})
	return err
}
