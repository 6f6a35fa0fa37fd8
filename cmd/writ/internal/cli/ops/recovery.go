package ops

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/asof"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

const recoveryLong = `Shows and settles operations that are in flight.

An operation is indeterminate if writ can't know whether its request took effect, for example
because the answer was lost and the node can't be reached. writ never guesses: it keeps asking,
blocks other operations on the same target, and leaves the operation here until the host has
evidence or people decide:

  writ recovery ls
  writ recovery show ID               what is known, and what to check
  writ recovery sign ID ...           sign what happened
  writ cosign FILE ...                if the role needs more people
  writ recovery resolve FILE          submit it`

func newRecoveryCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "recovery", Short: "See and settle ops that are in flight", Long: recoveryLong,
	}
	cmd.AddCommand(newRecoveryLsCmd(a), newRecoveryShowCmd(a), newRecoverySignCmd(a), newRecoveryResolveCmd(a))
	return cmd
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
	fmt.Fprintln(t, "ID\tCLASS\tTARGET\tATTEMPT\tSTATE\tFOR\tWAITS FOR")
	stuck := 0
	for _, it := range r.Ops {
		if it.Indeterminate {
			stuck++
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%d\t%s\t%s\t%s\n",
			op.Nonce(it.Nonce).Short(), it.Class, apiclient.TargetText(it.Target, it.Name), it.Attempt,
			recoveryState(it), now.Sub(it.Since).Round(time.Second), console.Plain(it.WaitsFor))
	}
	_ = t.Flush()

	if stuck > 0 {
		fmt.Fprintln(w)
		console.Paragraph(w, console.Count(stuck, "op is", "ops are")+
			" indeterminate: writ recovery show ID says what is known and what to look at.")
	}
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

func newRecoveryShowCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	cmd := &cobra.Command{
		Use:   "show ID",
		Short: "Show what is known of an op in flight, and what to check",
		Long: `Shows the state of an operation in flight, what is known and missing, and what to check before
settling it. Give the eight digits that lists show, or the op that writ submit shows.`,
		Args: console.OneArg("the id that lists show"),
		RunE: f.WithClient(func(ctx context.Context, c *apiclient.Client, args []string) error {
			it, err := c.FindInFlight(ctx, args[0])
			if err != nil {
				return err
			}
			return a.Show(it, func(w io.Writer) { recoveryItemText(w, it, a.Now()) })
		}),
	}
	asof.Register(a.Console, cmd, &f, asof.Recovery)
	return cmd
}

func recoveryItemText(w io.Writer, it ops.RecoveryItem, now time.Time) {
	w = console.SafeWriter{W: w}
	t := console.NewTable(w)
	row := func(name, value string) {
		if value != "" {
			fmt.Fprintf(t, "%s\t%s\n", name, console.OneLine(console.PlainTimes(value)))
		}
	}

	row("id", op.Nonce(it.Nonce).Short())
	row("what", it.Class)
	row("target", apiclient.TargetText(it.Target, it.Name))
	row("op", apiclient.AttemptText(w, it.OpID, it.Attempt))
	row("state", fmt.Sprintf("%s since %s (%s)",
		recoveryState(it), console.ExactTime(it.Since), now.Sub(it.Since).Round(time.Second)))
	if it.Revision != nil {
		row("revision", fmt.Sprint(*it.Revision))
	}
	row("upid", it.UPID)
	row("waits for", console.Plain(it.WaitsFor))
	row("known", console.Plain(it.Detail))
	row("CORRUPT", it.Corrupt)
	for _, r := range it.Resolutions {
		row("resolution", fmt.Sprintf("signed by %s; %s", strings.Join(r.SignedBy, ", "), r.Missing))
	}
	_ = t.Flush()

	fmt.Fprint(w, "\nLook at:\n")
	for _, l := range it.Look {
		fmt.Fprintf(w, "  - %s\n", console.Plain(l))
	}
	if it.Indeterminate {
		fmt.Fprintf(w, "\nSettle it once you know the result, or know that it can't be determined:\n"+
			"  writ recovery sign %s --verdict ... --effect ... --reason ... (see writ recovery sign --help)\n",
			op.Nonce(it.Nonce).Short())
	}
}
