package ops

import (
	"fmt"
	"io"
	"net/url"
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
		f      apiclient.Flags
		limit  int
		cursor string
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
			if err := console.NotEmpty(cmd, "cursor"); err != nil {
				return err
			}
			c, err := f.Open()
			if err != nil {
				return err
			}
			query := url.Values{}
			if limit != 0 {
				query.Set("limit", strconv.Itoa(limit))
			}
			if cursor != "" {
				query.Set("cursor", cursor)
			}
			list, err := c.Applied(cmd.Context(), query)
			if err != nil {
				return err
			}
			return a.Show(list, func(w io.Writer) { appliedText(w, list) })
		},
	}
	asof.Register(a.Console, cmd, &f, asof.Nothing)
	cmd.Flags().IntVar(&limit, "limit", 0, "the most writs to list, up to 500 (default 100)")
	cmd.Flags().StringVar(&cursor, "cursor", "", "continue where the previous page ended")
	return cmd
}

func appliedText(w io.Writer, list ops.AppliedList) {
	w = console.SafeWriter{W: w}
	if !list.CaughtUp {
		fmt.Fprintln(w, "The list lags behind the ledger: writs may be missing.")
	}
	if len(list.Nonces) == 0 && !list.CaughtUp {
		fmt.Fprintln(w, unknownList)
		return
	}
	if len(list.Nonces) == 0 {
		fmt.Fprintln(w, "No writ has run.")
		return
	}
	t := console.NewTable(w)
	fmt.Fprintln(t, "ID\tSTATE\tSINCE\tATTEMPTS")
	for _, n := range list.Nonces {
		state := n.State
		if n.Corrupt != "" {
			state = "corrupt"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%d\n", op.Nonce(n.Nonce).Short(), state, console.ExactTime(n.Since), n.Attempt)
	}
	_ = t.Flush()
	console.PrintMore(w, list.Next)
}
