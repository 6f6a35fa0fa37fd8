package executor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// inBin reports whether an attempt destroys a guest in the recycle bin. No other destroy is announced while its guest is
// protected.
func inBin(t Attempt) bool { return t.Class == op.GuestDestroy && t.Seen.Protection }

// openBin removes the protection of a guest in the recycle bin right before its destroy. Its errors are definite, because the
// destroy was not sent.
func (h *Launcher) openBin(ctx context.Context, t Attempt, p *tokenIssuer) error {
	if p == nil {
		return host.Definite(errors.New(
			"the guest is in the recycle bin, and nothing can hold back a lost call to destroy it " +
				"without a service user (host.proxmox.user)"))
	}
	if err := openBin(ctx, h.Connection, t); err != nil {
		p.discard(ctx)
		err = fmt.Errorf("the protection of the guest in the recycle bin could not be removed: %w", err)
		// Only a guest that is still protected gets another attempt. Otherwise people may just have removed the protection to keep
		// it, and closeBin would hide that.
		if sameConfig(api.ReadAgain(ctx), h.Cluster, t) == nil {
			return host.Unreached(err)
		}
		h.closeBin(ctx, t, p.log) // the write may have taken effect
		return host.Definite(err)
	}
	return nil
}

// closeBin protects a guest again that was not destroyed.
func (h *Launcher) closeBin(ctx context.Context, t Attempt, log *slog.Logger) {
	if err := protectAgain(ctx, h.Connection, t); err != nil {
		log.Warn("a guest in the recycle bin is not protected any more, so it will be kept", "err", err)
	}
}

// SetProtection is host.Detacher's, for a guest in the recycle bin.
func (h *Connection) SetProtection(ctx context.Context, seen op.Observed, on bool) (err error) {
	guest := op.Guest{Type: seen.Type, VMID: seen.VMID}
	if on {
		err = (&fencing{host: h, attempt: Attempt{Guest: guest}}).setProtection(ctx, seen)
	} else {
		err = unprotect(ctx, h, seen, guest, &op.Protection{After: seen.Digest})
	}
	lost, failed := errors.AsType[*api.RequestError](err)
	if errors.Is(err, errPending) || inventory.IsConfigConflict(err) || (failed && !lost.Written) {
		return host.Definite(err)
	}
	return err
}

// protectAgain is for a guest in the recycle bin whose destroy was not carried out after openBin.
func protectAgain(ctx context.Context, h *Connection, t Attempt) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), protectAgainTime)
	defer cancel()
	f := &fencing{host: h, attempt: t}
	if !f.protect(ctx) {
		return fmt.Errorf("protect the guest again: %q", f.reasons)
	}
	return nil
}

const protectAgainTime = 30 * time.Second

// openBin removes the protection of an announced guest in the recycle bin, so that the host destroys it. It must be the last
// write before the request. If this process dies in between, recovery protects the guest again.
//
// A copy of this write that arrives later than that leaves the guest unprotected, and it is then kept. It can't lead to a
// destroy: the attempt's token is void by then.
func openBin(ctx context.Context, h *Connection, t Attempt) error {
	before, err := h.ReadConfig(host.WithLook(ctx, t.recheck), t.Node, t.Guest)
	if err != nil {
		return err
	}
	err = unprotect(ctx, h, op.Observed{Node: t.Node}, t.Guest, &op.Protection{After: t.Seen.Digest})
	if !inventory.MayHaveWritten(err) || before.Seen.Digest != t.Seen.Digest {
		return err
	}
	// If the error came before the host compared the digest, only this comparison shows that nothing else has changed.
	after, unread := h.ReadConfig(ctx, t.Node, t.Guest)
	now := after.Seen
	isUnprotected := unread == nil && !now.Protection && now.Lock == ""
	if !isUnprotected || !now.Config.Matches(before.Seen.Config.Fingerprint) {
		return err
	}
	return nil
}
