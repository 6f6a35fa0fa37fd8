package ops

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/asof"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func newAppliedCmd(a *app) *cobra.Command {
	var (
		f     apiclient.Flags
		limit int
	)
	cmd := &cobra.Command{
		Use:   "applied [ID|FILE]",
		Short: "List writs that have run or can't run any more",
		Long: `Lists the writs that have run, have failed with an effect, or were declined,
the newest first. None of them can run again.

With an id or a writ file, it answers whether that one was applied. Its exit codes are:
  0  it was applied
  1  the service can't be reached, or no order has that short id
  3  not yet: it is in flight, or its outcome is unknown
  5  it was not applied, or the file's nonce belongs to another document
  7  it has failed, and may have had an effect; or writ was restored from a backup,
     and it may have run after that backup, as may any id that writ doesn't know`,
		Example: `  writ applied
  writ applied 6f1c9a0e
  writ --json applied --limit 500`,
		Args: checkAppliedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			c, query, err := f.OpenList(cmd, "state", "guest", "cursor")
			if err != nil {
				return err
			}
			if !asksForList(args) {
				return a.showApplied(cmd.Context(), c, args[0])
			}

			if limit != 0 {
				query.Set("limit", strconv.Itoa(limit))
			}
			list, err := c.Applied(cmd.Context(), query)
			for err == nil && len(list.Nonces) == 0 && list.Next != "" { // an empty page isn't always the last one
				query.Set("cursor", list.Next)
				list, err = c.Applied(cmd.Context(), query)
			}
			if err != nil {
				return err
			}
			apiclient.ExplainEmpty(a.Err, query, len(list.Nonces))
			c.NoteSeveralGuests(cmd.Context(), a.Err, query)
			return a.Show(list, func(w io.Writer) {
				if len(list.Nonces) == 0 && list.CaughtUp && (query.Has("state") || query.Has("guest")) {
					fmt.Fprintln(w, "No matching writ.")
					return
				}
				appliedText(w, list)
			})
		},
	}
	asof.Register(a.Console, cmd, &f, asof.Nothing)
	cmd.Flags().String("state", "", "only writs in this state, such as succeeded or kept")
	cmd.Flags().String("guest", "", "only writs for the guest with this name or VMID")
	cmd.Flags().IntVar(&limit, "limit", 0, "the most writs to list, up to 500 (default 100)")
	cmd.Flags().String("cursor", "", "continue where the previous page ended")
	return cmd
}

// asksForList also accepts the word ls, as other lists do, unless a file has that name.
func asksForList(args []string) bool {
	if len(args) == 1 && args[0] == "ls" {
		_, err := os.Stat(args[0])
		return err != nil
	}
	return len(args) == 0
}

func checkAppliedArgs(cmd *cobra.Command, args []string) error {
	filters := console.Given(cmd, "state", "guest", "limit", "cursor")
	switch {
	case len(args) > 1:
		return console.Usagef("%s takes one id or writ file, got %d", cmd.CommandPath(), len(args))
	case !asksForList(args) && len(filters) > 0:
		return console.Usagef("%s is for the list, and can't be combined with an id", filters[0])
	}
	return nil
}

// showApplied answers for one nonce. The service reads the op's own stream for that, so the answer is current.
func (a *app) showApplied(ctx context.Context, c *apiclient.Client, given string) error {
	id := apiclient.BareID(given)
	_, writ, err := writfile.ReadWrit(given) // first, because a file may be named after its nonce
	if err == nil {
		id = string(writ.Nonce())
	} else if !apiclient.IsID(given) {
		return console.Usagef("%q is neither an id nor a writ file: %v. For a guest, use --guest", given, err)
	}

	answer, err := c.IsApplied(ctx, id, writ)
	if err != nil {
		return err
	}
	if err := writfile.CheckSameDocument(a.Console, writ, answer.PayloadSHA256, answer.Applied); err != nil {
		return err
	}

	var effect op.Effect
	if answer.Spent && answer.State == op.StateFailed.String() {
		order, _ := c.API().Order(ctx, id, "") // after an error, the verdict only lacks the effect
		effect = order.Effect
	}

	text, code := appliedVerdict(answer, effect)
	if code == console.ExitRefused && writ == nil && answer.WasRestored() {
		if order, _ := c.API().Order(ctx, id, ""); order.Class == "" { // the ledger has never seen its document
			text = fmt.Sprintf("not known: %s has no attempt on record, but %s", apiclient.BareID(answer.NonceShort), apiclient.RestoreNote)
			code = console.ExitHostFailed
		}
	}

	if err := a.Show(answer, func(w io.Writer) { fmt.Fprintln(console.SafeWriter{W: w}, text) }); err != nil || answer.Applied {
		return err
	}
	return console.ExitWith(code)
}

