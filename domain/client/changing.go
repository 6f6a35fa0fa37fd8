package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/writ-pve/writ/domain/op"
)

// Changes must be called before a client changes the identity of a guest, such as the UUID of a virtual machine.
// After an error the change must not be passed on. Call the returned function once the host has answered, or won't,
// with its task if there is one. It records the new identity of the client's own guest, and waits for that until ctx
// ends.
//
// Another guest may look like the client's own afterwards. That is recorded before the change, because the host's
// answer can get lost, and so can the ledger.
func (m *TaskWatcher) Changes(ctx context.Context, client string, at op.Target) (changed func(ctx context.Context, upid string), _ error) {
	before, err := m.host.ReadGuest(ctx, at)
	if err != nil {
		return nil, fmt.Errorf("the guest can't be read: %w", err)
	}

	c := identityChange{client: client, before: before}
	err = m.book.Record(ctx, client, func(h *History) (Event, error) {
		var meaning Meaning
		if before.Found {
			meaning = h.Judge(GuestOf(before), m.clock.Now())
		}
		c.own = meaning.Own
		if meaning.Verdict == Means || !h.canBeDisguised(at.Guest.VMID) {
			return nil, nil // the change can't disguise the guest as one that the client means
		}
		return &Disguised{VMID: at.Guest.VMID}, nil
	})
	if err != nil {
		return nil, fmt.Errorf("the ledger can't be written to: %w", err)
	}

	return func(ctx context.Context, upid string) {
		record := func(ctx context.Context, now op.Observed, err error) error {
			if errors.Is(err, errGone) {
				return nil
			}
			if err == nil && c.harmless(now) {
				return nil
			}
			if err != nil || !c.changedOwnGuest(now) {
				return m.book.Disguised(ctx, client, at.Guest.VMID)
			}
			return m.recordIdentity(ctx, c, now)
		}
		m.watchChange(ctx, &watchedTask{client: client, at: at, upid: upid, record: record})
	}, nil
}

// An identityChange is a client's change of a guest's identity.
type identityChange struct {
	client string
	before op.Observed
	own    *Made // nil: the client has not made it
}

// harmless reports whether a guest that is not the client's own kept its identity.
func (c identityChange) harmless(now op.Observed) bool {
	return c.own == nil && c.sameGeneration(now) && GuestOf(c.before).Compare(GuestOf(now)) == op.MatchSame
}

// changedOwnGuest reports whether the client's own guest was changed.
func (c identityChange) changedOwnGuest(now op.Observed) bool {
	return c.own != nil && c.sameGeneration(now)
}

// sameGeneration reports whether the change reached the guest that was read before it. The host may have delayed it until
// another guest had the number.
func (c identityChange) sameGeneration(now op.Observed) bool {
	return c.before.Found && op.CompareGuests(c.before.Identity(), now.Identity()).SameGeneration()
}

// recordIdentity records the new identity of the client's own guest.
func (m *TaskWatcher) recordIdentity(ctx context.Context, c identityChange, now op.Observed) error {
	return m.retry(ctx, func() error {
		return m.book.Record(ctx, c.client, func(h *History) (Event, error) {
			if h.isNewestIdentity(GuestOf(now)) {
				return nil, nil
			}
			return &MadeGuest{Guest: GuestOf(now), Node: now.Node, UPID: c.own.upid}, nil
		})
	})
}
