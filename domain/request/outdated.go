package request

import (
	"context"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/wait"
)

// ByChange voids a request whose target has changed. No caller has such a name, so the void is neither a decline nor a keep.
const ByChange = "(change)"

const (
	whyOutdated  = "its target has changed since it was requested, so people must be asked again"
	whyOtherRole = "its role no longer covers its target, so another role must be asked"
)

// EndIfOutdated reads the target of an open request, and ends the request if its document can't fit that target again. After an error,
// it is unknown whether the document fits.
func (d *Desk) EndIfOutdated(ctx context.Context, n op.Nonce) error {
	return d.endIf(ctx, n, d.isOutdated, whyOutdated)
}

// EndIfForOtherRole ends an open request if its role no longer covers its target, and another one does. That takes few reads, or none.
func (d *Desk) EndIfForOtherRole(ctx context.Context, n op.Nonce) error {
	return d.endIf(ctx, n, d.isForOtherRole, whyOtherRole)
}

func (d *Desk) endIf(ctx context.Context, n op.Nonce, hasChanged func(context.Context, History) (bool, error), why string) error {
	epoch, err := d.leaderEpoch()
	if err != nil {
		return err
	}
	h, err := d.load(ctx, n)
	if err != nil || h.State != StateOpen {
		return err
	}

	if h.hasWait() { // the keeper watches a guest that waits, and people decide what becomes of it
		if g, err := d.keeper.Load(ctx, bin.StreamOf(h.Order.Target)); err != nil || g.Request == n {
			return err
		}
	}

	if changed, err := hasChanged(ctx, h); err != nil || !changed {
		return err
	}

	// An approval may come meanwhile. Its op finds the same change, so it doesn't matter which of the two is first.
	_, err = d.voidWhileOpen(ctx, epoch, h, op.No{By: ByChange, Reason: why})
	return err
}

func (d *Desk) isForOtherRole(ctx context.Context, h History) (bool, error) {
	scope := d.checkScope(ctx, h)
	if scope.why == "" {
		return false, nil
	}

	p, err := d.policy(ctx)
	if err != nil {
		return false, err
	}
	other, _ := gate.RoleFor(p, d.cfg.Identity.Site, h.Order.Intent(), scope.facts, "", h.Order.RequestedBy, h.Order.AtOnce)
	return other.Role != "", nil
}

// isOutdated reports whether a request's target differs from what its document expects, other than by a state that passes.
func (d *Desk) isOutdated(ctx context.Context, h History) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()

	slots := d.slotsFor(h.Order.Class)
	if !wait.ForSlot(ctx, slots) {
		return false, ctx.Err()
	}
	defer func() { <-slots }()

	seen, found, err := d.observeFor(ctx, h.Order, h.Made.Plan, hostTimeout)
	if err != nil {
		return false, err
	}
	// A lock's task may take back what it has changed. So does a container's backup, which unlocks before it deletes its snapshot.
	if seen.Lock != "" || seen.Config.BackupSnapshot {
		return false, nil
	}

	const expect = op.FieldExpect + "."
	found = found.Without(expect + "status")
	if seen.Protection && !h.Order.Class.About().CarriesCall { // the digest fits again without it, unless the call is to remove it
		found = found.Without(expect + "digest")
	}
	if h.inBin() { // the guest gets that mark when it enters
		found = found.Without(expect + "writ_id")
	}
	return found.Has(op.FieldExpect), nil
}
