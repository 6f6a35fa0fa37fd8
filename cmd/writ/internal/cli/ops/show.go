package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/asof"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/op"
)

func newOpsShowCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	cmd := &cobra.Command{
		Use:   "show ID|GUEST",
		Short: "Show an op with its events",
		Long: `Shows the state of an operation and its events. Give the eight digits that lists show, or what
writ submit or writ inspect has printed. With a guest's name or number, it shows that guest's newest op.`,
		Args:        console.OneArg("the id that lists show, or the guest"),
		Annotations: console.FlagHints{"--wait": "To wait for the op, run writ status ID --wait end"},
		RunE: f.WithClient(func(ctx context.Context, c *apiclient.Client, args []string) error {
			nonce, err := a.findOp(ctx, c, args[0])
			if errors.Is(err, apiclient.ErrUnknownID) {
				err = fmt.Errorf("%w. If it is a request that is still waiting, run writ status %s. "+
					"If its writ was refused, see writ refusals", err, files.ShellWord(args[0]))
				return c.MentionRestore(ctx, err)
			}
			if err != nil {
				return err
			}

			var o ops.Op
			if err := c.Get(ctx, "/v1/ops/"+string(nonce), &o); err != nil {
				return err
			}
			return a.Show(o, func(w io.Writer) { opText(w, o) })
		}),
	}

	asof.Register(a.Console, cmd, &f, asof.Ops)
	return cmd
}

// findOp returns the op with an id, or the newest op of a guest.
func (a *app) findOp(ctx context.Context, c *apiclient.Client, given string) (op.Nonce, error) {
	if !apiclient.IsID(given) {
		return c.OpOfGuest(ctx, a.Err, given)
	}

	n, err := c.FindNonce(ctx, given)
	if errors.Is(err, apiclient.ErrUnknownID) { // a guest's name or VMID can look like an id
		if n, err := c.OpOfGuest(ctx, a.Err, given); err == nil {
			return n, nil
		}
	}
	return n, err
}

func opText(w io.Writer, o ops.Op) {
	w = console.SafeWriter{W: w}
	t := console.NewTable(w)
	row := func(name, value string) {
		if value != "" {
			fmt.Fprintf(t, "%s\t%s\n", name, console.OneLine(value))
		}
	}
	row("id", o.NonceShort)
	if o.Status != nil && !o.Status.Incomplete && o.Status.Word() != o.State {
		row("status", apiclient.StatusText(o.Status))
	}
	if o.Status != nil {
		for _, no := range o.Status.EachLateNo() {
			row("late no", no.String())
		}
	}
	row("state", fmt.Sprintf("%s since %s", o.State, console.ExactTime(o.Since)))
	row("what", cmp.Or(console.OneLine(o.Title), o.Class))
	if o.Target != nil {
		row("target", apiclient.TargetText(*o.Target, o.Name))
	}
	row("requested by", o.RequestedBy)
	row("reason", console.Reason(o.Reason, true))
	if o.Attempt > 0 {
		row("op", apiclient.AttemptText(w, o.OpID, o.Attempt))
	}
	row("upid", o.UPID)
	if o.Status != nil && len(o.Status.LateCalls) > 0 {
		row("CAREFUL", o.Status.Remedy)
	} else if o.Status == nil || !o.Status.MayHaveRun {
		row("effect", o.Effect)
	}
	row("left behind", strings.Join(o.LeftBehind, ", "))
	row("detail", console.Plain(o.Detail))
	if o.Status != nil {
		row("to retry", o.Status.ToRetry)
	}
	row("CORRUPT", o.Corrupt)
	_ = t.Flush()
	fmt.Fprintln(w)

	for _, a := range o.Attempts {
		fmt.Fprintf(w, "Attempt %d %s.\n", a.Attempt, attemptText(a))
	}
	if len(o.Attempts) > 0 {
		fmt.Fprintln(w)
	}

	t = console.NewTable(w)
	fmt.Fprintln(t, "#\tAT\tEVENT\tWHAT")
	if o.Omitted > 0 {
		fmt.Fprintf(t, "\t\t(%d older)\t\n", o.Omitted)
	}
	for _, e := range o.Events {
		fmt.Fprintf(t, "%d\t%s\t%s\t%s\n", e.Revision, console.ExactTime(e.At), console.OneLine(e.Type),
			console.Reason(describeEvent(e.Type, e.Data), e.Type == op.TypeVoided))
	}
	_ = t.Flush()
}

func attemptText(a ops.Attempt) string {
	if a.Ended.IsZero() {
		return "has been in flight since " + console.ExactTime(a.Began)
	}

	text := a.Outcome + " after " + durationText(a.Ended.Sub(a.Began))
	if a.Recovered {
		text += ", and was finished after a restart or takeover"
	}
	return text
}
