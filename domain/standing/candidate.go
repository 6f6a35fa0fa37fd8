package standing

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// A candidate is an op that a client wants, and what was read to decide on it.
type candidate struct {
	ClientOp

	epoch  uint64
	own    *OwnEvidence
	policy *gate.Policy
	facts  op.Facts
	// snapshot is the snapshot that the client has made under the name that the op deletes. It is nil if there is none, or if the
	// order lacks only.own_snapshots.
	snapshot *client.Snapshot
	// removal is the request desk's draft if the guest goes into the recycle bin; nil if the op runs at once.
	removal *signedop.Document
}

func (d *Desk) readCandidate(ctx context.Context, epoch uint64, a ClientOp, skip host.Skip) (candidate, error) {
	w := candidate{ClientOp: a, epoch: epoch}
	w.Intent = a.Intent.Clone()
	if a.Seen.Node != "" {
		w.Intent.Target.Node = a.Seen.Node
	}
	var err error
	if w.own, err = d.ownGuest(ctx, a.Client, a.Own); err != nil {
		return w, err
	}
	if w.policy, err = d.policy(ctx); err != nil {
		return w, err
	}
	if w.facts, err = d.cfg.Host.Facts(ctx, w.Intent.Target); err != nil {
		return w, unavailable("the target can't be read: %v; nothing was done", err)
	}
	return w, d.readTarget(ctx, &w, skip)
}

// readTarget reads what the op's document has to expect of the target.
func (d *Desk) readTarget(ctx context.Context, w *candidate, skip host.Skip) error {
	meant := w.Seen
	seen, err := request.ReadTargetSkipping(ctx, d.cfg.Host, w.Intent, skip)
	var no *request.RefusedError
	switch {
	case errors.As(err, &no):
		return fmt.Errorf("%w: %w", ErrNotCovered, no)
	case errors.Is(err, host.ErrNoExecutor):
		return fmt.Errorf("%w: %w", ErrNotCovered, err)
	case err != nil:
		return unavailable("the target can't be read: %v; nothing was done", err)
	case w.Intent.Target.Guest != nil && client.GuestOf(seen).Compare(client.GuestOf(meant)) != op.MatchSame && seen.Digest != meant.Digest:
		return unavailable("guest %d was just replaced by another one; nothing was done", seen.VMID)
	}

	if err := needsPeople(seen); err != nil {
		return err
	}
	if err := d.checkAfterRestore(ctx, w.Intent.Target, seen); err != nil {
		return err
	}
	if len(seen.NotSeen) > 0 { // a removal with undo doesn't get here: its guest enters the recycle bin, and is held on its day
		return fmt.Errorf("%w: guests on a node that is off may use its disks", ErrNotCovered)
	}
	if err := d.checkOlderThanCall(ctx, w.ClientOp, seen); err != nil {
		return err
	}

	w.Seen = seen
	if seen.Node != "" {
		w.Intent.Target.Node = seen.Node
	}
	return nil
}

// checkAfterRestore returns an error if a restore may have lost the removal or the keep of a target's guest. A guest only counts as
// checked once its stream is up to date, and from then on the op's second look finds both.
func (d *Desk) checkAfterRestore(ctx context.Context, target op.Target, seen op.Observed) error {
	if target.Guest != nil && seen.InBin == "" { // a volume doesn't show its owner's marks
		return nil
	}
	if kept, err := bin.KeepIfUnchecked(ctx, d.cfg.Store, d.cfg.Clock, d.cfg.Identity, seen); err != nil {
		return unavailable("the guest's keep can't be recorded: %v; nothing was done", err)
	} else if kept {
		return ErrKept
	}
	switch unchecked, err := bin.IsUnchecked(ctx, d.cfg.Store, target.Owner()); {
	case err != nil:
		return unavailable("the record of restores can't be read: %v; nothing was done", err)
	case unchecked:
		return fmt.Errorf("%w: writ was restored, and has yet to check whether guest %d is in the recycle bin", ErrNotCovered, target.Owner())
	}
	return nil
}

// checkOlderThanCall returns an ErrNotCovered if a delayed call may have meant an earlier snapshot or volume with the same name.
func (d *Desk) checkOlderThanCall(ctx context.Context, a ClientOp, seen op.Observed) error {
	if a.CalledAt.IsZero() {
		return nil
	}
	called := a.CalledAt.Unix()
	newer := (seen.Snapshot != nil && seen.Snapshot.Time > called) || (seen.Volume != nil && seen.Volume.CTime > called)
	if seen.Volume != nil && seen.Volume.CTime == 0 {
		why, err := d.cfg.Host.Recreated(ctx, a.Intent.Target, a.CalledAt)
		if err != nil {
			return unavailable("the volume's age can't be read: %v; nothing was done", err)
		}
		newer = op.Because(why).Exists()
	}
	if newer {
		return fmt.Errorf("%w: the call was delayed, and its snapshot or volume may have been replaced since", ErrNotCovered)
	}
	return nil
}

// needsPeople returns an ErrNotCovered if no standing order may decide about a target.
func needsPeople(seen op.Observed) error {
	switch {
	case len(seen.Stray) > 0:
		// These disks may belong to other people's earlier guest. The document doesn't expect any that appear later, so those
		// stop the op.
		return fmt.Errorf("%w: disks would go with guest %d that its configuration does not name (%s): people have to check them",
			ErrNotCovered, seen.VMID, strings.Join(seen.Stray, ", "))
	case len(seen.Unread) > 0:
		return fmt.Errorf("%w: %s can't be read, and may use disks of guest %d: people have to decide",
			ErrNotCovered, strings.Join(seen.Unread, "; "), seen.VMID)
	}
	return nil
}

// noteOtherUses sets DestroyedHere to the latest use of the VMID under any of the client's orders.
// The gate itself only sees the uses of one order.
func (w *candidate) noteOtherUses(orders []History) {
	guest, err := signedop.IdentityOf(w.Seen)
	if err != nil {
		return // no order covers the destruction of such a guest
	}
	for _, h := range orders {
		for _, u := range h.Uses {
			if u.Destroys == nil || u.Destroys.VMID != guest.VMID || u.Destroys.Same(guest) {
				continue
			}
			if at := u.At.Add(gate.LaunchWithin); w.DestroyedHere == nil || w.DestroyedHere.Before(at) {
				w.DestroyedHere = &at
			}
		}
	}
}
