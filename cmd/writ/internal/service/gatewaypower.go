package service

import (
	"context"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// withoutApproval reports whether the policy lets a call pass the gateway. It only reads the facts that the rules need: people
// often stop a guest because a storage or a node hangs.
func (s *Service) withoutApproval(ctx context.Context, in op.Intent) (bool, error) {
	policy, site := s.lastPolicy(ctx), s.identity().Site
	if !policy.MayPass(in.Class) {
		return false, nil
	}
	if policy.PassesByVMID(site, in) {
		return true, nil
	}
	c, err := s.host.PeekConfig(ctx, in.Target)
	if err != nil {
		return false, err
	}
	facts := op.Facts{Found: c.Seen.Found, Node: c.Seen.Node, Name: c.Seen.Name, Tags: c.Tags}
	needsPool, needsStorages := policy.MayPassWith(site, in, facts)
	if needsPool && !policy.Passes(site, in, facts) {
		if facts.Pool, err = s.host.PoolOf(ctx, *in.Target.Guest); err != nil {
			return false, err
		}
	}
	if needsStorages && !policy.Passes(site, in, facts) {
		if facts, err = s.host.Facts(ctx, in.Target); err != nil {
			return false, err
		}
	}
	return policy.Passes(site, in, facts), nil
}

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
