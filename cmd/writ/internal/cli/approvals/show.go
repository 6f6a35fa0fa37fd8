package approvals

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/asof"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

func newRequestsShowCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	cmd := &cobra.Command{
		Use: "show ID", Short: "Show what a request orders, who has approved, and what became of it",
		Args:        console.OneArg("the request's id, or its guest"),
		Annotations: console.FlagHints{"--wait": "To wait for the request, run writ status ID --wait end"},
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := f.Open()
			if err != nil {
				return err
			}
			n, err := c.FindRequest(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			r, err := c.Request(cmd.Context(), n)
			if err != nil {
				return err
			}
			v, err := reviewOf(n, r)
			if err != nil {
				return err
			}
			return a.Show(r, func(w io.Writer) {
				v.print(w, a.Now())
				if !r.IsWaiting() {
					fmt.Fprintln(w)
					endedText(console.SafeWriter{W: w}, &r)
				}
			})
		},
	}
	asof.Register(a.Console, cmd, &f, asof.Guests)
	f.CompleteRequests(cmd)
	return cmd
}
