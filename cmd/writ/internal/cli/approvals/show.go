package approvals

import (
	"context"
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
		RunE: f.WithClient(func(ctx context.Context, c *apiclient.Client, args []string) error {
			n, err := c.FindRequest(ctx, args[0])
			if err != nil {
				return err
			}
			v, err := readReview(ctx, c, n)
			if err != nil {
				return err
			}

			return a.Show(v.said, func(w io.Writer) {
				v.refreshBackups(ctx, c)
				v.print(w, a.Now())
				if !v.said.IsWaiting() {
					fmt.Fprintln(w)
					endedText(console.SafeWriter{W: w}, &v.said)
				}
				a.warnOfNameless(c, &v.said)
			})
		}),
	}

	asof.Register(a.Console, cmd, &f, asof.Guests)
	f.CompleteRequests(cmd)
	return cmd
}
