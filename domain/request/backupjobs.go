package request

import (
	"context"
	"regexp"
	"strings"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// onBackupServer matches the id of a backup on Proxmox Backup Server.
var onBackupServer = regexp.MustCompile(`:backup/(vm|ct)/`)

// withActiveJobs adds to a plan the backup jobs that go on while its guest waits. They aren't part of the plan's digest.
//
// The guest must stay in its jobs if the rule demands a backup. The same holds for a later day without the recycle bin: that order
// is bound to its plan, which can list the guest's place in a job.
func (d *Desk) withActiveJobs(ctx context.Context, plan op.Plan, w draftWait) op.Plan {
	if w.drafted == nil || w.atOnce || plan.Class != op.GuestDestroy {
		return plan
	}
	for i, item := range plan.Remains {
		if onBackupServer.MatchString(item.Name) {
			plan.Remains[i].Note = strings.TrimPrefix(item.Note+"; the backup server may prune it unless it is protected", "; ")
		}
	}
	cluster, err := d.cfg.Host.RetentionOf(ctx, plan.Target.Guest.VMID)
	if err != nil {
		plan.Unknown = append(plan.Unknown, op.PlanGap{What: "whether a backup job prunes its backups while it waits", Why: err.Error()})
		return plan
	}
	staysInJobs := w.drafted.Terms.Backup != gate.BackupNone || w.setAside == ""
	plan.Remains = append(plan.Remains, cluster.ActiveJobs(plan, staysInJobs)...)
	return plan
}
