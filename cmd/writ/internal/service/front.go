package service

import (
	"context"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/attention"
)

// followFront lets another node stand in while the usual one is lost, until ctx ends. It also runs on a standby.
func (s *Service) followFront(ctx context.Context) {
	s.Host.ActiveFront(ctx) // makes the first choice, unless other work has

	var before inventory.StandIn
	for {
		if now, _ := s.Host.StandIn(); now.Node != before.Node {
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
func (s *Service) noteSwitch(ctx context.Context, to inventory.StandIn) {
	usual := s.opts.Config.Host.Proxmox.URL
	if to.Node == "" {
		s.opts.Log.Info("the usual node is back", "url", usual)
	} else {
		s.opts.Log.Warn("another node stands in for the usual one", "node", to.Node, "url", usual, "err", to.Why)
	}

	if watch := s.background.checkups.Load(); watch != nil {
		watch.Doubt()
	}
	ctx, cancel := context.WithTimeout(ctx, attentionTimeout)
	defer cancel()
	_ = s.hostHealth.check(ctx) // it notes the result
}

func (l look) standIn() []attention.Entry {
	if standIn, ok := l.service.Host.StandIn(); ok {
		return []attention.Entry{attention.OfStandIn(standIn.Node)}
	}
	return nil
}
