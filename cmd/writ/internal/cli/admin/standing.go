package admin

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/asof"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/powerchange"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

const standingExitCodes = `

Exit codes:
  0  done
  1  the service could not be asked, doesn't know the standing order, or failed
  2  the command line is wrong
  5  refused: signatures are missing, or it was already voided
  8  undecided: the service can't be reached; try again, which is safe`

func newStandingCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "standing", Short: "Let programs run certain operations without approval",
		Long: `A standing order lets one client of the Proxmox VE gateway run certain operations without asking,
within limits and until a date. writ gateway client add offers the usual one. For other terms:

  writ sign --standing terms.yaml ...      writ sign --help shows the terms
  writ cosign terraform-6f1c9a0e.standing  if the role needs more people
  writ standing add terraform-6f1c9a0e.standing

writ freeze stops all standing orders.`,
	}
	cmd.AddCommand(newStandingAddCmd(a), newStandingLsCmd(a), newStandingShowCmd(a), newStandingRenewCmd(a), newStandingVoidCmd(a))
	return cmd
}

func newStandingAddCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	cmd := &cobra.Command{
		Use: "add FILE", Short: "Put a signed standing order in force",
		Long: "Submits a standing order that enough people have signed. Adding it again is safe." + standingExitCodes,
		Args: console.OneArg("the file of a standing order"),
		RunE: submitFile(a, &f, "/v1/standing", func(file *writfile.File) bool { return file.Standing != nil }, standingText),
	}
	f.Register(cmd)
	return cmd
}

func newStandingLsCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	var all bool
	cmd := &cobra.Command{
		Use: "ls", Short: "List standing orders and what is left of them", Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, query, err := f.OpenList(cmd, "state")
			if err != nil {
				return err
			}

			filter := query.Encode()
			if !all && !a.JSON && filter == "" {
				filter = "recent=true"
			}

			var list requests.StandingList
			if err := c.Get(cmd.Context(), "/v1/standing?"+filter, &list); err != nil {
				return err
			}

			return a.Show(list, func(w io.Writer) {
				if len(query) > 0 && len(list.StandingOrders) == 0 {
					fmt.Fprintln(w, "No matching standing order.")
					return
				}
				standingListText(w, list)
				if list.Older > 0 {
					fmt.Fprintf(w, "Not shown: %d that ended over 30 days ago. To see them, add --all.\n", list.Older)
				}
			})
		},
	}

	cmd.Flags().BoolVar(&all, "all", false, "also those that ended over 30 days ago, which --json and --state always include")
	cmd.Flags().String("state", "", "only those in this state, such as active or void")
	asof.Register(a.Console, cmd, &f, asof.Nothing)
	return cmd
}

func newStandingShowCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	cmd := &cobra.Command{
		Use: "show ID", Short: "Show a standing order and its use",
		Args: console.OneArg("the standing order's id, or its file"),
		RunE: f.WithClient(func(ctx context.Context, c *apiclient.Client, args []string) error {
			n, err := findStanding(ctx, c, args[0])
			if err != nil {
				return err
			}
			var s requests.StandingOrder
			if err := c.Get(ctx, "/v1/standing/"+string(n), &s); err != nil {
				return err
			}

			return a.Show(s, func(w io.Writer) {
				standingText(w, s)
				if u, err := signedop.ParseStandingOrder(s.Envelope); err == nil {
					fmt.Fprintln(w)
					writfile.DescribeStanding(console.SafeWriter{W: w}, u.Unverified(), a.Now())
				}
			})
		}),
	}

	asof.Register(a.Console, cmd, &f, asof.Nothing)
	return cmd
}

func newStandingVoidCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	var reason string
	var dryRun bool
	cmd := &cobra.Command{
		Use: "void ID|FILE --reason TEXT", Short: "Void a standing order",
		Long: "No operation starts under it any more; running ones continue. Its guests in the recycle bin are\n" +
			"stranded: they stay until people keep them, or request them again. A standing order that isn't in force\n" +
			"yet can be voided with its file or complete nonce. The token needs the scope void." + standingExitCodes,
		Args: console.OneArg("the standing order's id, or its file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if reason == "" && !dryRun {
				return console.Usagef("--reason is required: why you void it; people and auditors will read it")
			}

			c, err := f.Open()
			if err != nil {
				return err
			}
			ctx := cmd.Context()
			c = c.Insisting(a.Console, "the standing order may still be in force")

			n, err := findStanding(ctx, c, args[0])
			if err != nil {
				return err
			}

			plan := powerchange.Plan{Void: []op.Nonce{n}}
			if dryRun {
				effect, err := plan.Effect(ctx, c.Once(), a.Now())
				if err != nil {
					return err
				}
				return a.Show(effect, effect.Print)
			}

			plan.Show(ctx, a.Err, c.Once(), a.Now())
			return changeStanding(ctx, a, c, "/v1/standing/"+string(n)+"/void", map[string]string{"reason": reason},
				func(w io.Writer, s requests.StandingOrder) {
					standingText(w, s)
					warnOfOtherOrders(ctx, console.SafeWriter{W: a.Err}, c.Once(), s)
				})
		},
	}

	f.Register(cmd)
	cmd.Flags().StringVar(&reason, "reason", "", "why, in one line, for the record (required)")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show how the client's powers would change")
	return cmd
}

