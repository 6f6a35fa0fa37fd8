package approvals

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
)

// adviseOnParams names the flag that a refused request lacks, if its parameters don't suit its class.
func adviseOnParams(ctx context.Context, w io.Writer, c *apiclient.Client, what *writfile.Flags, in op.Intent) {
	in.Target.Node = cmp.Or(in.Target.Node, "any") // the service looks up the real node
	err := in.Check()
	if err == nil {
		return
	}

	field, _ := op.FieldOf(err)
	switch classes := what.ClassesFor(field); {
	case len(classes) > 0:
		fmt.Fprintf(w, "Did you mean --class %s?\n", strings.Join(classes, " or "))
	case field == "params.snapshot":
		fmt.Fprintln(w, "Name the snapshot with --snapshot NAME.")
	case field == "params.archive":
		fmt.Fprintln(w, "Name the backup with --archive VOLUME-ID.")
		listBackups(ctx, w, c, in.Target.Guest)
	}
}

// listBackups prints a guest's backups. It reads the plan of a destroy, which lists them and needs no parameters.
func listBackups(ctx context.Context, w io.Writer, c *apiclient.Client, guest *op.Guest) {
	ctx, cancel := context.WithTimeout(ctx, backupsTimeout)
	defer cancel()

	query := apiclient.PlanQuery(op.Intent{Class: op.GuestDestroy, Target: op.Target{Guest: guest}})
	var answer ops.Plan
	if err := c.Get(ctx, "/v1/plan?"+query.Encode(), &answer); err != nil {
		fmt.Fprintf(w, "The guest's backups can't be listed: %v\n", err)
		return
	}

	plan := answer.Op()
	backups := slices.DeleteFunc(slices.Clone(plan.Remains), func(i op.PlanItem) bool { return i.Kind != op.PlanBackup })
	writfile.PlanList(w, "The guest's backups:", backups, "")
	writfile.PlanBackups(w, plan)
}
