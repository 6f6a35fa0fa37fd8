package approvals

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

const notDeclined = "it may still run. If its guest waits, " + request.NotSafe

func newDeclineCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	var reason string
	cmd := &cobra.Command{
		Use:   "decline ID...",
		Short: "Say no to requests, so that they never run",
		Long: `Declines requests. They never run, even if people have approved them. A guest
that waits for such a request is kept. Declining needs no key, and repeating
it is safe. It also takes the id of a tool's delayed call, of an operation
that writ hasn't sent to Proxmox VE yet, or of one that has failed without
effect and could run again. If a tool has repeated that one, the repeat ends, too.

Who may decline:
  - the people who hold the role that approves the request
  - the requester
  - every caller with the scope void, which sign-in links have by default

Exit codes:
  0  all are declined
  1  the service can't be reached, doesn't know a request, or failed
  2  the command line is wrong
  3  too late: the operation or its repeat has started. No other attempt will follow
  5  a request has already ended, or you may not decline it
  8  undecided: decline it again`,
		Example: `  writ decline 6f1c9a0e
  writ decline 6f1c9a0e 9b2f4c1d --reason 'still needed'`,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := apiclient.Insist(cmd.Context(), a.Console, notDeclined)
			if len(args) == 0 {
				return console.Usagef("name the requests to decline, as writ requests ls shows them")
			}
			c, err := f.Open()
			if err != nil {
				return err
			}

			var nonces []op.Nonce // all are found first, so that a typo declines nothing
			for _, arg := range args {
				n, err := c.FindOrder(ctx, arg)
				if err != nil {
					return apiclient.WarnIfUnavailable(err, "The request wasn't declined, so "+notDeclined)
				}
				if !slices.Contains(nonces, n) {
					nonces = append(nonces, n)
				}
			}

			var all outcomes
			for _, n := range nonces {
				o := withdrawRequest(ctx, c, n, cmp.Or(reason, request.NoReason), "Decline it again to be certain.")
				if o.Problem != nil && o.Problem.Reason == route.ScopeMissing {
					o.Code = console.ExitRefused
				}
				if err := a.addOutcome(&all, o, declinedText); err != nil {
					return err
				}
			}
			return a.showOutcomes(all)
		},
	}

	f.Register(cmd)
	f.CompleteRequests(cmd)
	cmd.Flags().StringVar(&reason, "reason", "", "why, in one line, for the requester and the record")
	return cmd
}

func declinedText(w io.Writer, r *requests.OpRequest) {
	w = console.SafeWriter{W: w}
	fmt.Fprintf(w, "Declined: %s\n", cmp.Or(console.OneLine(r.Title), r.Class+" of "+apiclient.TargetText(r.Target, r.Name)))
	guestText(w, r)
	if r.Status != nil && r.Status.Damage != nil {
		fmt.Fprintf(w, "  CAREFUL   %s\n", console.OneLine(r.Status.Damage.String()))
	}
	warnOfProtection(w, r)
	warnOfRotations(w, r)
}
