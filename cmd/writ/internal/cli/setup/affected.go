package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// A signature can't be extended. So a stricter policy can keep requests from running that people have already approved.

// A tightening is what setup or invite makes stricter in one role.
type tightening struct {
	undo         time.Duration // the new time in the recycle bin; 0 unless it is longer than before
	secondPerson bool          // requesters no longer count
}

// tightenings returns the roles that become stricter. Setup gives all rules of a role the same undo.
func tightenings(before, after gate.PolicyDocument) map[string]tightening {
	all := make(map[string]tightening)
	for name, was := range before.Roles {
		now, stays := after.Roles[name]
		t := tightening{secondPerson: was.RequesterCounts && !now.RequesterCounts}
		if shortestUndo(now) > shortestUndo(was) {
			t.undo = shortestUndo(now)
		}
		if stays && t != (tightening{}) {
			all[name] = t
		}
	}
	return all
}

// shortestUndo returns how soon a role can destroy a guest.
func shortestUndo(role gate.Role) time.Duration {
	var all []time.Duration
	for _, rule := range role.Allow {
		if destroys(rule) {
			undo, _ := text.ParseDuration(rule.Undo) // without undo it is 0
			all = append(all, undo)
		}
	}
	if len(all) == 0 {
		return 0
	}
	return slices.Min(all)
}

// effectOn returns what happens to an open request of the role; empty if nothing does.
func (t tightening) effectOn(r *requests.OpRequest, now time.Time) string {
	if r.Wait != nil && bin.State(r.Wait.State) == bin.StateStranded {
		return "" // it can't run anyway
	}
	var effects []string
	if effect := t.effectOfUndo(r, now); effect != "" {
		effects = append(effects, effect)
	}
	byRequester := func(a requests.Approval) bool { return strings.EqualFold(a.Person, r.RequestedBy) }
	if t.secondPerson && slices.ContainsFunc(r.Approvals, byRequester) {
		effects = append(effects,
			fmt.Sprintf("the approval of %s no longer counts, so another person must approve it", r.RequestedBy))
	}
	return strings.Join(effects, "; ")
}

func (t tightening) effectOfUndo(r *requests.OpRequest, now time.Time) string {
	switch {
	case t.undo == 0 || op.Class(r.Class) != op.GuestDestroy:
		return ""
	case r.SetAside == "" || r.AtOnce:
		return "it doesn't wait in the recycle bin, so it will be refused: request it again"
	}
	since := now
	if r.Wait != nil && !r.Wait.Since.IsZero() {
		since = r.Wait.Since
	} else if !r.SetAsideAt.IsZero() {
		since = r.SetAsideAt
	}
	day, expires := since.Add(t.undo), r.ExpiresAt
	if r.Wait == nil {
		expires = time.Time{} // until its first approval, the list shows the deadline for that
	}
	switch {
	case !day.After(r.RunsAt):
		return ""
	case expires.IsZero():
		return "its guest will wait for " + text.DurationInWords(t.undo) + ", and the request may expire before that"
	case day.Before(expires):
		return "its day moves to " + minuteText(day)
	}
	return fmt.Sprintf("it expires on %s, before its new day, %s. The guest will be stranded until you request it again",
		minuteText(expires), minuteText(day))
}

func minuteText(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// affectedRequests returns a line for each open request that a stricter policy affects.
func affectedRequests(stricter map[string]tightening, open []requests.OpRequest, now time.Time) (lines []string) {
	for i := range open {
		r := &open[i]
		if effect := stricter[r.Role].effectOn(r, now); effect != "" {
			lines = append(lines,
				fmt.Sprintf("%.8s  %s of %s: %s", r.Nonce, r.Class, apiclient.TargetText(r.Target, r.Name), effect))
		}
	}
	return lines
}

// sayAffected names the open requests that the changes to a policy will affect, and returns those lines.
func (a *app) sayAffected(ctx context.Context, c *config.Config, p policyDraft) []string {
	before, err := config.ParsePolicy(p.Path, []byte(p.Before))
	if err != nil {
		return nil // readPolicyDraft has parsed it
	}
	stricter := tightenings(before.Document, p.Document())
	if len(stricter) == 0 {
		return nil
	}
	var open []requests.OpRequest
	service, err := apiclient.Local(c)
	if err == nil {
		open, err = service.OpenRequests(ctx)
	}
	if err != nil {
		a.say("\nThis can affect open requests, even approved ones. "+
			"To see which, start the service first. The requests can't be read: %v", err)
		return nil
	}
	lines := affectedRequests(stricter, open, time.Now())
	if len(lines) > 0 {
		a.say("\nThis affects open requests:\n")
	}
	for _, line := range lines {
		a.say("  %s", line)
	}
	return lines
}
