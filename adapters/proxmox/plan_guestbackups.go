package proxmox

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/domain/op"
)

// maxHostNotes limits the notes of each backup in a list.
const maxHostNotes = 500

// PlanBackups returns the backups under a VMID, as the plan of its guest's destroy would list them, and nothing else. So it reads no other
// guest. If no guest has the VMID, each backup's note names the guest inside.
func (h *Host) PlanBackups(ctx context.Context, vmid int) (op.Plan, error) {
	target, found, err := h.FindGuest(ctx, vmid)
	var seen op.Observed
	if found {
		seen, err = h.ReadGuest(ctx, target)
	}
	if err != nil {
		return op.Plan{}, fmt.Errorf("read guest %d: %w", vmid, err)
	}
	if !seen.Found {
		seen = op.Observed{} // there is no guest to compare the backups with
	}

	in := op.Intent{Class: op.GuestDestroy, Target: target}
	p := op.Plan{Class: in.Class, Target: target}
	x := &planner{host: h.Cluster, in: in, seen: seen, plan: &p, showsNotes: true}
	x.backups(ctx, vmid, "")
	x.describeBackups(ctx)
	p.Sort()
	return p, nil
}
