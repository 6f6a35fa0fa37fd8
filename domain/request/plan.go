package request

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// readPlan reads the plan of a new request. Under a standing order, it only lists backups if a job may prune them during the wait.
func (d *Desk) readPlan(ctx context.Context, in op.Intent, skip host.Skip, w draftWait) (op.Plan, error) {
	plan, err := d.cfg.Host.PlanSkipping(ctx, in, skip)
	if err != nil {
		return plan, err
	}
	plan = d.withActiveJobs(ctx, plan, w)
	warns := slices.ContainsFunc(plan.ActiveJobs(), func(job op.PlanItem) bool { return job.Note != "" })
	if skip.Routine && warns {
		skip.Routine = false
		return d.readPlan(ctx, in, skip, w)
	}
	return plan, nil
}

// withActiveJobs adds to a plan the backup jobs that go on while its guest waits. They aren't part of the plan's digest.
//
// The guest must stay in its jobs if the rule demands a backup. The same holds for a later day without the recycle bin: that order
// is bound to its plan, which can list the guest's place in a job.
func (d *Desk) withActiveJobs(ctx context.Context, plan op.Plan, w draftWait) op.Plan {
	if w.drafted == nil || w.atOnce || plan.Class != op.GuestDestroy {
		return plan
	}
	for i, item := range plan.Remains {
		if op.OnBackupServer(item.Name) {
			plan.Remains[i].Note = strings.TrimPrefix(item.Note+"; the backup server may prune it unless it is protected", "; ")
		}
	}
	cluster, err := d.cfg.Host.RetentionOf(ctx, plan.Target.Guest.VMID)
	if err != nil {
		plan.Unknown = append(plan.Unknown, op.PlanGap{
			Kind: op.GapPruning, What: "whether a backup job prunes its backups while it waits", Why: err.Error(),
		})
		return plan
	}
	jobs := cluster.ActiveJobs(plan, true)
	if w.setAside != "" {
		jobs = cluster.ActiveJobsInBin(plan, w.drafted.Terms.Backup != gate.BackupNone)
	}
	plan.Remains = append(plan.Remains, jobs...)
	return plan
}

// fitPlan shortens the list of what remains if the plan is too long. The digest covers what is taken away, so that stays
// whole.
func fitPlan(p op.Plan) (op.Plan, error) {
	size := func() int {
		data, _ := op.Marshal(p)
		return len(data)
	}
	if size() <= maxPlanBytes {
		return p, nil
	}

	all := len(p.Remains)
	// Approvers look for the newest backups, so the oldest go first.
	isWarning := func(i op.PlanItem) bool { return i.Kind == op.PlanActiveJob || i.Kind == op.PlanAddress }
	warnings := slices.DeleteFunc(slices.Clone(p.Remains), func(i op.PlanItem) bool { return !isWarning(i) })
	rest := slices.DeleteFunc(slices.Clone(p.Remains), isWarning)
	slices.SortStableFunc(rest, func(a, b op.PlanItem) int { return cmp.Compare(b.Time, a.Time) })
	p.Remains = slices.Concat(warnings, rest) // warnings are dropped last

	p.Unknown = append(slices.Clone(p.Unknown), op.PlanGap{})
	for size() > maxPlanBytes {
		if len(p.Remains) == 0 {
			return p, refused(reasonTooLarge, "",
				"the list of what would be lost is too long for a request: sign a writ on your own (writ sign --plan)")
		}
		p.Remains = p.Remains[:len(p.Remains)/2]
		p.Unknown[len(p.Unknown)-1] = op.PlanGap{
			Kind: op.GapOther,
			What: "the rest of what remains",
			Why:  fmt.Sprintf("%d things are left out, as the list is too long for a request; writ plan shows them", all-len(p.Remains)),
		}
	}
	return p, nil
}
