package service

import (
	"cmp"
	"context"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/recoveryqueue"
)

// This file lets a standby read from the ledger what the leader has in memory.

// policyInForce returns the policy that the leader enforces. Only the engine may use s.policies.Current, which fails at a standby.
func (s *Service) policyInForce(ctx context.Context) (*gate.Policy, error) {
	lead := s.Engine.Leadership()
	if lead.Leads || lead.Suspended != nil { // an old copy of the ledger doesn't show what is in force
		return s.policies.Current(ctx)
	}
	return s.policies.OnRecord(ctx)
}

// A sharedPolicy provides the policy in force. Before a desk accepts anything, it checks that this instance leads.
type sharedPolicy struct{ service *Service }

func (p sharedPolicy) Current(ctx context.Context) (*gate.Policy, error) {
	return p.service.policyInForce(ctx)
}

// Unresolved returns the ops whose outcome is unknown.
func (e promptEngine) Unresolved() []job.Answer {
	lead := e.Leadership()
	if lead.Leads || lead.Leader == "" {
		return e.Engine.Unresolved()
	}

	items, err := e.views.opsInFlight.List(context.Background()) // a local view
	if err != nil {
		return nil // GET /v1/recovery and writ status read the same view, and report the error
	}
	return append(recoveryqueue.Undecided(items), recoveryqueue.Unanswered(items, clock.System{}.Now(), lead.DescribeLeader())...)
}

// Advise explains an op in flight.
func (e promptEngine) Advise(o *op.Op) *job.Advice {
	own := e.Engine.Advise(o)
	if own.Cause != job.CauseStandby {
		return own
	}

	recorded := e.views.opsInFlight.Advice(context.Background(), o, own.Option(op.EffectUnknown).Refusal) // a local view
	return cmp.Or(recorded, own)
}
