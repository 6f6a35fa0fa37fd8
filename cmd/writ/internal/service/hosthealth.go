package service

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
)

// hostHealthEvery is how often the service checks the host, unless something else has done so meanwhile.
const hostHealthEvery = time.Minute

// hostHealth remembers whether the host has answered its last check, so that a scrape needn't call it.
type hostHealth struct {
	failing atomic.Bool
	fresh   atomic.Bool // there is a result that refreshHostHealth hasn't seen
}

// note stores the result of a check.
func (h *hostHealth) note(ctx context.Context, err error) {
	if errors.Is(ctx.Err(), context.Canceled) {
		return // the caller has left, which says nothing about the host
	}
	h.failing.Store(err != nil)
	h.fresh.Store(true)
}

// recall returns an error if the last check has failed.
func (h *hostHealth) recall(context.Context) error {
	if h.failing.Load() {
		return errors.New("the host has failed its last check")
	}
	return nil
}

func (s *Service) checkHost(ctx context.Context) error {
	_, err := s.host.Version(ctx)
	s.hostHealth.note(ctx, err)
	return err
}

// watchHostHealth keeps the last check recent, also on a standby.
func (s *Service) watchHostHealth(ctx context.Context) error {
	ctx = s.untilClosed(ctx)
	s.running.Go(func() {
		for (clock.System{}).Wait(ctx, hostHealthEvery) == nil {
			s.refreshHostHealth(ctx)
		}
	})
	return nil
}

// refreshHostHealth checks the host, unless there is a result since the last call.
func (s *Service) refreshHostHealth(ctx context.Context) {
	if !s.hostHealth.fresh.Load() {
		ctx, cancel := context.WithTimeout(ctx, attentionTimeout)
		defer cancel()
		_ = s.checkHost(ctx) // it notes the result
	}
	s.hostHealth.fresh.Store(false)
}
