package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/writ-pve/writ/domain/op"
)

// writ recognises a client's own guest by its identity, such as the UUID of a virtual machine. But a client can change identities. If it
// changes that of its own guest, the ledger must learn the new one. If it changes that of another guest, that guest may then look like
// its own. The event [Disguised] records this risk, and the identity under that VMID then no longer proves which guest the client means.

// BeforeIdentityChange must succeed before a client's change of a guest's identity goes to the host. It records the risk of a disguise
// first, because the host's answer can get lost, and the ledger can become unavailable.
//
// Call after once the host has answered, or won't, with the change's task if there is one. It records the result in the background.
// Without a task, it waits for that until ctx ends.
func (m *TaskWatcher) BeforeIdentityChange(
	ctx context.Context, client string, at op.Target,
) (after func(ctx context.Context, upid string), _ error) {
	before, err := m.host.ReadGuest(ctx, at)
	if err != nil {
		return nil, fmt.Errorf("the guest can't be read: %w", err)
	}

	change := &identityChange{watcher: m, client: client, vmid: at.Guest.VMID, before: before}
	if err := change.recordRisk(ctx); err != nil {
		return nil, fmt.Errorf("the ledger can't be written to: %w", err)
	}

	return func(ctx context.Context, upid string) {
		m.watchChange(ctx, &watchedTask{client: client, at: at, upid: upid, record: change.recordResult})
	}, nil
}

// An identityChange is a client's change of a guest's identity.
type identityChange struct {
	watcher *TaskWatcher
	client  string
	vmid    int
	before  op.Observed
	own     *Made // proves that the client has made the guest; nil if it hasn't. recordRisk sets it
}

// recordRisk records a disguise, unless the change can't cause one.
func (c *identityChange) recordRisk(ctx context.Context) error {
	return c.watcher.book.Record(ctx, c.client, func(h *History) (Event, error) {
		var meaning Meaning
		if c.before.Found {
			meaning = h.Judge(GuestOf(c.before), c.watcher.clock.Now())
		}
		c.own = meaning.Own

		isIntendedGuest := meaning.Verdict == Means // the client already knows this guest under the VMID
		if isIntendedGuest || !h.canBeDisguised(c.vmid) {
			return nil, nil
		}
		return &Disguised{VMID: c.vmid}, nil
	})
}

// recordResult records what the change has done, given a read of the guest afterwards.
func (c *identityChange) recordResult(ctx context.Context, now op.Observed, readErr error) error {
	if errors.Is(readErr, errGone) {
		return nil
	}

	// The host may have delayed the change until another guest had the VMID.
	isSameGuest := readErr == nil && c.before.Found && op.CompareGuests(c.before.Identity(), now.Identity()).SameGeneration()
	switch {
	case isSameGuest && c.own != nil:
		return c.recordNewIdentity(ctx, now)
	case isSameGuest && GuestOf(c.before).Compare(GuestOf(now)) == op.MatchSame:
		return nil // its identity hasn't changed
	default:
		return c.watcher.book.Disguised(ctx, c.client, c.vmid)
	}
}

// recordNewIdentity records the new identity of the client's own guest.
func (c *identityChange) recordNewIdentity(ctx context.Context, now op.Observed) error {
	return c.watcher.retry(ctx, func() error {
		return c.watcher.book.Record(ctx, c.client, func(h *History) (Event, error) {
			if h.isNewestIdentity(GuestOf(now)) {
				return nil, nil
			}
			return &MadeGuest{Guest: GuestOf(now), Node: now.Node, UPID: c.own.upid}, nil
		})
	})
}
