package engine

import (
	"context"
	"errors"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// newIdentityTimeout limits how long the end of an op waits for the host to show its guest.
const newIdentityTimeout = 10 * time.Second

// carryKeep makes a keep cover the identity that a rollback or a restore has given its guest. It must succeed before the op's next
// event is appended: after a crash, the op then still holds its target, and recovery repeats this.
func (e *Engine) carryKeep(ctx context.Context, o *op.Op, next op.Record) error {
	if !endsWithNewIdentity(o, next) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, newIdentityTimeout+e.cfg.AppendTimeout)
	defer cancel()

	vmid := o.Started.Target.Owner()
	g, err := bin.Load(ctx, e.cfg.Store, bin.GuestStream(vmid))
	_, badEvent := errors.AsType[*op.CorruptStreamError](err)
	if _, badStream := errors.AsType[*eventstore.CorruptError](err); badEvent || badStream {
		return nil // no order runs on a guest whose record can't be read
	}
	if err != nil || len(g.Keeps) == 0 {
		return err
	}

	brief, cancelRead := context.WithTimeout(ctx, newIdentityTimeout)
	defer cancelRead()
	var identity bin.Identity // if the guest can't be read, the keep covers any guest with its VMID
	if now, err := host.ReadOwner(brief, e.guests, vmid); err == nil {
		if !now.Found {
			return nil
		}
		identity = bin.IdentityOf(now)
	}

	return bin.CarryKeep(ctx, e.cfg.Store, e.cfg.Clock, e.cfg.Identity, bin.GuestStream(vmid), func(g bin.Guest) *bin.KeepCarried {
		return g.KeepToCarry(o.Launching.Observed, identity)
	})
}

// endsWithNewIdentity reports whether an event ends a rollback or a restore that may have had an effect.
func endsWithNewIdentity(o *op.Op, next op.Record) bool {
	if o.Launching == nil || (o.Started.Class != op.SnapshotRollback && o.Started.Class != op.RestoreOverwrite) {
		return false
	}
	if next.Type != op.TypeFailed {
		return next.Type == op.TypeSucceeded
	}

	var failed op.Failed
	return op.Unmarshal(next.Data, &failed) != nil || failed.Effect != op.EffectNone
}
