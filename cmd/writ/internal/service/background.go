package service

import (
	"context"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/checkup"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/renewal"
	"github.com/writ-pve/writ/domain/attention"
)

// background tracks the health of the service's background work. Its zero value is ready to use.
type background struct {
	began    time.Time
	failures attention.Failures // of the leader's work
	checkups atomic.Pointer[checkup.Watch]
}

// reportTo returns the function that takes the result of each try of some work.
func (s *Service) reportTo(w attention.Work) func(error) {
	return func(err error) {
		if err != nil && w.NeedsHost {
			if s.hostHealth.failing.Load() {
				return // the outage explains the failure, which would otherwise be listed briefly when the host is back
			}
			if watch := s.background.checkups.Load(); watch != nil {
				watch.Doubt()
			}
		}
		s.background.failures.Note(w, err, clock.System{}.Now())
	}
}

func (l look) backgroundWork(context.Context) (all []attention.Entry, _ error) {
	s := l.service
	if s.Engine.Leadership().Leads {
		all = s.background.failures.Entries()
	}
	for _, view := range s.views.byName {
		if err := view.Lag().Err; err != nil {
			all = append(all, attention.UpdatingLists.Failed(err))
			break
		}
	}
	if s.Changes != nil && s.Changes.Failing() {
		all = append(all, attention.Recording.Failed(nil))
	}
	if s.tracer != nil && s.tracer.Failing() {
		all = append(all, attention.Tracing.Failed(nil))
	}
	if s.GatewayURL != "" {
		if _, err := s.opts.Config.ReadGatewayClients(); err != nil {
			all = append(all, attention.ReadingClients.Failed(err))
		}
	}
	return all, nil
}

func (l look) renewal(context.Context) ([]attention.Entry, error) {
	last, found, err := renewal.Last(filepath.Dir(l.service.opts.Config.Source))
	if !found {
		return nil, err
	}
	return attention.OfRenewal(last, l.now.Sub(l.service.background.began), l.now), nil
}

func (l look) notices(ctx context.Context) (all []attention.Entry, _ error) {
	w := &l.service.watch
	if w.sender == nil {
		return nil, nil
	}
	deliveries, err := w.sender.Deliveries(ctx, w.delays)
	for _, d := range deliveries {
		all = append(all, attention.OfDelivery(d, l.now)...)
	}
	return all, err
}
