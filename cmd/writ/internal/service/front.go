package service

import (
	"context"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/cmd/writ/internal/checkup"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/attention"
)

// followFront switches to a fallback node while the usual one is lost, until ctx ends. It also runs on a standby.
func (s *Service) followFront(ctx context.Context) {
	s.Host.ActiveFront(ctx) // makes the first choice, unless other work has

	var before inventory.Fallback
	for {
		if now, _ := s.Host.Fallback(); now.Node != before.Node {
			s.noteSwitch(ctx, now)
			before = now
		}
		if (clock.System{}).Wait(ctx, inventory.ChooseFrontEvery) != nil {
			return
		}
		s.Host.ChooseFront(ctx)
	}
}

// noteSwitch logs a new front node, and renews the results that came from the previous one.
func (s *Service) noteSwitch(ctx context.Context, to inventory.Fallback) {
	usual := s.opts.Config.Host.Proxmox.URL
	if to.Node == "" {
		s.opts.Log.Info("the usual node is back", "url", usual)
	} else {
		s.opts.Log.Warn("switched to a fallback node", "node", to.Node, "url", usual, "err", to.Why)
	}

	if watch := s.background.checkups.Load(); watch != nil {
		watch.Doubt()
	}
	ctx, cancel := context.WithTimeout(ctx, attentionTimeout)
	defer cancel()
	_ = s.hostHealth.check(ctx) // it notes the result
}

func (l look) fallback() []attention.Entry {
	if e, ok := checkup.Fallback(l.service.opts.Config, l.service.Host); ok {
		return []attention.Entry{e}
	}
	return nil
}
