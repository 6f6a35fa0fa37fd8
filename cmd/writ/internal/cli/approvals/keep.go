package approvals

import (
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func newKeepCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	var guest guestFlags
	var removal removalFlags
	var machines, containers []int
	var reason string
	cmd := &cobra.Command{
		Use:   "keep GUEST...",
		Short: "Keep guests that are in the recycle bin",
		Long: `Keeps a guest that was to be destroyed. It gets its notes and autostart back, loses its protection,
and stays switched off. No earlier writ can take data from it any more, and no standing order
covers it. The requester may keep it; others need a token with the scope void. Repeating it is safe.
If the guest doesn't wait, this only declines the calls and requests that could take its data,
and the orders of the last 30 days that can be repeated. Standing orders then stay valid,
and so do signed writ files that were never submitted.

A guest that was restored from a backup made in the recycle bin has the bin's marks, but writ
doesn't know it. Remove its protection and the line in its notes in Proxmox VE.

Name several guests, or select them with --removed-by and --since. --removed-by also selects that
caller's destroys that wait for their turn or for approval, or are in flight. --since alone only adds
those on their way into the recycle bin. All keeps are recorded first, and
the command then waits while the service removes the marks. That goes on if you interrupt it. If one
guest can't be kept, the others still are, and the exit code is that of the first failure.

Exit codes:
  0  it is kept, or only its open orders are declined: the first word says which. After a lost
     request to destroy it, it stays protected for up to 15 minutes
  1  the service could not be asked, there is nothing to keep or decline, or the command failed
  2  the command line is wrong
  3  too late: it is being destroyed. That attempt can't be stopped, but no other will follow
  5  refused, with the reason
  6  it was destroyed outside writ
  8  undecided, or it can't be destroyed any more but still has its marks. The output says which,
     and --json has the member safe`,
		Example: "  writ keep web-3\n  writ keep 105 110-112\n  writ keep --removed-by terraform --since 12h",
		Args:    writfile.GuestArgs(math.MaxInt),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			open := func() (*apiclient.Client, error) { return a.openToKeep(f) }

			switch selects, err := removal.given(cmd, args); {
			case err != nil:
				return err
			case selects || len(args) > 1 || slices.ContainsFunc(args, isVMIDList):
				return a.keepSeveral(ctx, f, removal, args, reason)
			case len(machines)+len(containers) > 1:
				return a.keepNumbered(ctx, f, machines, containers, reason)
			case len(args) == 0 && guest == (guestFlags{}):
				return console.Usagef("name the guests to keep by their names or numbers, or select them with --removed-by and --since")
			}

			c, g, err := guest.open(ctx, open, args)
			if err != nil {
				return withToolWarning(warnIfUnavailable(err))
			}
			return a.keep(ctx, c, g, reason)
		},
	}

	f.Register(cmd)
	guest.register(cmd)
	writfile.AllowVMIDList(cmd, "qemu", &guest.qemu, &machines)
	writfile.AllowVMIDList(cmd, "lxc", &guest.lxc, &containers)
	removal.register(cmd)
	cmd.Flags().StringVar(&reason, "reason", request.NoReason, "why, in one line, for the record")
	return cmd
}

func (a *app) openToKeep(service apiclient.Flags) (*apiclient.Client, error) {
	c, err := service.NamingSudoer().Open()
	if err != nil {
		return nil, err
	}
	return c.Insisting(a.Console, request.NotSafe), nil
}

func (a *app) keep(ctx context.Context, c *apiclient.Client, g op.Guest, reason string) error {
	o, err := keepOne(ctx, c, g, reason)
	if err != nil {
		return withToolWarning(warnIfUnavailable(err))
	}

	err = a.showRequest(o, func(w io.Writer, r *requests.OpRequest) {
		keptText(w, r, reason)
		warnOfTools(w, r)
	})
	a.printRemainder(remainder{Warning: o.Warning})
	return err
}

// warnOfTools says what tools can no longer do by themselves after some keeps.
func warnOfTools(w io.Writer, keeps ...*requests.OpRequest) {
	for _, warning := range append(requests.ToolWarnings(keeps...), requests.RotationWarning(keeps...), requests.SuspensionWarning(keeps...)) {
		if warning != "" {
			fmt.Fprintf(w, "\n%s\n", console.Plain(warning))
		}
	}
}

func keepOne(ctx context.Context, c *apiclient.Client, g op.Guest, reason string) (requestOutcome, error) {
	var o requestOutcome
	o.Request, o.Failure = apiclient.Change(ctx, "Keep it again to be certain.", func(ctx context.Context) (*requests.OpRequest, error) {
		return c.API().Keep(ctx, string(g.Type), g.VMID, reason)
	})
	if p := o.Problem; p != nil && p.Reason == route.NotFound {
		return o, fmt.Errorf("there is no open order that you can decline, and %w\nOrders that are already declined stay declined. %s",
			notInBin(g), voidAdvice)
	}

	o.judgeKeep()
	if o.Error != "" {
		o.Error += "; " + request.NotSafe
	} else if p := o.Problem; p != nil && (o.Code == console.ExitTryAgain || p.Reason == apiclient.TooOld) {
		p.Detail = request.WarnNotSafe(p.Detail) // the call may not have reached the desk, which warns, too
	}
	return o, nil
}

