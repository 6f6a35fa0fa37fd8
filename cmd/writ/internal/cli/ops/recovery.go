package ops

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/asof"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
)

const recoveryLong = `Shows and settles operations that are in flight.

The outcome of an operation is unknown (indeterminate) if writ can't tell whether its call took
effect, for example because the reply was lost and the node is off. writ never guesses. It keeps
checking, and holds back other operations on the same target, until it has proof or people decide:

  writ recovery              what is in flight, and whether it needs you
  writ recovery show ID      why, and what to do
  writ recovery settle ID    sign what happened, and submit that

For a key on another machine, use writ recovery sign, writ cosign and writ recovery resolve.`

func newRecoveryCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "recovery", Short: "See and settle ops that are in flight", Long: recoveryLong,
	}
	cmd.AddCommand(newRecoveryLsCmd(a), newRecoveryShowCmd(a), newRecoverySettleCmd(a), newRecoverySignCmd(a), newRecoveryResolveCmd(a))
	return console.ListByDefault(cmd)
}

func recoveryState(it ops.RecoveryItem) string {
	switch {
	case it.Corrupt != "":
		return "CORRUPT"
	case it.Indeterminate:
		return it.State + ", indeterminate"
	}
	return it.State
}

func newRecoveryLsCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List what is in flight, and why",
		Args:  console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, query, err := f.OpenList(cmd, "state", "guest")
			if err != nil {
				return err
			}
			var r ops.Recovery
			if err := c.Get(cmd.Context(), "/v1/recovery?"+query.Encode(), &r); err != nil {
				return err
			}

			apiclient.ExplainEmpty(a.Err, query, len(r.Ops))
			return a.Show(r, func(w io.Writer) {
				if len(query) > 0 && len(r.Ops) == 0 {
					printAlarms(console.SafeWriter{W: w}, r)
					fmt.Fprintln(w, "No matching op.")
					return
				}
				recoveryText(w, r, a.Now())
			})
		},
	}

	cmd.Flags().String("state", "", "only ops in this state, such as launching or indeterminate")
	cmd.Flags().String("guest", "", "only ops on the guest with this name or VMID")
	asof.Register(a.Console, cmd, &f, asof.Recovery)
	return cmd
}

// printAlarms prints what is wrong with the service or the list.
func printAlarms(w io.Writer, r ops.Recovery) {
	if r.Halted != "" {
		fmt.Fprintf(w, "ALARM: nothing is launched: %s\n%s\n\n", r.Halted, r.Remedy)
	}
	if !r.Surveyed {
		fmt.Fprint(w, "This instance launches nothing: "+
			"it is a standby, or is still recovering what was in flight at its start.\n\n")
	}
	console.PrintGaps(w, r.Incomplete)
	if !r.CaughtUp {
		fmt.Fprint(w, "The list lags behind the ledger: ops may be missing.\n\n")
	}
}

func recoveryText(w io.Writer, r ops.Recovery, now time.Time) {
	w = console.SafeWriter{W: w}
	printAlarms(w, r)
	defer protectedGuestsText(w, r.Fenced)
	if len(r.Ops) == 0 {
		fmt.Fprintln(w, "No op is in flight.")
		return
	}

	t := console.NewTable(w)
	fmt.Fprintln(t, "ID\tWHAT\tSTATE\tFOR\tENDS\tWHY")
	stuck := 0
	for _, it := range r.Ops {
		if it.NeedsAttention() || it.Advice.NeedsPeople() {
			stuck++
		}

		ends, why := "-", "waiting for "+console.Plain(it.WaitsFor) // an earlier state of the ledger may have no advice
		if it.Advice != nil {
			ends, why = cmp.Or(endings[it.Advice.Ends], string(it.Advice.Ends)), it.Advice.Why
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n",
			op.Nonce(it.Nonce).Short(), whatText(it), recoveryState(it), now.Sub(it.Since).Round(time.Second), ends, console.OneLine(why))
	}
	_ = t.Flush()

	if stuck > 0 {
		fmt.Fprintln(w)
		console.Paragraph(w, console.Count(stuck, "op needs", "ops need")+" you: writ recovery show ID says what to do.")
	}
}

var endings = map[job.Ending]string{
	job.EndsByItself: "by itself", job.EndsAfterRepair: "after a repair", job.EndsByPeople: "needs you", job.EndsUnknown: "ask the leader",
}

func whatText(it ops.RecoveryItem) string {
	if it.Class == "" {
		return "an unreadable op"
	}
	return it.Class + " of " + apiclient.TargetText(it.Target, it.Name)
}

// protectedGuestsText lists the guests that are protected for ended operations.
func protectedGuestsText(w io.Writer, guests []ops.FencedGuest) {
	if len(guests) == 0 {
		return
	}
	fmt.Fprint(w, "\nProtected against a late call (the op has ended without an effect, and can't run again meanwhile):\n")
	for _, g := range guests {
		who := "writ takes care of it"
		if g.LeftToPeople {
			who = "LEFT TO YOU"
		}
		fmt.Fprintf(w, "  %s, %s %s: %s: %s\n", apiclient.TargetText(g.Target, g.Name), g.Class,
			op.Nonce(g.Nonce).Short(), who, console.OneLine(console.Plain(g.Detail)))
	}
}
