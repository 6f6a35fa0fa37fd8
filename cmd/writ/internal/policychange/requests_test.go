package policychange

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

const aDay = 24 * time.Hour

// approvedByRequester returns alice's request for a guest that has been in the recycle bin for 4 of its 14 days.
func approvedByRequester(now time.Time) requests.OpRequest {
	since, day := now.Add(-4*aDay), now.Add(10*aDay)
	return requests.OpRequest{
		Nonce: strings.Repeat("ab", 16), State: "open", Role: "operator", RequestedBy: "alice", Class: string(op.GuestDestroy),
		Target: ops.TargetOf(op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}), Name: "old-shop",
		SetAside: strings.Repeat("cd", 16), SetAsideAt: since, RunsAt: day, ExpiresAt: day.Add(7 * aDay),
		Wait: &requests.GuestWait{State: "waiting", Since: since, Day: day}, Approvals: []requests.Approval{{Person: "alice", Key: "key"}},
	}
}

func TestEffectOfAPolicyChangeOnARequest(t *testing.T) {
	now := time.Date(2027, 1, 5, 9, 0, 0, 0, time.UTC)
	undo := func(days int) func(*gate.Role) {
		return func(r *gate.Role) { r.Allow[0].Undo = fmt.Sprintf("%dd", days) }
	}
	secondPerson := func(r *gate.Role) { r.RequesterCounts = false }
	under := func(order string) func(*requests.OpRequest) {
		return func(r *requests.OpRequest) { r.Standing, r.Approvals = &requests.UnderStanding{Order: order}, nil }
	}
	same := func(*requests.OpRequest) {}
	for name, c := range map[string]struct {
		change  func(*gate.Role)
		request func(*requests.OpRequest)
		want    string // empty: it isn't affected
	}{
		"a much longer undo":       {undo(30), same, "expires on 2027-01-22 09:00 UTC, before its new day, 2027-01-31 09:00 UTC"},
		"a slightly longer undo":   {undo(16), same, "its day moves to 2027-01-17 09:00 UTC"},
		"its days began again":     {undo(20), func(r *requests.OpRequest) { r.Wait.Since = now }, "will be stranded"},
		"a shorter undo":           {undo(7), same, ""},
		"no recycle bin":           {undo(0), same, ""},
		"a later day anyway":       {undo(16), func(r *requests.OpRequest) { r.RunsAt = now.Add(15 * aDay) }, ""},
		"stranded already":         {undo(30), func(r *requests.OpRequest) { r.Wait.State = "stranded" }, ""},
		"another role":             {undo(30), func(r *requests.OpRequest) { r.Role = "owner" }, ""},
		"another class":            {undo(30), func(r *requests.OpRequest) { r.Class = string(op.SnapshotDelete) }, ""},
		"outside the bin":          {undo(30), func(r *requests.OpRequest) { r.SetAside = "" }, "will be refused"},
		"not in the bin yet":       {undo(30), func(r *requests.OpRequest) { r.Wait, r.SetAsideAt = nil, time.Time{} }, "may expire"},
		"a second person":          {secondPerson, same, "the approval of alice no longer counts"},
		"a higher quorum":          {func(r *gate.Role) { r.Quorum = 2 }, same, "it needs 2 approvals instead of 1"},
		"a lost role":              {func(r *gate.Role) { r.Holders = []string{"ben"} }, same, "the approval of alice no longer counts"},
		"a lost rule":              {func(r *gate.Role) { r.Allow = nil }, same, "no longer allows it"},
		"its standing order ends":  {undo(14), under("ended"), "its standing order ends"},
		"its standing order stays": {undo(14), under("another"), ""},
		"approved by another":      {secondPerson, func(r *requests.OpRequest) { r.Approvals[0].Person = "ben" }, ""},
	} {
		policy := func(change func(*gate.Role)) gate.PolicyDocument {
			role := func() gate.Role {
				rule := gate.Rule{Classes: []op.Class{op.GuestDestroy}, Undo: "14d"}
				return gate.Role{Holders: []string{"alice", "ben"}, Quorum: 1, RequesterCounts: true, Allow: []gate.Rule{rule}}
			}
			operator, person := role(), gate.Person{Keys: []gate.Key{{Key: "key"}}}
			change(&operator)
			return gate.PolicyDocument{
				People: map[string]gate.Person{"alice": person, "ben": person},
				Roles:  map[string]gate.Role{"operator": operator, "owner": role()},
			}
		}
		r := approvedByRequester(now)
		c.request(&r)
		lines, stranded := affectedRequests(policy(func(*gate.Role) {}), policy(c.change), []requests.OpRequest{r}, []string{"ended"}, now)
		got := strings.Join(lines, "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		if (len(stranded) > 0) != strings.Contains(got, "stranded") {
			t.Errorf("%s: %d guests are stranded, and the text is %q", name, len(stranded), got)
		}
	}
}

func TestWeakerRoleNamesRequestsThatMayRun(t *testing.T) {
	now := time.Date(2027, 1, 5, 9, 0, 0, 0, time.UTC)
	policy := func(quorum int, requesterCounts bool) gate.PolicyDocument {
		rule := gate.Rule{Classes: []op.Class{op.GuestDestroy}, Undo: "14d"}
		role := gate.Role{Holders: []string{"alice", "ben"}, Quorum: quorum, RequesterCounts: requesterCounts, Allow: []gate.Rule{rule}}
		return gate.PolicyDocument{
			People: map[string]gate.Person{"alice": {Keys: []gate.Key{{Key: "key"}}}}, Roles: map[string]gate.Role{"operator": role},
		}
	}
	for want, before := range map[string]gate.PolicyDocument{
		"if alice has approved it before": policy(1, false), "it then has enough approvals": policy(2, true),
	} {
		r := approvedByRequester(now)
		r.Missing = "1 approval"
		if lines, _ := affectedRequests(before, policy(1, true), []requests.OpRequest{r}, nil, now); len(lines) != 1 ||
			!strings.Contains(lines[0], want) {
			t.Errorf("got %q, want %q", lines, want)
		}
	}
}
