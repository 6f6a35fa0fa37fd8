package orders

import (
	"context"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// A FactReader reads what the policy's rules ask about a guest.
type FactReader struct {
	// Peek reads the guest's configuration alone: whether it exists, its node, its name and its tags.
	Peek   func(ctx context.Context, target op.Target) (op.Facts, error)
	PoolOf func(ctx context.Context, guest op.Guest) (string, error)
	All    func(ctx context.Context, target op.Target) (op.Facts, error)
}

// Passes reports whether the policy lets a call pass the gateway without approval. It only reads the facts that the rules need:
// people often stop a guest because a storage or a node hangs.
func (r FactReader) Passes(ctx context.Context, policy *gate.Policy, site gate.Site, in op.Intent) (bool, error) {
	if !policy.MayPass(in.Class) {
		return false, nil
	}
	if policy.PassesByVMID(site, in) {
		return true, nil
	}
	facts, err := r.Peek(ctx, in.Target)
	if err != nil {
		return false, err
	}
	needsPool, needsStorages := policy.MayPassWith(site, in, facts)
	if needsPool && !policy.Passes(site, in, facts) {
		if facts.Pool, err = r.PoolOf(ctx, *in.Target.Guest); err != nil {
			return false, err
		}
	}
	if needsStorages && !policy.Passes(site, in, facts) {
		if facts, err = r.All(ctx, in.Target); err != nil {
			return false, err
		}
	}
	return policy.Passes(site, in, facts), nil
}
