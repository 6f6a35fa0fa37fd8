package ops

import (
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/asof"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

func newAppliedCmd(a *app) *cobra.Command {
	var (
		f     apiclient.Flags
		limit int
	)
	cmd := &cobra.Command{
		Use:   "applied",
		Short: "List writs that have run or can't run any more",
		Long: `Lists the writs that have run, have failed with an effect, or were voided,
the newest first. None of them can run again.`,
		Example: `  writ applied
  writ --json applied --limit 500`,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, query, err := f.OpenList(cmd, "state", "guest", "cursor")
			if err != nil {
				return err
			}
			if limit != 0 {
				query.Set("limit", strconv.Itoa(limit))
			}
			list, err := c.Applied(cmd.Context(), query)
			for err == nil && len(list.Nonces) == 0 && list.Next != "" { // an empty page isn't always the last one
				query.Set("cursor", list.Next)
				list, err = c.Applied(cmd.Context(), query)
			}
			if err != nil {
				return err
			}
			c.NoteSeveralGuests(cmd.Context(), a.Err, query)
			return a.Show(list, func(w io.Writer) {
				if len(list.Nonces) == 0 && list.CaughtUp && (query.Has("state") || query.Has("guest")) {
					fmt.Fprintln(w, "No matching writ.")
					return
				}
				appliedText(w, list)
			})
		},
	}
	asof.Register(a.Console, cmd, &f, asof.Nothing)
	cmd.Flags().String("state", "", "only writs in this state, such as succeeded or kept")
	cmd.Flags().String("guest", "", "only writs for the guest with this name or VMID")
	cmd.Flags().IntVar(&limit, "limit", 0, "the most writs to list, up to 500 (default 100)")
	cmd.Flags().String("cursor", "", "continue where the previous page ended")
	return cmd
}

func appliedText(w io.Writer, list ops.AppliedList) {
	w = console.SafeWriter{W: w}
	if !list.CaughtUp {
		fmt.Fprintln(w, "The list lags behind the ledger: writs may be missing.")
	}
	console.PrintGaps(w, list.Incomplete)
	if len(list.Nonces) == 0 && !list.CaughtUp {
		fmt.Fprintln(w, unknownList)
		return
	}
	if len(list.Nonces) == 0 {
		fmt.Fprintln(w, "No writ has run.")
		return
	}
	t := console.NewTable(w)
	fmt.Fprintln(t, "ID\tSTATE\tSINCE\tATTEMPTS\tCLASS\tTARGET")
	for _, n := range list.Nonces {
		state := n.State
		if n.Corrupt != "" {
			state = "corrupt"
		} else if n.Status != nil {
			state = n.Status.Word()
		}
		class, target := "-", "-" // of a writ that was voided before the service saw it
		if s := n.Status; s != nil && s.Class != "" {
			class, target = string(s.Class), apiclient.TargetText(ops.TargetOf(s.Target), s.Name)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%d\t%s\t%s\n", op.Nonce(n.Nonce).Short(), state, console.ExactTime(n.Since), n.Attempt, class, target)
	}
	_ = t.Flush()
	console.PrintMore(w, list.Next)
}
