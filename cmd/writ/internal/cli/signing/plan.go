package signing

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

const planLong = `Shows what an operation would destroy at the moment: disks with their sizes, snapshots, entries in
pools and access lists; what would remain, backups first; and what would prevent it. It changes
nothing.

The digest at the end covers what would be destroyed. A writ that contains it (writ sign --plan
or --expect-plan) only runs if exactly the same would be destroyed.

The token only needs the role PVEAuditor. That shows the names and times of backups, but not their
sizes or content, nor the disks on a storage. The plan lists what it can't read.`

func newPlanCmd(a *app) *cobra.Command {
	var what writfile.Flags
	var from pvehost.Flags
	cmd := &cobra.Command{
		Use:   "plan [--class CLASS] GUEST|--volume ID|--pool KIND/NAME|--disk DEVICE",
		Short: "Show what an operation would destroy",
		Long:  planLong,
		Example: `  writ plan web-3
  writ plan --config writ.yaml --class snapshot-rollback --qemu 105 --snapshot before-upgrade
  writ plan --url https://pve1.example:8006 --token-id alice@pve!look \
      --token-secret-file look.secret \
      --class storage-wipe --pool zfs/tank --node pve1 --cleanup-disks`,
		Args: writfile.GuestArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			from.TakeDefault()
			if !from.Given() {
				return console.Usagef("no host is named: give --config, or --url with --token-id and --token-secret-file")
			}
			if err := from.Check(cmd); err != nil {
				return err
			}

			if err := findGuest(cmd.Context(), from, &what, args); err != nil {
				return err
			}
			in, err := what.Intent()
			if err != nil {
				return err
			}
			return from.Explain(a.plan(cmd.Context(), from, in))
		},
	}

	what.Register(cmd, op.GuestDestroy)
	from.Register(cmd)
	new(apiclient.Flags).CompleteGuests(cmd)
	return cmd
}

func (a *app) plan(ctx context.Context, from pvehost.Flags, in op.Intent) error {
	host, err := from.Open()
	if err != nil {
		return err
	}
	defer host.Close()
	if in.Target.Guest != nil {
		if in.Target.Node, err = pvehost.FindNode(ctx, host, *in.Target.Guest, in.Target.Node); err != nil {
			return err
		}
	}
	if err := in.Check(); err != nil {
		return console.Usagef("this can't be planned: %v", err)
	}
	p, err := host.Plan(ctx, in)
	if err != nil {
		return err
	}
	return a.Show(ops.PlanOf(p), func(w io.Writer) { writfile.ShowPlan(console.SafeWriter{W: w}, p) })
}

// expectPlan shows what the operation would destroy, and makes the document expect exactly that.
func (a *app) expectPlan(ctx context.Context, host *proxmox.Host, d *signedop.Document) error {
	p, err := host.Plan(ctx, d.Intent())
	if err != nil {
		return err
	}
	// Obstacles are shown with the document.
	shown := p
	shown.Obstacles = nil
	fmt.Fprintln(a.Err)
	writfile.ShowPlan(console.SafeWriter{W: a.Err}, shown)
	digest, err := p.Digest()
	if err != nil {
		return fmt.Errorf("--plan: %w. Sign without --plan, or let the service read it (writ request)", err)
	}
	d.Expect.Plan = digest.String()
	return nil
}

// showBackups lists the backups of the guest that the operation deletes or leaves.
func (a *app) showBackups(ctx context.Context, host *proxmox.Host, in op.Intent) {
	if !slices.Contains([]op.Class{op.GuestDestroy, op.RestoreOverwrite, op.BackupDelete}, in.Class) {
		return
	}
	w := console.SafeWriter{W: a.Err}
	p, err := host.Plan(ctx, in)
	if err != nil {
		fmt.Fprintf(w, "\n  Backups could not be read: %v\n", err)
		return
	}
	writfile.PlanWarnings(w, p)
	other := func(i op.PlanItem) bool { return i.Kind != op.PlanBackup && i.Kind != op.PlanOtherBackup }
	writfile.PlanList(w, "Deleted:", slices.DeleteFunc(slices.Clone(p.TakesAway), other), "")
	writfile.PlanList(w, "Backups that remain:", slices.DeleteFunc(slices.Clone(p.Remains), other), "")
	for _, g := range p.Unknown {
		if g.AboutBackups() {
			fmt.Fprintf(w, "\n  Could not read %s: %s\n", g.What, g.Why)
		}
	}
	writfile.PlanBackups(w, p)
}
