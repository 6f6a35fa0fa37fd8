package program

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

func newHealthcheckCmd(c *console.Console) *cobra.Command {
	var f apiclient.Flags
	cmd := &cobra.Command{
		Use: "healthcheck", Short: "Check whether a service answers, for containers",
		Long: `Checks whether the service answers, without a token. The exit code is 0 if it does, and otherwise
1. GET /readyz also reports whether it can act on the host.`,
		Example: "  HEALTHCHECK CMD [\"writ\", \"healthcheck\"]",
		Args:    console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			service, err := f.WithoutToken().Open()
			if err != nil {
				return err
			}

			var health struct {
				Status string `json:"status"`
			}
			if err := service.Get(cmd.Context(), "/healthz", &health); err != nil {
				return err
			}
			return c.Show(health, func(w io.Writer) { fmt.Fprintln(w, health.Status) })
		},
	}

	f.Register(cmd)
	return cmd
}
