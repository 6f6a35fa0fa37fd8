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
	s.StandingDesk = standing.NewDesk(s.identity(), s.metrics.Store(s.Store), clock.System{}, sharedPolicy{s}, s.promptEngine(), s.Host,
		s.standingOrders, deskService{service: s})
	return nil
}