// listOrdersOf names a client's standing orders that haven't ended below a title. It reports whether it found any.
func (a *app) listOrdersOf(ctx context.Context, c *apiclient.Client, client string, title string) bool {
	w := console.SafeWriter{W: a.Err}
	var list requests.StandingList
	if err := c.Get(ctx, "/v1/standing", &list); err != nil {
		fmt.Fprintf(w, "\nCan't check whether %s has other standing orders: %v. See writ standing ls\n", client, err)
		return false
	}
	others := slices.DeleteFunc(list.StandingOrders, func(s requests.StandingOrder) bool {
		state := standing.State(s.State)
		return s.Client != client || state == standing.StateVoid || state == standing.StateExpired
	})
	if len(others) > 0 {
		fmt.Fprintf(w, "\n%s\n", title)
		standingListText(w, requests.StandingList{StandingOrders: others})
	}
	return len(others) > 0
}

// warnOfOtherOrders names the other orders under which a client's guests still wait. After a renewal, people expect that voiding
// the new order stops every destroy.
func warnOfOtherOrders(ctx context.Context, w io.Writer, c *apiclient.Client, voided requests.StandingOrder) {
	if voided.Undo == "" {
		return
	}
	list, err := c.Bin(ctx)
	if err != nil {
		fmt.Fprintf(w, "\nCan't check whether guests still wait under an earlier standing order: %v. See writ bin ls\n", err)
		return
	}
	guests := make(map[op.Nonce]int) // by order
	for i := range list.Guests {
		g := &list.Guests[i]
		if g.Standing != nil && g.Standing.Order != voided.Nonce && g.AskedBy == voided.Client && !g.OrderStatus().IsOver() {
			guests[op.Nonce(g.Standing.Order)]++
		}
	}
	for _, n := range slices.Sorted(maps.Keys(guests)) {
		fmt.Fprintf(w, "\n%s that %s has removed will still be destroyed, under another standing order. To stop that too:\n"+
			"  writ standing void %s --reason TEXT\n", console.Count(guests[n], "guest", "guests"), voided.Client, n.Short())
	}
}

// findStanding accepts a nonce, the beginning of one on record, or a file.
func findStanding(ctx context.Context, c *apiclient.Client, given string) (op.Nonce, error) {
	short := apiclient.BareID(given)
	if n, err := op.ParseNonce(short); err == nil {
		return n, nil
	}

	if len(short) < op.MinNonceDigits && len(short) >= 8 && strings.Trim(short, "0123456789abcdef") == "" {
		var list requests.StandingList
		if err := c.Get(ctx, "/v1/standing", &list); err != nil {
			return "", err
		}
		var found []op.Nonce
		for _, s := range list.StandingOrders {
			if strings.HasPrefix(s.Nonce, short) {
				found = append(found, op.Nonce(s.Nonce))
			}
		}

		switch len(found) {
		case 0:
			return "", fmt.Errorf("no standing order on record has an id that begins with %s; writ standing ls lists them", short)
		case 1:
			return found[0], nil
		}
		return "", fmt.Errorf("%d standing orders on record have an id that begins with %s; "+
			"writ --json standing ls shows them completely", len(found), short)
	}

	file, err := writfile.ReadFile(given)
	if err != nil {
		return "", fmt.Errorf("%q is not a nonce, and not a readable file: %w", given, err)
	}
	if file.Standing == nil {
		return "", fmt.Errorf("%s is a %s, not a standing order", given, file.Noun())
	}
	return file.Nonce(), nil
}

// submitFile returns a command's function that submits one kind of signed file.
func submitFile[T any](
	a *app, f *apiclient.Flags, path string, takes func(*writfile.File) bool, text func(io.Writer, T),
) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		file, err := writfile.ReadFile(args[0])
		if err != nil {
			return err
		}
		if !takes(file) {
			return fmt.Errorf("%s is a %s: use %s", args[0], file.Noun(), file.SubmitCommand())
		}
		c, err := f.Open()
		if err != nil {
			return err
		}
		if file.Standing != nil { // it may have been signed without the service, or long ago
			powerchange.Plan{Sign: new(file.Standing.Unverified())}.Show(cmd.Context(), a.Err, c, a.Now())
			writfile.WarnOfIdleTargets(console.SafeWriter{W: a.Err}, file.Standing.Unverified())
		}
		return changeStanding(cmd.Context(), a, c, path, map[string][]byte{"envelope": file.Raw}, text)
	}
}

