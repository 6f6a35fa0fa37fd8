package approvals

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// The values of status --wait.
const (
	untilChange = "change"
	untilEnd    = "end"
)

func checkOrderArgs(cmd *cobra.Command, args []string, wait string) error {
	switch replays := len(console.Given(cmd, "as-of", "export")) > 0; {
	case replays && (len(args) == 0 || wait != ""):
		return console.Usagef("--as-of and --export need the id of an order, and can't be combined with --wait")
	case wait != "" && wait != untilChange && wait != untilEnd:
		return console.Usagef("--wait %q is not one of %s, %s", wait, untilChange, untilEnd)
	case len(args) > 1, len(args) == 0 && wait != "":
		return console.Usagef("give the id of one order, as lists show it")
	case len(args) == 1 && !apiclient.IsID(args[0]) && files.Stat(args[0]) == nil && !meansGuest(args[0]):
		return console.Usagef("%q is not an id, and not a file", args[0])
	}
	return nil
}

// meansGuest reports whether an argument is neither an id nor the path of a writ file.
func meansGuest(given string) bool {
	info := files.Stat(given)
	isFile := info != nil && !info.IsDir()
	return !isFile && !apiclient.IsID(given) && !strings.ContainsAny(given, `/\`) && !strings.HasSuffix(given, ".writ")
}

// findOrderOrGuest is findOrder, but also accepts a guest's name or VMID.
func (a *app) findOrderOrGuest(ctx context.Context, c *apiclient.Client, given string) (requests.Order, *signedop.Unverified, error) {
	if meansGuest(given) {
		n, err := c.OrderOfGuest(ctx, a.Err, given)
		if err != nil {
			return requests.Order{}, nil, err
		}
		return findOrder(ctx, c, string(n))
	}

	o, writ, err := findOrder(ctx, c, given)
	if writ == nil && isUnknownOrder(err) { // a guest's name or VMID can look like an id
		if n, err := c.OrderOfGuest(ctx, a.Err, given); err == nil {
			return findOrder(ctx, c, string(n))
		}
	}
	return o, writ, err
}

// findOrder reads the order with an id, or that with a writ file's nonce. The writ is nil for an id.
func findOrder(ctx context.Context, c *apiclient.Client, given string) (requests.Order, *signedop.Unverified, error) {
	_, writ, err := writfile.ReadWrit(given) // first, because a file may be named after its nonce
	if err != nil && apiclient.IsID(given) {
		o, err := c.API().Order(ctx, apiclient.BareID(given), "")
		if isUnknownOrder(err) {
			err = afterRestore(ctx, c, apiclient.BareID(given), nil, err)
		}
		return o, nil, err
	}
	if err != nil {
		return requests.Order{}, nil, console.Usagef("%v. To find the orders of a guest: writ changes --guest GUEST", err)
	}

	o, err := c.API().Order(ctx, string(writ.Nonce()), "")
	if isUnknownOrder(err) {
		err = fmt.Errorf("%s hasn't run here, or you may not see it. If it was refused, writ refusals says why. "+
			"If it was never submitted, use writ submit", given)
		err = afterRestore(ctx, c, string(writ.Nonce()), writ, err)
	}
	if err == nil && o.Class == "" && !o.MayHaveRun {
		addDoubtOfFile(ctx, c, writ, &o.Status)
	}
	return o, writ, err
}

// addDoubtOfFile corrects the status of a nonce that was voided without its document. Only the file's audience shows whether it may
// have run.
func addDoubtOfFile(ctx context.Context, c *apiclient.Client, writ *signedop.Unverified, s *request.Status) {
	answer, err := c.IsApplied(ctx, string(writ.Nonce()), writ)
	if err == nil && answer.WasRestored() && *answer.MayHaveRun {
		s.MayHaveRun = true
		s.Remedy = "It " + request.MayHaveRunText + ". " + request.HowToCheck
	}
}

func isUnknownOrder(err error) bool {
	p, ok := errors.AsType[*route.Problem](err)
	return ok && p.Reason == route.NotFound
}

// afterRestore corrects the error for an unknown order, if a restore may have lost that order.
func afterRestore(ctx context.Context, c *apiclient.Client, id string, writ *signedop.Unverified, unknown error) error {
	switch answer, _ := c.IsApplied(ctx, id, writ); {
	case !answer.WasRestored():
	case *answer.MayHaveRun:
		return fmt.Errorf("order %.8s isn't on record, but %s", id, request.MayHaveRunDetail)
	case writ == nil:
		return fmt.Errorf("%w. But %s", unknown, apiclient.RestoreNote)
	}
	return unknown
}

// showOrder prints the status of an order. While it waits, it prints the intermediate statuses to standard error.
func (a *app) showOrder(ctx context.Context, c *apiclient.Client, id, wait string) error {
	o, writ, err := a.findOrderOrGuest(ctx, c, id)
	if err != nil {
		return err
	}

	checkDocument := func() error {
		return writfile.CheckSameDocument(a.Console, writ, o.PayloadSHA256, o.Outcome == request.OutcomeSucceeded)
	}
	if err := checkDocument(); err != nil {
		return err
	}

	first, shown := o.Version, ""
	err = poll(ctx, clock.System{}.Wait, func() bool {
		return (wait == untilEnd && !o.IsOver()) || (wait == untilChange && o.Version == first && o.Phase != request.PhaseEnded)
	}, func() error {
		if line := apiclient.StatusText(&o.Status); line != shown {
			shown = line
			fmt.Fprintln(console.SafeWriter{W: a.Err}, line)
		}
		next, err := c.API().Order(ctx, string(o.Nonce), o.Version)
		if err == nil {
			o = next
		}
		return err
	})
	if err == nil {
		err = checkDocument() // another document may have claimed the nonce during the wait
	}
	if err == nil {
		err = a.Show(o, func(w io.Writer) { orderStatusText(w, &o.Status) })
	}
	switch {
	case err != nil || o.Outcome == request.OutcomeSucceeded:
		return err
	case o.Outcome == request.OutcomeFailed:
		return console.ExitWith(console.ExitHostFailed)
	case o.IsOver():
		return console.ExitWith(console.ExitRefused)
	}
	return console.ExitWith(console.ExitInFlight)
}

func orderStatusText(w io.Writer, s *request.Status) {
	t := console.NewTable(console.SafeWriter{W: w})
	row := func(name, value string, known bool) {
		if known && value != "" {
			fmt.Fprintf(t, "%s\t%s\n", name, console.OneLine(value))
		}
	}

	row("order", fmt.Sprintf("%s of %s", s.Class, apiclient.TargetText(ops.TargetOf(s.Target), s.Name)), s.Class != "")
	row("status", apiclient.StatusText(s), true)
	for _, no := range s.EachLateNo() {
		row("late no", no.String(), true)
	}
	row("since", console.Time(s.WaitingSince), !s.WaitingSince.IsZero())
	if a := s.Advice; a != nil {
		row("why", a.Why+". "+a.Outlook, true)
		row("known since", console.Time(a.Since), !a.Since.IsZero())
		row("next", a.Next, true)
		row("to settle", a.Command, true)
		row("answers", strings.Join(a.Possible(), ", "), a.NeedsPeople())
	}
	row("what helps", s.Remedy, !s.IsOver())
	row("to retry", s.ToRetry, true)
	row("CAREFUL", s.Remedy, s.IsOver())
	row("requested by", s.RequestedBy, true)
	row("reason", s.Reason, true)
	row("approved by", strings.Join(s.ApprovedBy, ", "), s.StandingOrder == "")
	row("allowed", request.UnderOrderOf(s.ApprovedBy), s.StandingOrder != "")
	row("runs", "by itself, from "+console.Time(s.RunsAt), s.WillRun && !s.RunsAt.IsZero())
	row("runs", "not before "+console.Time(s.RunsAt), !s.WillRun && !s.IsHeld() && s.RunsAt.After(s.OrderedAt))
	row("expires", console.Time(s.ExpiresAt), !s.ExpiresAt.IsZero())
	row("ended", console.Time(s.EndedAt), !s.EndedAt.IsZero())
	row("next order", s.ReplacedBy.Short(), true)
	row("guest", string(s.Guest), true)
	row("left behind", strings.Join(s.LeftBehind, ", "), true)
	row("CAREFUL", fmt.Sprint(s.Damage), s.Damage != nil)
	_ = t.Flush()
}
