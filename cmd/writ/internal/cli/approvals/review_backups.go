package approvals

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// backupsTimeout limits how long a backup storage that hangs can delay an approval.
const backupsTimeout = 20 * time.Second

// refreshBackups replaces the recorded facts about the guest's backups with the present ones, if the service can read them.
func (v *review) refreshBackups(ctx context.Context, c *apiclient.Client) {
	guest := v.order.Target.Guest
	if guest == nil || v.said.Plan == nil || !v.said.IsWaiting() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, backupsTimeout)
	defer cancel()
	query := apiclient.PlanQuery(op.Intent{Class: v.order.Class, Target: op.Target{Guest: guest}, Params: v.order.Params})
	var answer ops.Plan
	if err := c.Get(ctx, "/v1/plan?"+query.Encode(), &answer); err != nil || len(answer.TakesAway)+len(answer.Stops) == 0 {
		return // the plan of a missing guest lists no backups
	}
	plan, fresh := v.said.Plan.Op(), answer.Op()
	isBackup := func(i op.PlanItem) bool { return i.Kind == op.PlanBackup || i.Kind == op.PlanOtherBackup }
	plan.Remains = replaceMatching(plan.Remains, fresh.Remains, isBackup)
	plan.Unknown = replaceMatching(plan.Unknown, fresh.Unknown, op.PlanGap.AboutBackups)
	plan.Sort()
	v.said.Plan, v.hasFreshBackups = new(ops.PlanOf(plan)), true
}

func replaceMatching[T any](old, fresh []T, matches func(T) bool) []T {
	return append(slices.DeleteFunc(old, matches), slices.DeleteFunc(fresh, func(x T) bool { return !matches(x) })...)
}

// printBackups describes the guest's backup, and says how old that information is.
func (v *review) printBackups(w io.Writer, plan op.Plan, now time.Time) {
	backup := backupText(plan)
	if backup != "" {
		fmt.Fprintf(w, "  backup    %s\n", backup)
	}
	losesGuest := plan.Class == op.GuestDestroy || plan.Class == op.RestoreOverwrite
	if !v.hasFreshBackups && (backup != "" || losesGuest) {
		age := max(now.Sub(v.said.MadeAt).Round(time.Minute), time.Minute)
		fmt.Fprintf(w, "  backups   as recorded about %s ago, and not checked again\n", text.DurationInWords(age))
	}
}
