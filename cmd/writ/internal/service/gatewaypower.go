package service

import (
	"context"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// peekGuest reads a guest's identity, without its status.
func (s *Service) peekGuest(ctx context.Context, target op.Target) (op.Observed, error) {
	c, err := s.host.PeekConfig(ctx, target)
	return c.Seen, err
}

// lastPolicy returns the policy in force, or the last one that this instance saw in force; nil if it has seen none.
func (s *Service) lastPolicy(ctx context.Context) *gate.Policy {
	if s.engine.Leadership().Suspended == nil { // an old copy of the ledger doesn't show what is in force
		s.policies.Refresh(ctx)
	}
	return s.policies.LastSeen()
}

// policyEvery is how often an instance looks for a policy that another one has put in force.
const policyEvery = 5 * time.Second

// watchPolicy keeps the gateway's policy up to date, so that a standby has it when the database fails.
func (s *Service) watchPolicy(ctx context.Context) error {
	if c := s.opts.Config; c.Serve.ProxmoxListen == "" || !c.Store.Remote() {
		return nil
	}
	s.lastPolicy(ctx)
	ctx = s.untilClosed(ctx)
	s.running.Go(func() {
		for (clock.System{}).Wait(ctx, policyEvery) == nil {
			s.lastPolicy(ctx)
		}
	})
	return nil
}

// withoutApproval reports whether the policy lets a call pass the gateway.
func (s *Service) withoutApproval(ctx context.Context, in op.Intent) (bool, error) {
	peek := func(ctx context.Context, target op.Target) (op.Facts, error) {
		c, err := s.host.PeekConfig(ctx, target)
		return op.Facts{Found: c.Seen.Found, Node: c.Seen.Node, Name: c.Seen.Name, Tags: c.Tags}, err
	}
	return orders.FactReader{Peek: peek, PoolOf: s.host.PoolOf, All: s.host.Facts}.Passes(ctx, s.lastPolicy(ctx), s.identity().Site, in)
}
