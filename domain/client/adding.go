package client

import (
	"context"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// Adds must be called before a client adds new disks to a guest, on these storages. Call the returned function once the
// host has answered, with its task if there is one: it records the disks that the client's own guest got, and waits for
// that until ctx ends. Adds returns nil if older disks can't be ruled out, or the guest isn't the client's own.
func (m *TaskWatcher) Adds(
	ctx context.Context, client string, at op.Target, storages []string,
) (added func(ctx context.Context, upid string)) {
	before, err := m.host.ReadGuest(ctx, at)
	if err != nil || !before.Found {
		return nil
	}
	own, err := m.book.Own(ctx, client, before)
	if err != nil || own == nil {
		return nil
	}

	var older []string // disks with the guest's number
	for _, storage := range storages {
		disks, err := m.host.DisksOf(ctx, before.Node, storage, before.VMID)
		if err != nil {
			return nil
		}
		older = append(older, disks...)
	}

	record := func(ctx context.Context, seen op.Observed, err error) error {
		if err != nil || GuestOf(seen).Compare(GuestOf(before)) != op.MatchSame {
			return err
		}
		return m.book.ChangeOwns(ctx, client, seen.VMID, own.upid, func(o *Owns) {
			for _, volid := range seen.Volumes {
				storage, _, _ := strings.Cut(volid, ":")
				if slices.Contains(storages, storage) && !slices.Contains(older, volid) && !slices.Contains(o.Disks, volid) {
					o.Disks = append(o.Disks, volid)
				}
			}
		})
	}

	return func(ctx context.Context, upid string) {
		m.watchChange(ctx, &watchedTask{client: client, at: at, upid: upid, record: record})
	}
}
