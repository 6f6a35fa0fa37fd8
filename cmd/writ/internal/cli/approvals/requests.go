package approvals

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/asof"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func newRequestsCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "requests", Short: "List, show and withdraw requests for operations",
		Long: `Shows and withdraws requests (writ request). A token with the scope request sees its own requests,
one with read sees all.`,
	}
	cmd.AddCommand(newRequestsLsCmd(a), newRequestsShowCmd(a), newRequestsWithdrawCmd(a))
	return console.ListByDefault(cmd)
}

func newRequestsLsCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	var state string
	var all bool
	cmd := &cobra.Command{
		Use: "ls", Short: "List the requests that wait for approval", Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := console.OneOf(cmd, "all", "state"); err != nil {
				return err
			}
			c, query, err := f.OpenList(cmd, "state", "guest", "cursor", "limit")
			if err != nil {
				return err
			}
			if !all {
				query.Set("state", state)
			}

			list, err := c.Requests(cmd.Context(), query)
			for err == nil && len(list.Requests) == 0 && list.Next != "" { // an empty page isn't always the last one
				query.Set("cursor", list.Next)
				list, err = c.Requests(cmd.Context(), query)
			}
			if err != nil {
				return err
			}

			apiclient.ExplainEmpty(a.Err, query, len(list.Requests))
			c.NoteSeveralGuests(cmd.Context(), a.Err, query)
			return a.Show(list, func(w io.Writer) { requestsText(w, list, a.Now()) })
		},
	}

	asof.Register(a.Console, cmd, &f, asof.Guests)
	fl := cmd.Flags()
	fl.StringVar(&state, "state", string(request.StateOpen), "only those in this state, such as submitted, kept, declined or expired")
	fl.String("guest", "", "only those for the guest with this name or VMID")
	fl.BoolVar(&all, "all", false, "in every state")
	fl.Int("limit", 0, "the most requests to list, up to 200 (default 50)")
	fl.String("cursor", "", "continue after the previous page")
	console.Complete(cmd, "state", request.States())
	return cmd
}

func requestsText(w io.Writer, list requests.OpRequestList, now time.Time) {
	w = console.SafeWriter{W: w}
	console.PrintGaps(w, list.Incomplete)
	if len(list.Requests) == 0 {
		fmt.Fprintln(w, "No matching request.")
	} else {
		t := console.NewTable(w)
		fmt.Fprintln(t, "ID\tCLASS\tTARGET\tSTATE\tAPPROVED\tFOR\tREASON")
		for _, r := range list.Requests {
			state := stateColumn(&r, now)
			if apiclient.WaitState(r).Active() {
				r.Target.Node = cmp.Or(r.Wait.Node, r.Target.Node) // the document names the node of that time
			}
			if r.NoUndo && r.IsWaiting() {
				state = request.NoBinLabel + ", " + state
			}
			asker := console.OneLine(ops.ShownRequester(r.Origin, r.RequestedBy, r.AskedBy, r.Reason))
			if r.ByAgent {
				asker += " (AI agent)"
			}

			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", op.Nonce(r.Nonce).Short(), r.Class,
				cmp.Or(console.OneLine(r.Title), apiclient.TargetText(r.Target, r.Name)), state+apiclient.DoubtText(r.Status),
				apiclient.ApprovalsText(&r), asker, console.OneLine(r.Reason))
		}
		_ = t.Flush()
	}

	console.PrintMore(w, list.Next)
}

// stateColumn returns a request's state in a list, and what its status adds to that.
func stateColumn(r *requests.OpRequest, now time.Time) string {
	state, s := r.Word(), r.OrderStatus()
	switch left := r.ExpiresAt.Sub(now).Round(time.Minute); {
	case state == string(request.StateSubmitted) && !s.Incomplete:
		return state + ", " + s.Word()
	case r.Wait != nil && s.Guest != bin.StateWaiting && state != kept && state != string(s.Guest):
		return state + ", " + string(s.Guest)
	case s.Phase != request.PhaseWaiting:
	case s.Blocked:
		return state + ", can't run"
	case s.IsHeld():
		return state + ", held back"
	case s.RunsAt.After(now):
		return state + ", runs from " + console.Time(s.RunsAt)
	case left > 0:
		return fmt.Sprintf("%s, %d:%02d h left", state, int(left.Hours()), int(left.Minutes())%60)
	}
	return state
}

func newRequestsWithdrawCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	var reason string
	cmd := &cobra.Command{
		Use:   "withdraw ID --reason TEXT",
		Short: "Withdraw a request, so that it can never run",
		Long: `Withdraws a request: it can never run from then on, whatever approvals it already has.
If it has made a guest wait, the guest is kept, as with writ keep.
The requester may withdraw it; others need a token with the scope void. Withdrawing again is safe.

Exit codes:
  0  it is declined, or its guest is kept
  1  the service could not be asked, doesn't know the request, or failed
  2  the command line is wrong
  3  too late: enough people have approved, and the operation has started
  5  it has already ended
  8  undecided: withdraw it again`,
		Args: console.OneArg("the request's id, or its guest"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if reason == "" {
				return console.Usagef("--reason is required: why you withdraw it; people and auditors will read it")
			}

			c, err := f.Open()
			if err != nil {
				return err
			}
			ctx := cmd.Context()
			c = c.Insisting(a.Console, notDeclined)

			n, err := c.FindRequest(ctx, args[0])
			if err != nil {
				return apiclient.WarnIfUnavailable(err, "The request wasn't withdrawn, so "+notDeclined)
			}

			o := withdrawRequest(ctx, c, n, reason, "Withdraw it again to be certain.")
			if o.Code == console.ExitInFlight && !a.JSON {
				if r, err := c.Request(ctx, n); err == nil && opOf(&r).Code != console.ExitInFlight {
					fmt.Fprintln(a.Out, "Too late to withdraw it: the operation has ended.")
					endedText(console.SafeWriter{W: a.Out}, &r)
					return console.ExitWith(o.Code)
				}
			}
			return a.showRequest(o, recordedEndText)
		},
	}

	f.Register(cmd)
	f.CompleteRequests(cmd)
	cmd.Flags().StringVar(&reason, "reason", "", "why, in one line, for the record (required)")
	return cmd
}
