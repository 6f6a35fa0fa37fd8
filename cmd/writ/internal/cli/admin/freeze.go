package admin

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
)

func newFreezeCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	var reason string
	cmd := &cobra.Command{
		Use: "freeze --reason TEXT", Short: "Stop all standing orders at once",
		Long: `Stops all standing orders and the recycle bin until people have signed the end of the freeze. Other
operations that people approve still run, and tasks on the host continue. The token needs the scope
void. If there are several freezes, the end of the newest one ends them all. Its signers see
the reason for each.

To end it, click the freeze on the web page, or run the commands below.
writ standing ls shows its NUMBER, and ROLE must have unfreeze: true.

  writ sign --unfreeze NUMBER --role ROLE --requested-by NAME \
      --reason TEXT --key FILE
  writ unfreeze freeze-NUMBER.unfreeze` + standingExitCodes,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if reason == "" {
				return console.Usagef("--reason is required: what has happened; people will read it before they end the freeze")
			}

			c, err := f.Open()
			if err != nil {
				return err
			}
			ctx := cmd.Context()
			c = c.Insisting(a.Console, "the standing orders may not be frozen yet")

			body := map[string]string{"reason": reason}
			if err := changeStanding(ctx, a, c, "/v1/freeze", body, freezeText); err != nil {
				return err
			}

			// The freeze comes first, and also works with a token that may not read the policy.
			if policy, err := c.Once().Policy(ctx); err == nil {
				PrintUnfreezeRoles(console.SafeWriter{W: a.Err}, policy.Roles)
			}
			return nil
		},
	}

	f.Register(cmd)
	cmd.Flags().StringVar(&reason, "reason", "", "why, in one line, for the record (required)")
	return cmd
}

// PrintUnfreezeRoles names the roles that can end a freeze, or warns that there is none.
func PrintUnfreezeRoles(w io.Writer, roles []httpapi.PolicyRole) {
	var names []string
	for _, r := range roles {
		if r.Unfreezes != nil && *r.Unfreezes {
			names = append(names, r.Name)
		}
	}
	if len(names) == 0 {
		fmt.Fprintln(w, "Warning: no role can end this freeze. Add unfreeze: true to a role of the policy, and reload the service.")
		return
	}
	fmt.Fprintf(w, "Roles that can end a freeze: %s\n", strings.Join(names, ", "))
}

func newUnfreezeCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	cmd := &cobra.Command{
		Use: "unfreeze FILE", Short: "End a freeze of standing orders",
		Long: "Submits what people have signed with writ sign --unfreeze. " +
			"It ends the freeze that it names and all earlier ones, but no later one." + standingExitCodes,
		Args: console.OneArg("the file that people have signed"),
		RunE: submitFile(a, &f, "/v1/freeze/end", func(file *writfile.File) bool { return file.Unfreeze != nil }, freezeText),
	}
	f.Register(cmd)
	return cmd
}

func freezeText(w io.Writer, f requests.StandingFreeze) {
	w = console.SafeWriter{W: w}
	if !f.Frozen {
		fmt.Fprintln(w, "Standing orders are not frozen.")
		return
	}
	fmt.Fprintf(w, "ALL STANDING ORDERS ARE FROZEN since %s, by %s: %s\n", console.Time(f.At), f.By, console.OneLine(f.Reason))
	fmt.Fprintf(w, "To end freeze %d and all earlier ones: writ sign --unfreeze %d --role ROLE --reason TEXT, then writ unfreeze FILE\n",
		f.Freeze, f.Freeze)
}