func appliedVerdict(a ops.Applied, effect op.Effect) (text string, exitCode int) {
	id, since := apiclient.BareID(a.NonceShort), console.ExactTime(a.Since)
	switch {
	case a.Applied:
		return fmt.Sprintf("applied: %s took effect at %s", id, since), 0
	case a.WasRestored() && *a.MayHaveRun:
		return fmt.Sprintf("not known: %s %s. %s", id, request.MayHaveRunText, request.HowToCheck), console.ExitHostFailed
	case a.State == op.Absent.String():
		return fmt.Sprintf("not applied: %s has no attempt on record", id), console.ExitRefused
	case a.State == op.StateVoided.String():
		return fmt.Sprintf("not applied: %s ended at %s, and can't run. See writ status %[1]s", id, since), console.ExitRefused
	case a.Spent:
		return fmt.Sprintf("failed: %s %s, and can't run again. See writ ops show %[1]s", id, effectText(effect)), console.ExitHostFailed
	case a.State == op.StateFailed.String():
		return fmt.Sprintf("not applied: %s failed without effect at %s. See writ status %[1]s", id, since), console.ExitRefused
	}
	return fmt.Sprintf("not known yet: %s has begun, and has no end on record. See writ status %[1]s", id), console.ExitInFlight
}

func effectText(effect op.Effect) string {
	switch effect { //nolint:exhaustive // a failure that spends its nonce has one of these
	case op.EffectPartial:
		return "had a partial effect"
	case op.EffectUnknown:
		return "has an unknown effect"
	}
	return "may have had an effect"
}

// unclearEffect qualifies a failure that may have changed its target.
func unclearEffect(effect op.Effect) string {
	if effect != op.EffectUnknown && effect != op.EffectPartial {
		return ""
	}
	return ", effect " + string(effect)
}

func appliedText(w io.Writer, list ops.AppliedList) {
	w = console.SafeWriter{W: w}
	if !list.CaughtUp {
		fmt.Fprintln(w, "The list lags behind the ledger: writs may be missing.")
	}
	console.PrintGaps(w, list.Incomplete)

	if len(list.Nonces) == 0 && !list.CaughtUp {
		fmt.Fprintln(w, unknownList)
		return
	}
	if len(list.Nonces) == 0 {
		fmt.Fprintln(w, "No writ has run.")
		return
	}

	t := console.NewTable(w)
	fmt.Fprintln(t, "ID\tSTATE\tSINCE\tATTEMPTS\tCLASS\tTARGET")
	for _, n := range list.Nonces {
		state := n.State
		if n.Corrupt != "" {
			state = "corrupt"
		} else if n.Status != nil && !n.Status.Incomplete {
			state = n.Status.Word() + unclearEffect(n.Status.Effect) + apiclient.DoubtText(n.Status)
		}

		class, target := "-", "-" // of a writ that was voided before the service saw it
		if s := n.Status; s != nil && s.Class != "" {
			class, target = string(s.Class), apiclient.TargetText(ops.TargetOf(s.Target), s.Name)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%d\t%s\t%s\n", op.Nonce(n.Nonce).Short(), state, console.ExactTime(n.Since), n.Attempt, class, target)
	}
	_ = t.Flush()
	console.PrintMore(w, list.Next)
}
