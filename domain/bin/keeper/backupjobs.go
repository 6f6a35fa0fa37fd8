package keeper

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// uncoveredJobs returns the backup jobs that included a kept guest when it was requested, and no longer do. People are advised to
// take a waiting guest out of the jobs that prune. The guest is kept even if this can't be read.
func (a *advance) uncoveredJobs(ctx context.Context) []string {
	var active []op.PlanItem
	for _, n := range append(slices.Clone(a.guest.Replaced), a.guest.Request) {
		if r, err := a.cfg.Desk.Request(ctx, n); err == nil {
			active = append(active, r.Plan().ActiveJobs()...)
		}
	}
	if len(active) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	vmid := a.guest.Order.Target.Owner()
	cluster, err := a.cfg.Host.RetentionOf(ctx, vmid)
	if err != nil {
		return nil
	}
	return journal.FitLines(cluster.Uncovered(vmid, active))
}
