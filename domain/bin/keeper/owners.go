package keeper

import (
	"context"
	"errors"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// strandOwners strands each waiting guest whose disk a kept guest uses. It comes before every step of a guest that is leaving, so a
// crash can't skip it, and the guest has its protection until then. Seen is the guest on the host, if that was read.
func (a *advance) strandOwners(ctx context.Context, seen *bin.Seen) error {
	if a.guest.State != bin.StateLeaving {
		return nil
	}

	var present []string
	if seen != nil {
		present = seen.Config.Others
	}

	for _, volume := range a.guest.ForeignVolumes(a.request.Plan(), present) {
		err := a.strandOwnerOf(ctx, volume)
		for errors.Is(err, bin.ErrOutdated) {
			err = a.strandOwnerOf(ctx, volume)
		}
		if err != nil {
			return refusal.Unavailable("writ can't check whether the owner of %s is waiting: %v", volume, err)
		}
	}
	return nil
}

func (a *advance) strandOwnerOf(ctx context.Context, volume string) error {
	owner, err := bin.Load(ctx, a.cfg.Store, bin.GuestStream(op.ParseVolumeID(volume).DiskOwner))
	if isCorrupt(err) {
		return nil // such a guest is never destroyed
	}
	if err != nil || !owner.CanLoseDiskTo(a.guest) {
		return err
	}

	request, err := a.cfg.Desk.Request(ctx, owner.Request)
	if err != nil {
		return err
	}
	e := owner.StrandFor(a.guest, volume, request.Document())
	if e == nil {
		return nil
	}

	e.Header = a.guestHeader(owner.Request, a.epoch)
	if _, err := a.appendGuest(ctx, owner, e); err != nil {
		return err
	}
	a.Wake(owner.Stream)
	a.cfg.Desk.Recheck(owner.Request)
	return nil
}