// changeStanding changes standing orders or a freeze, and prints the new state.
func changeStanding[T any](ctx context.Context, a *app, c *apiclient.Client, path string, body any, text func(io.Writer, T)) error {
	now, failed := apiclient.Post[T](ctx, c, path, body, "Run the same command again to be certain.")
	if now == nil {
		return apiclient.ShowOutcome(a.Console, failed, failed, nil)
	}
	return a.Show(now, func(w io.Writer) { text(w, *now) })
}

func standingText(w io.Writer, s requests.StandingOrder) {
	w = console.SafeWriter{W: w}
	fmt.Fprintf(w, "standing order %s: %s\n", op.Nonce(s.Nonce).Short(), s.State)
	if s.Why != "" {
		fmt.Fprintf(w, "  why       %s\n", console.OneLine(s.Why))
	}
	if s.Overruled != "" {
		fmt.Fprintf(w, "  but       it %s\n", s.Overruled)
	}
	if s.Unreachable != "" {
		fmt.Fprintf(w, "  but       it doesn't apply, because %s\n", s.Unreachable)
	}
	if s.Client == "" {
		return
	}
	fmt.Fprintf(w, "  for       %s: %s\n", s.Client, strings.Join(s.Classes, ", "))
	if s.Undo != "" {
		fmt.Fprintf(w, "  undo      %s in the recycle bin\n", s.Undo)
	}
	fmt.Fprintf(w, "  used      %s; left now: %s\n", console.Count(s.Used, "time", "times"), leftText(s.Limits))
	fmt.Fprintf(w, "  until     %s\n", console.Time(s.ExpiresAt))
	fmt.Fprintf(w, "  signed    by %s as %s\n", strings.Join(s.SignedBy, ", "), s.Role)
}

func leftText(limits []requests.StandingLimit) string {
	all := make([]string, len(limits))
	for i, l := range limits {
		all[i] = fmt.Sprintf("%d of %d in all", l.Left, l.Ops)
		if l.Per != "" {
			all[i] = fmt.Sprintf("%d of %d %s", l.Left, l.Ops, standing.PeriodInWords(l.Per))
		}
	}
	return strings.Join(all, ", ")
}

func pastFreezesText(w io.Writer, freezes []requests.StandingFreeze) {
	if len(freezes) > 0 {
		fmt.Fprintln(w, "\nPast freezes:")
	}
	for _, f := range freezes {
		fmt.Fprintf(w, "  %s to %s, by %s: %s\n", console.Time(f.At), console.Time(f.Until), f.By, console.OneLine(f.Reason))
	}
}

func standingListText(w io.Writer, list requests.StandingList) {
	w = console.SafeWriter{W: w}

	// The newest of the past freezes were only followed by another, and are still in force.
	stillInForce := min(max(len(list.FreezesInForce)-1, 0), len(list.PastFreezes))
	defer pastFreezesText(w, list.PastFreezes[stillInForce:])

	if list.Freeze.Frozen {
		freezeText(w, list.Freeze)
		for _, f := range list.PastFreezes[:stillInForce] {
			fmt.Fprintf(w, "Freeze %d is also in force since %s, by %s: %s\n", f.Freeze, console.Time(f.At), f.By, console.OneLine(f.Reason))
		}
		fmt.Fprintln(w)
	}
	if len(list.StandingOrders) == 0 {
		fmt.Fprintln(w, "There is no standing order: everything that programs destroy needs approval.")
		return
	}

	t := console.NewTable(w)
	fmt.Fprintln(t, "ID\tFOR\tCLASSES\tSTATE\tLEFT\tUNTIL\tUNDO\tREASON")
	for _, s := range list.StandingOrders {
		if s.CoversNoRemoval {
			s.State += ", overruled"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			op.Nonce(s.Nonce).Short(), s.Client, strings.Join(s.Classes, ","), s.State, leftText(s.Limits),
			console.Time(s.ExpiresAt), cmp.Or(s.Undo, "none"), console.OneLine(s.Reason))
	}
	_ = t.Flush()

	for _, s := range list.StandingOrders {
		if standing.State(s.State) == standing.StateActive && s.Why != "" {
			fmt.Fprintf(w, "\nStanding order %.8s has ended in part: %s.\n", s.Nonce, console.OneLine(s.Why))
		}
		if s.Unreachable != "" {
			fmt.Fprintf(w, "\nStanding order %.8s doesn't apply, because %s.\n", s.Nonce, s.Unreachable)
		}
		if s.Overruled != "" {
			fmt.Fprintf(w, "\nStanding order %.8s %s.\n", s.Nonce, s.Overruled)
		}
	}
}
