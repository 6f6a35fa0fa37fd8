package orders

import (
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/internal/text"
)

// A rotation tool makes a snapshot, and then deletes its oldest ones. It stops at the first one that needs approval, so the
// snapshots pile up.

// rotationsFor returns the standing orders under which a client rotates the snapshots with a name.
func (d *Desk) rotationsFor(ctx context.Context, name, snapshot string) []signedop.StandingOrder {
	orders, _ := d.cfg.Standing.RotationsOf(ctx, name) // making a snapshot is harmless, so it also passes while the ledger is unavailable
	return slices.DeleteFunc(orders, func(s signedop.StandingOrder) bool { return !s.Only.AllowsSnapshotName(snapshot) })
}

// BeforeSnapshot returns why a rotation tool may not make a snapshot. Otherwise the caller must call began, if it isn't nil, once
// the host has accepted the call.
func (d *Desk) BeforeSnapshot(ctx context.Context, name string, at op.Target, snapshot string) (began func(context.Context), _ op.Obstacle) {
	if len(d.rotationsFor(ctx, name, snapshot)) == 0 {
		return nil, op.Obstacle{}
	}
	if waiting, _ := d.Waiting(ctx, at.Guest.VMID); waiting != nil { // in doubt it passes, as above
		return nil, op.Becausef("%s, so its snapshots are held, and new ones would pile up. If you need the guest: writ keep %d",
			waiting.WaitText(), at.Guest.VMID)
	}
	// The guest is read before the call. Afterwards, another one could already have its number.
	seen, err := d.cfg.Host.ReadGuest(ctx, at)
	if err != nil || !seen.Found {
		return nil, op.Obstacle{}
	}
	return func(ctx context.Context) {
		if err := d.cfg.Book.NoteSnapshot(ctx, name, client.GuestOf(seen)); err != nil {
			d.cfg.Log.Warn("a snapshot is not on record, so deletions may need approval", "client", name, "vmid", seen.VMID, "err", err)
		}
	}, op.Obstacle{}
}

// lastSnapshot returns when a client that deletes a snapshot last made one of the same guest; zero if it didn't, and for other calls.
func (d *Desk) lastSnapshot(ctx context.Context, call opCall) (time.Time, error) {
	if call.in.Class != op.SnapshotDelete || call.guest == nil {
		return time.Time{}, nil
	}
	at, err := d.cfg.Book.LastSnapshot(ctx, call.by.Client, *call.guest)
	if err != nil {
		return at, unavailable("the record of snapshots can't be read: %v; nothing was done", err)
	}
	return at, nil
}

// whyRotationStops tells people that a keep stops a rotation tool, and how to let it go on; no obstacle for other calls.
func (d *Desk) whyRotationStops(ctx context.Context, call opCall, keeps []standing.Kept) op.Obstacle {
	if call.in.Class != op.SnapshotDelete || len(keeps) == 0 {
		return op.Obstacle{}
	}
	orders := d.rotationsFor(ctx, call.by.Client, call.in.Params.Snapshot)
	if len(orders) == 0 {
		return op.Obstacle{}
	}
	k := newest(keeps)
	k.Reason = text.Shorten(k.Reason, maxKeepReason)
	return op.Becausef("%s. To let the rotation go on: %s", whyKept(k), standing.CommandToLift([]op.Nonce{orders[0].Nonce}, call.seen.VMID))
}
