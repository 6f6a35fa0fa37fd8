package approvals

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// leftoversText names the disks that destroys have left behind.
func leftoversText(ctx context.Context, w io.Writer, c *apiclient.Client) {
	var list requests.LeftoverList
	_ = c.Get(ctx, "/v1/bin/leftovers", &list) // the caller may lack the scope read
	for _, d := range list.Disks {
		fmt.Fprintf(console.SafeWriter{W: w}, "Left behind: %s on node %s. See writ status\n", d.Volume, d.Node)
	}
}

func newBinDismissCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	cmd := &cobra.Command{
		Use: "dismiss VOLUME", Short: "Stop listing a disk that a destroy has left behind", Args: console.OneArg("a volume"),
		Example: "  writ bin dismiss local-lvm:vm-105-disk-0",
		RunE: f.WithClient(func(ctx context.Context, c *apiclient.Client, args []string) error {
			list, err := c.Dismiss(ctx, args[0])
			if err != nil {
				return err
			}
			return a.Show(list, func(w io.Writer) { fmt.Fprintf(w, "dismissed: %s stays on its storage\n", args[0]) })
		}),
	}
	f.Register(cmd)
	return cmd
}
