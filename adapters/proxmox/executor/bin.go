package executor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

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
			"the guest is in the recycle bin, and nothing can hold back a lost request to destroy it " +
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