// judgeKeep sets the exit code and the warning of a keep, and whether its guest is safe.
func (o *requestOutcome) judgeKeep() {
	switch {
	case o.Problem != nil:
		o.Code = apiclient.ExitCodeOfVoid(o.Problem)
	case o.Request == nil: // the code of its error stays
	case isKept(o.Request.Wait):
		o.Code = console.ExitOK
	default:
		o.Code = console.ExitTryAgain
	}

	o.Safe = new(o.Request != nil && !onlyDeclined(o.Request) && (o.Request.OrderStatus().GuestKept() || isKept(o.Request.Wait)))
	if isGone := o.Code == console.ExitPrecondition; !*o.Safe && !isGone {
		o.Warning = toolWarning
	}
}

// warnIfUnavailable adds a warning if a keep couldn't even look its guests up.
func warnIfUnavailable(err error) error {
	return apiclient.WarnIfUnavailable(err, "Nothing was kept, so "+request.NotSafe)
}

// isKept reports whether a keep has done all that it can. A guest that didn't wait has no wait.
func isKept(w *requests.GuestWait) bool {
	if w == nil {
		return true
	}
	state := bin.State(w.State)
	// The protection stays while a lost call to destroy the guest may still arrive.
	staysProtected := state == bin.StateLeaving && !w.ProtectedUntil.IsZero()
	return state == bin.StateKept || staysProtected
}

const voidAdvice = "A signed writ file can still destroy it: to prevent that, run writ void FILE"

// onlyDeclined reports whether a keep found that its guest didn't wait. Such a keep bars no signed writ.
func onlyDeclined(r *requests.OpRequest) bool {
	return r.Wait == nil && !r.OrderStatus().Incomplete && r.Status.Outcome != request.OutcomeKept
}

// keptText says what became of a guest that was kept for a reason.
func keptText(w io.Writer, r *requests.OpRequest, reason string) {
	name, wait := apiclient.TargetText(r.Target, r.Name), r.Wait
	switch {
	case onlyDeclined(r) && r.Status.Remedy != "":
		fmt.Fprintf(w, "declined: %s\n%s.\n", declinedOrdersText(r), voidAdvice)
	case onlyDeclined(r):
		fmt.Fprintf(w, "declined: %s\nThe guest wasn't waiting, so it isn't protected.\n%s.\n", declinedOrdersText(r), voidAdvice)
	case wait == nil || bin.State(wait.State) == bin.StateKept:
		fmt.Fprintf(w, "kept: %s\n", name)
		if wait != nil && wait.Why != reason {
			fmt.Fprintln(w, afterReason(wait.Why, reason)) // also lists what is missing
		} else if wait == nil && r.Why != reason {
			fmt.Fprintln(w, afterReason(r.Why, reason))
		}
	case bin.State(wait.State) != bin.StateLeaving:
		fmt.Fprintf(w, "%s: %s has changed its state since it was kept: see writ bin ls\n", wait.State, name)
	case !wait.ProtectedUntil.IsZero():
		fmt.Fprintf(w, "kept: %s\nIt stays protected until %s, because a lost call to destroy it may still arrive. "+
			"Don't remove the protection: writ removes its marks then.\n",
			name, console.Time(wait.ProtectedUntil))
		if r.Status != nil && r.Status.Damage != nil {
			fmt.Fprintln(w, r.Status.Damage)
		}
	default:
		fmt.Fprintf(w, "leaving: %s can't be destroyed any more, but it still has the marks of the recycle bin.\n%s\n"+
			"writ goes on trying to remove them. Keep it again to try now.\n",
			name, afterReason(wait.Why, reason))
	}

	if r.StoppedOrders > 1 && !onlyDeclined(r) {
		fmt.Fprintf(w, "The keep has stopped %d orders.\n", r.StoppedOrders)
	}
	warnOfProtection(w, r)
}

// declinedOrdersText says which orders a keep has declined.
func declinedOrdersText(r *requests.OpRequest) string {
	name := apiclient.TargetText(r.Target, r.Name)
	switch r.StoppedOrders {
	case 0:
		return "the open orders for " + name
	case 1:
		return "1 open order for " + name
	}
	return fmt.Sprintf("%d open orders, such as one for %s", r.StoppedOrders, name)
}

// afterReason returns what writ has added to the reason of a keep. If an earlier keep gave another reason, it returns the whole text.
func afterReason(why, reason string) string {
	rest, isOwn := strings.CutPrefix(why, reason+"; ")
	return console.Reason(rest, !isOwn)
}

// warnOfProtection says how to remove a fence's protection that remains on the guest after its order was canceled.
func warnOfProtection(w io.Writer, r *requests.OpRequest) {
	if s := r.Status; s != nil && s.IsOver() && s.Remedy != "" {
		fmt.Fprintln(w, console.OneLine(s.Remedy))
	}
}
