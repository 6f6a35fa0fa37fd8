package approvals

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// A declineArgument is an argument of writ decline, with what was found for it.
type declineArgument struct {
	given string
	found apiclient.Selection
	err   error
}

// declineNamed declines the orders that the arguments name, each once. The arguments that need the host come last. It returns a
// selection for each argument, and an error for those whose orders it hasn't all found.
func (a *app) declineNamed(
	ctx context.Context, c *apiclient.Client, args []string, reason string,
) (selections []apiclient.Selection, results []*requestOutcome, unfound error) {
	all := make([]*declineArgument, len(args))
	for i, given := range args {
		all[i] = &declineArgument{given: given}
	}

	c = c.ReadingOnce()
	open := slices.Clone(all)
	for _, askHost := range []bool{false, true} {
		apiclient.CallEach(ctx, open, func(arg *declineArgument) { arg.found, arg.err = c.FindToDecline(ctx, arg.given, askHost) })

		declined := len(results)
		results = addOrders(results, open)
		declineAll(ctx, c, results[declined:], reason, len(args) > 1 || len(results) > 1)

		open = slices.DeleteFunc(open, func(arg *declineArgument) bool { return len(arg.found.Orders) > 0 })
	}

	for _, arg := range all {
		selections = append(selections, arg.found)
		unfound = errors.Join(unfound, arg.err)
	}
	return selections, results, unfound
}

// addOrders adds an empty outcome for each order of some arguments that has none yet.
func addOrders(results []*requestOutcome, args []*declineArgument) []*requestOutcome {
	for _, arg := range args {
		for _, n := range arg.found.Orders {
			if !slices.ContainsFunc(results, func(o *requestOutcome) bool { return o.Order == n }) {
				results = append(results, &requestOutcome{Order: n})
			}
		}
	}
	return results
}

// declineAll fills in some outcomes. If the command has several orders, none waits for its guest to lose its marks.
func declineAll(ctx context.Context, c *apiclient.Client, results []*requestOutcome, reason string, several bool) {
	if several {
		c = c.RecordingOnly()
	}

	apiclient.CallEach(ctx, results, func(o *requestOutcome) {
		answer := withdrawRequest(ctx, c, o.Order, reason, "Decline it again to be certain.")
		o.Request, o.Failure = answer.Request, answer.Failure
		if o.Problem != nil && o.Problem.Reason == route.ScopeMissing {
			o.Code = console.ExitRefused
		}
	})
}

// awaitDeclined waits until the guests of the declined orders have lost their marks. It first says which orders are declined.
func (a *app) awaitDeclined(ctx context.Context, c *apiclient.Client, results []*requestOutcome) {
	var answers []*requests.OpRequest
	var failed []string
	for _, o := range results {
		answers = append(answers, o.Request)
		if o.Request == nil {
			failed = append(failed, o.Order.Short())
		}
	}

	leaving := apiclient.LosingMarks(answers)
	if len(leaving) == 0 {
		return
	}

	if !a.JSON {
		a.Say("Declined so far: %d of %d orders.", len(results)-len(failed), len(results))
		if len(failed) > 0 {
			a.Say("NOT DECLINED: %s", strings.Join(failed, " "))
		}
	}

	c.AwaitMarks(ctx, a.Console, leaving) // a decline has succeeded even if it can't watch that
	for _, o := range results {
		if slices.Contains(leaving, o.Request) {
			o.failIfGone()
		}
	}
}
