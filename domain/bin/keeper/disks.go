package keeper

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// checkStorages adds to a look what only the storages and their tasks show. A guest that is due is surveyed instead.
func (a *advance) checkStorages(ctx context.Context, seen *bin.Seen) (err error) {
	g := a.guest
	mayRun := g.State == bin.StateEntering || g.State == bin.StateWaiting || g.State == bin.StateDue
	unprotected := g.InBin() && !seen.Protection
	switch {
	case seen.Started != "" || unprotected:
		// The guest is being kept, and a keep must not depend on the guest's storages.
	case g.Order.Target.Guest == nil && mayRun:
		seen.DiskChange, err = a.findRecreation(ctx)
	case g.State == bin.StateWaiting && seen.Found:
		seen.DiskChange, err = a.compareDisks(ctx, seen.Observed, a.listDisks(ctx, seen.Observed))
	}
	return err
}

// listDisks doesn't wait long for a storage that hangs. The next check, or the survey on the guest's day, lists it again.
func (a *advance) listDisks(ctx context.Context, seen op.Observed) []op.ListedVolume {
	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	return a.cfg.Host.ListDisks(ctx, seen)
}

// findRecreation returns why a waiting volume may have been replaced since its last check; empty if nothing suggests that.
func (a *advance) findRecreation(ctx context.Context) (string, error) {
	g := a.guest
	if x := a.request.Document().Expect.Volume; x == nil || x.CTime != nil {
		return "", nil // the engine compares the signed time
	}
	since := g.Order.MadeAt
	// The searches overlap, because another leader's clock may have dated the last check.
	if checked := g.Check.OffAt.Add(-a.cfg.Engine.MaxClockSkew()); checked.After(since) {
		since = checked
	}
	evidence, err := a.cfg.Host.Recreated(ctx, g.Order.Target, since)
	if why := op.Because(evidence); why.Exists() {
		return "the volume may be a new one with the same name: " + why.String(), err
	}
	return "", err
}

// recordFirstList records the disks of a guest whose wait is about to begin, unless its days go on from an earlier order.
func (a *advance) recordFirstList(ctx context.Context, began *bin.Began) error {
	if a.guest.Order.Target.Guest == nil {
		return nil
	}
	seen := a.look.Guest.Observed
	earlier, err := bin.LoadDisks(ctx, a.cfg.Store, seen.VMID, began.Since)
	if earlier != nil || isCorrupt(err) {
		return nil // compareDisks reports the damage
	}
	if err != nil {
		return refusal.Unavailable("the record of its disks can't be read: %v", err)
	}
	disks := bin.ListedDisks(seen.Node, a.listDisks(ctx, seen))
	if len(disks) == 0 {
		return nil
	}
	return a.recordDisks(ctx, &bin.DisksListed{VMID: seen.VMID, Since: began.Since, Disks: disks})
}

// compareDisks returns how a guest's volumes differ from the record. It records what the record lacks, and the copies that a
// migration has made.
func (a *advance) compareDisks(ctx context.Context, seen op.Observed, volumes []op.ListedVolume) (change string, err error) {
	now, since := bin.ListedDisks(seen.Node, volumes), a.guest.Began.Since
	if len(now) == 0 {
		return "", nil
	}
	before, err := bin.LoadDisks(ctx, a.cfg.Store, seen.VMID, since)
	if err != nil {
		return "", refusal.Unavailable("the record of its disks can't be read: %v", err)
	}
	var leftAt int64
	if bin.MayHaveMigrated(before, now) {
		if leftAt, err = a.cfg.Host.MigratedFrom(ctx, targetOf(seen)); err != nil {
			return "", err
		}
	}
	change, next := bin.CompareDisks(before, now, leftAt)
	if change != "" || slices.Equal(before, next) {
		return change, nil
	}
	return "", a.recordDisks(ctx, &bin.DisksListed{VMID: seen.VMID, Since: since, Disks: next})
}

func (a *advance) recordDisks(ctx context.Context, e *bin.DisksListed) error {
	e.At = a.cfg.Clock.Now().UTC()
	if err := bin.RecordDisks(ctx, a.cfg.Store, a.cfg.Clock, e); err != nil {
		return refusal.Unavailable("the record of its disks can't be written: %v", err)
	}
	return nil
}

// checkSurveyedDisks compares the disks in a survey with the record.
func (a *advance) checkSurveyedDisks(ctx context.Context, survey *bin.Seen) (err error) {
	// With problems, the node may list other volumes of these names. The guest is held until people have solved them.
	if d := survey.Disks; d != nil && len(d.Wrong) == 0 {
		ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
		defer cancel()
		survey.DiskChange, err = a.compareDisks(ctx, survey.Observed, d.Volumes)
	}
	return err
}
