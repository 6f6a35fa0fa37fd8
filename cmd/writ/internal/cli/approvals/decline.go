package approvals

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/request"
)

const notDeclined = "it may still run. If its guest waits, " + request.NotSafe

func newDeclineCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	var reason string
	cmd := &cobra.Command{
		Use:   "decline ID|GUEST...",
		Short: "Say no to requests, so that they never run",
		Long: `Declines requests. They never run, even if people have approved them. A guest
that waits for such a request is kept. Declining needs no key, and repeating
it is safe. It also takes the id of a tool's call, or of an operation that
hasn't succeeded. If a tool has repeated that one, the repeat ends, too.

A guest's name or number stands for its one open request, and for its orders
that are queued, running or can be repeated.

Who may decline:
  - the people who hold the role that approves the request
  - the requester
  - every caller with the scope void, which sign-in links have by default

Exit codes:
  0  all are declined
  1  the service can't be reached, doesn't know a request, or failed
  2  the command line is wrong. If only a name is wrong, the others are still declined
  3  too late: the operation or its repeat has started. No other attempt will follow
  5  a request has already ended, or you may not decline it
  8  undecided: decline it again`,
		Example: `  writ decline web-1
  writ decline 6f1c9a0e 9b2f4c1d --reason 'still needed'`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return console.Usagef("name the requests to decline, as writ requests ls shows them")
			}
			c, err := f.Open()
			if err != nil {
				return err
			}

			c = c.Insisting(a.Console, notDeclined)
			return a.decline(cmd.Context(), c, args, cmp.Or(reason, request.NoReason))
		},
	}

	f.Register(cmd)
	f.CompleteRequests(cmd)
	cmd.Flags().StringVar(&reason, "reason", "", "why, in one line, for the requester and the record")
	return cmd
}

// decline declines the orders that the arguments name. A wrong argument doesn't stop it, because the other orders would run.
func (a *app) decline(ctx context.Context, c *apiclient.Client, args []string, reason string) error {
	selections, results, unfound := a.declineNamed(ctx, c, args, reason)
	namesGuest := slices.ContainsFunc(selections, func(s apiclient.Selection) bool { return s.IsGuest })
	if len(results) == 0 {
		err := apiclient.WarnIfUnavailable(unfound, "The request wasn't declined, so "+notDeclined)
		if namesGuest {
			return withToolWarning(err)
		}
		return err
	}

	if len(args) > 1 || len(results) > 1 {
		a.awaitDeclined(ctx, c, results)
	}

	var all outcomes
	for _, o := range results {
		if err := a.addOutcome(&all, *o, declinedText); err != nil {
			return err
		}
		if namesGuest && !a.JSON {
			fmt.Fprintf(a.Out, "  order     %.8s\n", string(o.Order))
		}
	}

	for _, s := range selections {
		all.addRemainder(s)
	}
	all.warnOfEndedStop(ctx, c)
	all.warnOfSuspendedCalls()
	a.printRemainder(all.remainder)

	if unfound == nil {
		return a.showOutcomes(all)
	}
	return a.showIncomplete(all, unfound)
}

// showIncomplete ends a decline that hasn't found all of its orders. That failure decides the exit code.
func (a *app) showIncomplete(all outcomes, unfound error) error {
	failure := apiclient.Failure{Error: unfound.Error()}
	switch {
	case errors.As(unfound, new(*console.UsageError)):
		failure.Code = console.ExitUsage
	case errors.Is(unfound, apiclient.ErrUnknownID):
		failure.Code = console.ExitFailed
	default:
		failure.Code = console.ExitTryAgain
		failure.Error += "\nOther orders may still run. Decline them again, or by their ids."
	}

	all.Requests = slices.Insert(all.Requests, 0, requestOutcome{Failure: failure})
	if !a.JSON {
		fmt.Fprintln(console.SafeWriter{W: a.Err}, "Not declined:", failure.Error)
	}
	return a.showOutcomes(all)
}

func declinedText(w io.Writer, r *requests.OpRequest) {
	w = console.SafeWriter{W: w}
	fmt.Fprintf(w, "Declined: %s\n", cmp.Or(console.OneLine(r.Title), r.Class+" of "+apiclient.TargetText(r.Target, r.Name)))
	guestText(w, r)
	if r.Status != nil && r.Status.Damage != nil {
		fmt.Fprintf(w, "  CAREFUL   %s\n", console.OneLine(r.Status.Damage.String()))
	}
	warnOfProtection(w, r)
	warnOfTools(w, r)
}
