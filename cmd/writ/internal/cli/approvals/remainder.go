package approvals

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// toolWarning follows a no to a guest that has recorded no keep. It needs no lookup, which could fail or take long.
const toolWarning = "Unless the guest is kept, a tool with a standing order can still take it: to prevent that, run writ freeze"

// These follow the decline of a call at the gateway. The second replaces toolWarning.
const (
	callWarning      = "For 30 days, standing orders are suspended for a declined call: its repeat needs approval."
	otherCallWarning = " Unless the guest is kept, a tool can still take it with another call: to prevent that, run writ freeze"
)

// A remainder is what a no to a guest hasn't stopped.
type remainder struct {
	Skipped []apiclient.NamedOrder `json:"skipped,omitempty"`
	Warning string                 `json:"warning,omitempty"`
}

// addRemainder adds what is left of one argument after all declines.
func (all *outcomes) addRemainder(s apiclient.Selection) {
	for _, skipped := range s.Skipped {
		isNamedByOtherArgument := slices.ContainsFunc(all.Requests, func(o requestOutcome) bool { return o.Order == skipped.Nonce })
		if !isNamedByOtherArgument {
			all.Skipped = append(all.Skipped, skipped)
		}
	}

	keptGuest := func(o requestOutcome) bool {
		return slices.Contains(s.Orders, o.Order) && o.Request != nil && o.Request.OrderStatus().GuestKept()
	}
	if s.IsGuest && !slices.ContainsFunc(all.Requests, keptGuest) {
		all.Warning = toolWarning
	}
}

// warnOfEndedStop adds the warning if a no came after a guest's shutdown had succeeded. Such a no isn't recorded, so it doesn't stop
// the destroy that a tool sends next.
func (all *outcomes) warnOfEndedStop(ctx context.Context, c *apiclient.Client) {
	ctx, cancel := context.WithTimeout(ctx, route.BriefRead)
	defer cancel()

	for _, o := range all.Requests {
		if all.Warning != "" || o.Code != console.ExitInFlight {
			continue
		}

		s, err := c.Once().API().Order(ctx, string(o.Order), "")
		isStop := s.Class == op.GuestShutdown || s.Class == op.GuestStop
		if err != nil || (isStop && s.Outcome == request.OutcomeSucceeded) { // if unknown, the warning does no harm
			all.Warning = toolWarning
		}
	}
}

// warnOfSuspendedCalls adds that declines have suspended standing orders for their calls. It comes after the other warnings.
func (all *outcomes) warnOfSuspendedCalls() {
	suspends := func(o requestOutcome) bool { return o.Request != nil && o.Request.CallNeedsApproval }
	switch {
	case !slices.ContainsFunc(all.Requests, suspends):
	case all.Warning == "":
		all.Warning = callWarning
	default:
		all.Warning = callWarning + otherCallWarning
	}
}

// printRemainder prints nothing if the output is JSON, which has the remainder's members.
func (a *app) printRemainder(r remainder) {
	if a.JSON {
		return
	}

	w := console.SafeWriter{W: a.Out}
	for _, o := range r.Skipped {
		fmt.Fprintf(w, "Skipped: %s has ended, and is for another guest. To prevent a repeat, run writ decline %.8s\n", o, string(o.Nonce))
	}
	if r.Warning != "" {
		fmt.Fprintln(w, r.Warning)
	}
}

// withToolWarning adds the warning to the error of a no, unless its guest is gone.
func withToolWarning(err error) error {
	if errors.Is(err, errDestroyed) {
		return err
	}
	return fmt.Errorf("%w\n%s", err, toolWarning)
}
