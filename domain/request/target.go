package request

import (
	"context"
	"errors"
	"fmt"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A TargetReader reads targets.
type TargetReader interface {
	Executors() map[op.Class]host.Executor
	// LacksIdentity returns why an order can't be bound to this very target, and what to do; empty if it can.
	LacksIdentity(ctx context.Context, in op.Intent, seen op.Observed) string
}

// ReadTarget reads the target of a new order on the node that the intent names. It returns a *RefusedError if this can't be
// ordered, and host.ErrNoExecutor if the host can't do it. After any other error, the target is unknown.
func ReadTarget(ctx context.Context, at TargetReader, in op.Intent) (op.Observed, error) {
	return ReadTargetSkipping(ctx, at, in, host.Skip{})
}

// ReadTargetSkipping is ReadTarget without some reads.
func ReadTargetSkipping(ctx context.Context, at TargetReader, in op.Intent, skip host.Skip) (op.Observed, error) {
	seen, err := observe(ctx, at, in, skip)
	switch {
	case err != nil:
		return op.Observed{}, err
	case !seen.Found && in.Target.Guest != nil:
		return op.Observed{}, refused(reasonNotThere, "", "%s %d: the guest went away while it was read",
			in.Target.Guest.Type, in.Target.Guest.VMID)
	case !seen.Found:
		return op.Observed{}, refused(reasonNotThere, "", "the host has no %s", in.Target)
	case in.Params.Snapshot != "" && seen.Snapshot == nil:
		return op.Observed{}, refused(reasonNotThere, "params.snapshot", "%s: %s %d has no such snapshot",
			in.Params.Snapshot, seen.Type, seen.VMID)
	case in.Params.Archive != "" && seen.Archive == nil:
		return op.Observed{}, refused(reasonNotThere, "params.archive", "%s: node %s has no such backup", in.Params.Archive, seen.Node)
	}
	if lacks := op.Because(at.LacksIdentity(ctx, in, seen)); lacks.Exists() {
		return op.Observed{}, refused(reasonNoIdentity, "", "this can't be ordered: %s", lacks)
	}
	return seen, nil
}

func observe(ctx context.Context, at TargetReader, in op.Intent, skip host.Skip) (op.Observed, error) {
	x := at.Executors()[in.Class]
	if x == nil {
		return op.Observed{}, refused(reasonNoExecutor, "", "class %s: nothing here carries it out", in.Class)
	}
	return x.Observe(ctx, host.Attempt{Intent: in, Skip: skip})
}

// findNode returns the node of a guest. Callers may leave it out, or name a wrong one.
func findNode(ctx context.Context, host Host, g op.Guest, named string) (string, error) {
	found, ok, err := host.FindGuest(ctx, g.VMID)
	switch {
	case err != nil:
		return "", err
	case !ok:
		return "", refused(reasonNotThere, "target.guest.vmid", "the host has no guest %d, or the service may not see it", g.VMID)
	case found.Guest.Type != g.Type:
		return "", refused(reasonNotThere, "target.guest.type",
			"guest %d is of type %s, not %s: request that if it is the one you mean", g.VMID, found.Guest.Type, g.Type)
	case named != "" && named != found.Node:
		return "", refused(reasonNotThere, "target.node",
			"the guest is on %s, not on %.64q: leave the node out, or look again", found.Node, named)
	}
	return found.Node, nil
}

// refusedOrUnavailable returns the error for the caller after the host was read: refusals are permanent, everything else is
// temporary.
func refusedOrUnavailable(err error) error {
	var no *RefusedError
	switch {
	case errors.As(err, &no):
		return no
	case errors.Is(err, host.ErrNoExecutor):
		return refused(reasonNoExecutor, "", "%v", err)
	}
	return &UnavailableError{Why: fmt.Sprintf("the target can't be read: %v; nothing was asked for", err)}
}
