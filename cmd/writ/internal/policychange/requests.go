package policychange

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// A signature can't be extended. So a stricter policy can keep requests from running that people have already approved.

// affectedRequests returns a line for each open request that a change affects, and the requests whose guests it strands.
func affectedRequests(
	before, after gate.PolicyDocument, open []requests.OpRequest, endedOrders []string, now time.Time,
) (lines []string, stranded []requests.OpRequest) {
	for i := range open {
		r := &open[i]
		if r.Wait != nil && bin.State(r.Wait.State) == bin.StateStranded {
			continue // it can't run anyway
		}
		was, is := before.Roles[r.Role], after.Roles[r.Role]
		var effects []string
		switch {
		case allows(was, r) && !allows(is, r):
			effects = []string{"its role no longer allows it, so it will be refused"}
		case slices.Contains(endedOrders, orderOf(r)):
			effects = []string{"its standing order ends. The guest will be stranded until you request it again"}
			if r.Target.Guest != nil {
				stranded = append(stranded, *r)
			}
		default:
			effect, strands := effectOfUndo(shortestUndo(was), shortestUndo(is), r, now)
			if strands {
				stranded = append(stranded, *r)
			}
			effects = slices.Concat(effect, lostApprovals(was, after, r, now), easedApprovals(was, is, r))
		}
		if len(effects) > 0 {
			lines = append(lines, fmt.Sprintf("%.8s  %s of %s: %s",
				r.Nonce, r.Class, apiclient.TargetText(r.Target, r.Name), strings.Join(effects, "; ")))
		}
	}
	return lines, stranded
}

// orderOf returns the nonce of the standing order under which a request was made, or "".
func orderOf(r *requests.OpRequest) string {
	if r.Standing == nil {
		return ""
	}
	return r.Standing.Order
}

func allows(role gate.Role, r *requests.OpRequest) bool {
	return slices.ContainsFunc(role.Allow, func(rule gate.Rule) bool { return slices.Contains(rule.Classes, op.Class(r.Class)) })
}

func lostApprovals(was gate.Role, after gate.PolicyDocument, r *requests.OpRequest, now time.Time) (effects []string) {
	is := after.Roles[r.Role]
	for _, a := range r.Approvals {
		switch {
		case !slices.Contains(is.Holders, a.Person) || !hasKey(after, a.Person, a.Key, now):
			effects = append(effects, fmt.Sprintf("the approval of %s no longer counts", a.Person))
		case !is.RequesterCounts && strings.EqualFold(a.Person, r.RequestedBy):
			effects = append(effects, fmt.Sprintf("the approval of %s no longer counts, so another person must approve it", a.Person))
		}
	}
	if is.Quorum > was.Quorum {
		effects = append(effects, fmt.Sprintf("it needs %s instead of %d", console.Count(is.Quorum, "approval", "approvals"), was.Quorum))
	}
	return effects
}

// easedApprovals warns that a weaker role may let a request run without another signature. The service only lists the
// signatures that count now, so an earlier one of the requester can't be seen.
func easedApprovals(was, is gate.Role, r *requests.OpRequest) (effects []string) {
	if r.Missing == "" {
		return nil
	}
	isRequester := func(holder string) bool { return strings.EqualFold(holder, r.RequestedBy) }
	if is.RequesterCounts && !was.RequesterCounts && slices.ContainsFunc(is.Holders, isRequester) {
		effects = append(effects, fmt.Sprintf("if %s has approved it before, that counts again, and it may run", r.RequestedBy))
	}
	if is.Quorum < was.Quorum && len(r.Approvals) >= is.Quorum {
		effects = append(effects, "it then has enough approvals, and will run")
	}
	return effects
}

// shortestUndo returns how soon a role can destroy a guest.
func shortestUndo(role gate.Role) time.Duration {
	var all []time.Duration
	for _, rule := range role.Allow {
		if slices.Contains(rule.Classes, op.GuestDestroy) {
			undo, _ := text.ParseDuration(rule.Undo) // without undo it is 0
			all = append(all, undo)
		}
	}
	if len(all) == 0 {
		return 0
	}
	return slices.Min(all)
}

// effectOfUndo describes what a longer time in the recycle bin does to a request, in at most one line.
func effectOfUndo(before, undo time.Duration, r *requests.OpRequest, now time.Time) (effect []string, strands bool) {
	switch {
	case undo <= before || op.Class(r.Class) != op.GuestDestroy:
		return nil, false
	case r.SetAside == "" || r.AtOnce:
		return []string{"it doesn't wait in the recycle bin, so it will be refused: request it again"}, false
	}
	since := now
	if r.Wait != nil && !r.Wait.Since.IsZero() {
		since = r.Wait.Since
	} else if !r.SetAsideAt.IsZero() {
		since = r.SetAsideAt
	}
	switch day := since.Add(undo); {
	case !day.After(r.RunsAt):
		return nil, false
	case r.Wait == nil: // until its first approval, the list shows the deadline for that instead of the expiry
		return []string{"its guest will wait for " + text.DurationInWords(undo) + ", and the request may expire before that"}, false
	case day.Before(r.ExpiresAt):
		return []string{"its day moves to " + console.Time(day)}, false
	default:
		return []string{fmt.Sprintf("it expires on %s, before its new day, %s. The guest will be stranded until you request it again",
			console.Time(r.ExpiresAt), console.Time(day))}, true
	}
}
