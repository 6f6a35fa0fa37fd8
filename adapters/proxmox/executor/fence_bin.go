package executor

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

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
