package proxmox

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

// maxHostNotes limits the notes of each backup in a list.
const maxHostNotes = 500

// PlanBackups returns the backups under a VMID, as the plan of its guest's destroy would list them, and nothing else. So it reads no other
// guest. If no guest has the VMID, each backup's note names the guest inside.
func (h *Host) PlanBackups(ctx context.Context, vmid int) (op.Plan, error) {
	x, err := h.listBackups(ctx, vmid)
	if err != nil {
		return op.Plan{}, err
	}

	x.describeBackups(ctx)
	x.plan.Sort()
	return *x.plan, nil
}

// listBackups returns a planner that has read the guest with a VMID, if there is one, and has found the backups under that VMID.
func (h *Host) listBackups(ctx context.Context, vmid int) (*planner, error) {
	target, found, err := h.FindGuest(ctx, vmid)
	var seen op.Observed
	if found {
		seen, err = h.ReadGuest(ctx, target)
	}
	if err != nil {
		return nil, fmt.Errorf("read guest %d: %w", vmid, err)
	}
	if !seen.Found {
		seen, target = op.Observed{}, op.Target{} // there is no guest to compare the backups with
	}

	in := op.Intent{Class: op.GuestDestroy, Target: target}
	x := &planner{host: h.Cluster, in: in, seen: seen, plan: &op.Plan{Class: in.Class, Target: target, Name: seen.Name}, isList: true}
	x.backups(ctx, vmid, "")
	return x, nil
}

// erasureTime limits reading the backups for an erasure. Those that aren't read by then are listed as unproven.
const erasureTime = 45 * time.Second

// ListErasure reads every backup under the VMID of a destroyed guest, and says which ones are of that guest.
func (h *Host) ListErasure(ctx context.Context, e retention.Erasure) (retention.ErasureList, error) {
	ctx, cancel := context.WithTimeout(ctx, erasureTime)
	defer cancel()
	x, err := h.listBackups(ctx, e.Guest.VMID)
	if err != nil {
		return retention.ErasureList{}, err
	}

	// The oldest come first, so that a later guest's backups can't use up the time.
	slices.SortFunc(x.found, func(a, b *backup) int { return cmp.Compare(a.Time, b.Time) })
	for some := range slices.Chunk(x.found, archivesRead) {
		brief, cancel := context.WithTimeout(ctx, archivesTime)
		x.readArchives(brief, some)
		cancel()
	}

	var others []op.PlanItem
	for _, b := range x.found {
		if x.describeForErasure(b, e) {
			x.addRemaining(b.PlanItem)
		} else {
			others = append(others, b.PlanItem)
		}
	}
	x.plan.Sort()
	return retention.ErasureList{Own: *x.plan, Others: others}, nil
}

// describeForErasure notes whose backup it is. It reports whether it belongs to the erasure.
func (x *planner) describeForErasure(b *backup, e retention.Erasure) bool {
	if b.err != nil {
		addNote(&b.PlanItem, op.NoteOwnerUnknown+": "+api.Clip(b.err.Error()))
		return false
	}

	inside := b.archive.Guest
	switch verdict, marks := e.Owner(inside.Identity()); {
	case verdict == op.OtherGuest:
		b.Kind = op.PlanOtherBackup
		addNote(&b.PlanItem, op.NoteOtherGuest+describeGuest(inside))
	case verdict != op.SameGuest:
		addNote(&b.PlanItem, fmt.Sprintf("%s: of %s (%s)", op.NoteOwnerUnknown, describeGuest(inside), marks))
	case x.seen.Found && e.MayBeBack(x.seen.Identity()):
		addNote(&b.PlanItem, "may be of the present guest, "+describeGuest(x.seen)+", which can't be told from the destroyed one")
	case !e.Precedes(b.PlanItem):
		addNote(&b.PlanItem, "has the destroyed guest's identity, but isn't dated before the destroy")
	case e.MayBePredecessors(b.PlanItem):
		addNote(&b.PlanItem, "has the destroyed guest's identity, but is older than an earlier destroy of this VMID")
	default:
		addNote(&b.PlanItem, "of the destroyed guest ("+marks+")")
		return true
	}
	return false
}
