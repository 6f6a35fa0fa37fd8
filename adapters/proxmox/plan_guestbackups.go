package proxmox

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/domain/op"
)

// PlanBackups returns a guest's backups as the plan of its destroy would list them, and nothing else. So it reads no other guest.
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
		return op.Plan{}, fmt.Errorf("no guest %d is listed", vmid)
	}

	in := op.Intent{Class: op.GuestDestroy, Target: target}
	p := op.Plan{Class: in.Class, Target: target}
	x := &planner{host: h.Cluster, in: in, seen: seen, plan: &p}
	x.backups(ctx, vmid, "")
	x.describeBackups(ctx)
	p.Sort()
	return p, nil
}
