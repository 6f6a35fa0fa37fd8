package service

import (
	"context"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/leftover"
	"github.com/writ-pve/writ/projections/status"
)

func (s *Service) leftovers() leftover.Book {
	return leftover.Book{Store: s.metrics.Store(s.Store), Clock: clock.System{}, List: func(ctx context.Context) ([]leftover.Disk, error) {
		return status.New(s.views.of(status.View{})).Leftovers(ctx, s.Store)
	}}
}

// sweepLeftovers takes the disks that are gone off the list. After a failure, they stay listed until the next sweep.
func (s *Service) sweepLeftovers(ctx context.Context) {
	if lead := s.Engine.Leadership(); lead.Leads && lead.Suspended == nil {
		_ = s.leftovers().Sweep(s.Host.ReadOnce(ctx), s.Host.IsGoneOrUsed)
	}
}

func (l look) leftovers(ctx context.Context) ([]attention.Entry, error) {
	if l.askHost { // people may just have deleted one
		brief, cancel := context.WithTimeout(ctx, attentionTimeout/2)
		defer cancel()
		l.service.sweepLeftovers(brief)
	}
	disks, err := l.service.leftovers().List(ctx)
	return attention.OfLeftovers(disks), err
}
