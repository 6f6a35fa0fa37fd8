package feed

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/seal"
)

// announcedStreams are the streams whose events must leave the machine, because its administrators could hide them.
var announcedStreams = []string{gate.PolicyStream, op.LedgerStream, seal.Stream}

// announce describes an event of those streams for collectors in e, and returns its notice for people, if it has one. It
// leaves e without a kind if there is nothing to report.
func (f Ledger) announce(ctx context.Context, e *notice.Event, rec eventstore.Recorded) (n *notice.Notice, err error) {
	id := op.ID(rec.ID)
	var policy gate.Loaded
	var rollback op.RollbackAccepted
	var sealed seal.Sealed

	switch {
	// The first policy, at revision 0, isn't a change.
	case rec.Type == gate.TypeLoaded && rec.Revision > 0 && op.Unmarshal(rec.Data, &policy) == nil:
		before, err := f.policyBefore(ctx, rec.Revision)
		if err != nil {
			return nil, err
		}
		n = notice.OfPolicy(id, before, policy)
		n.Text = strings.Join(append(f.effectsOnOrders(ctx, before, policy), n.Text), "\n")
		e.Kind = notice.PolicyEvent
		e.Time = policy.At
		e.Instance = policy.Instance
		e.Message = fmt.Sprintf("policy %d is in force: %s", policy.Serial, strings.Join(gate.Diff(before.Policy, policy.Policy), " "))
	case rec.Type == op.TypeRollbackAccepted && op.Unmarshal(rec.Data, &rollback) == nil:
		n = notice.OfRollback(id, rollback)
		e.Kind = notice.AlarmEvent
		e.Time = rollback.At
		e.User = rollback.By
		e.Reason = rollback.Reason
		e.Message = n.Title
	case rec.Type == seal.TypeSealed && op.Unmarshal(rec.Data, &sealed) == nil:
		n = notice.OfSeal(id, sealed)
		e.Kind = notice.SealEvent
		e.Time = sealed.At
		e.Instance = sealed.Instance
		e.Message = sealed.Seal.String()
	}
	return n, nil
}

// policyBefore returns the policy before a revision. If that is damaged, it returns an empty one, so that all of the new
// policy is announced.
func (f Ledger) policyBefore(ctx context.Context, revision eventstore.Revision) (gate.Loaded, error) {
	for rec, err := range f.Store.ReadStream(ctx, gate.PolicyStream, revision-1) {
		if _, damaged := errors.AsType[*eventstore.CorruptError](err); err != nil && !damaged {
			return gate.Loaded{}, fmt.Errorf("read the previous policy: %w", err)
		}
		var before gate.Loaded
		if op.Unmarshal(rec.Data, &before) == nil {
			return before, nil
		}
		break
	}
	return gate.Loaded{}, nil
}

// effectsOnOrders names the standing orders that a new policy ends or widens. If people edited the policy file by hand, no
// command has warned them of these effects.
func (f Ledger) effectsOnOrders(ctx context.Context, before, after gate.Loaded) []string {
	if f.StandingOrders == nil {
		return nil
	}
	was, _ := gate.Compile(before.Policy, before.Serial) // a damaged one accepts no order
	is, _ := gate.Compile(after.Policy, after.Serial)
	effects, err := f.StandingOrders.PolicyEffects(ctx, after.At, was, is)
	if err != nil { // the notice matters more
		return append(effects, "The effect on standing orders is unknown: see writ standing ls.")
	}
	return effects
}
