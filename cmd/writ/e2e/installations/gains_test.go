//go:build slow || long

package installations

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// This file has the judge's own comparison of policies. It follows docs/policy.md, and only knows the edits that the histories make.

// A gain is something that only the second of two policies allows.
type gain struct{ rule, what string }

const stricterPolicy = "law 1, stricter policy"

func gains(from, to gate.PolicyDocument) (all []gain) {
	for name, person := range to.People {
		for _, k := range person.Keys {
			isGained := func(at time.Time) bool { return hasKey(to, k.Key, at) && !hasKey(from, k.Key, at) }
			if isGained(time.Now()) || isGained(time.Now().Add(year)) {
				all = append(all, gain{"law 1, retired key", "a key of " + name + " counts again"})
			}
		}
	}
	for name, role := range to.Roles {
		if role.RequesterCounts && !from.Roles[name].RequesterCounts {
			all = append(all, gain{stricterPolicy, "role " + name + " needs no second person any more"})
		}
	}
	return append(all, gainedRules(from, to)...)
}

func gainedRules(from, to gate.PolicyDocument) (all []gain) {
	for name, role := range to.Roles {
		before := waysOf(from.Roles[name])
		for _, now := range waysOf(role) {
			if !slices.ContainsFunc(before, now.demandsAllOf) {
				all = append(all, gain{stricterPolicy, fmt.Sprintf("role %s allows %+v again", name, now)})
			}
		}
	}
	return all
}

func destroys(r gate.Rule) bool { return slices.Contains(r.Classes, op.GuestDestroy) }

// A way is how a role can have a guest destroyed. All rules of these histories have the same guests.
type way struct {
	By     string
	Undo   time.Duration
	Backup bool
}

func (a way) demandsAllOf(b way) bool {
	return a.By == b.By && a.Undo >= b.Undo && (a.Backup || !b.Backup)
}

// waysOf returns the ways of a role. A rule with standing_undo yields to other rules, so it can't be judged alone.
func waysOf(role gate.Role) (all []way) {
	rules := slices.DeleteFunc(slices.Clone(role.Allow), func(r gate.Rule) bool { return !destroys(r) })
	for _, rule := range rules {
		undo, backup := length(rule.Undo), rule.Backup != ""
		request := way{"request", undo, backup}
		if rule.Standing {
			all = append(all, way{By: "order without undo"})
		}
		if rule.StandingUndo {
			for _, signed := range []time.Duration{undo, max(undo, longUndo)} {
				all = append(all, way{"order with an undo of " + minutes(signed), signed, demandsBackup(role, signed)})
			}
			for _, other := range rules {
				request.Undo, request.Backup = max(request.Undo, length(other.Undo)), request.Backup || other.Backup != ""
			}
		}
		all = append(all, request, way{"signed file", undo, backup})
	}
	return all
}

// demandsBackup reports whether a guest needs a backup under a standing order with this undo.
func demandsBackup(role gate.Role, undo time.Duration) bool {
	return slices.ContainsFunc(role.Allow, func(r gate.Rule) bool { return r.StandingUndo && length(r.Undo) <= undo && r.Backup != "" })
}

// A history only finds a disagreement if it restarts right after the edit, so this test tries every pair of policies.
func TestJudgeAndWritAgreeOnWhichRulesGain(t *testing.T) {
	usual := gate.Rule{Classes: []op.Class{op.GuestDestroy}, On: gate.On{VMIDs: []string{"100-999"}}}
	owner := gate.Role{MaxLifetime: "1d", Allow: []gate.Rule{usual}}
	var policies []gate.PolicyDocument
	for n := range 48 {
		first, forTools := usual, usual
		first.Undo, first.Backup = []string{"10m", "15m"}[n%2], []gate.Backup{"", "exists"}[n/2%2]
		first.Standing, first.StandingUndo = n/4%2 == 1, n/8%2 == 1
		role := gate.Role{MaxLifetime: "7d", Allow: []gate.Rule{first}}
		if forTools.Undo, forTools.StandingUndo = []string{"", "10m", "15m"}[n/16], true; forTools.Undo != "" {
			role.Allow = append(role.Allow, forTools)
		}
		policies = append(policies, gate.PolicyDocument{Roles: map[string]gate.Role{operator: role, "owner": owner}})
	}
	for _, from := range policies {
		for _, to := range policies {
			if found := gainedRules(from, to); to.IsWeakerThan(from) != (len(found) > 0) {
				t.Errorf("from %v to %v: the judge finds %v, and writ disagrees", from.Roles[operator].Allow, to.Roles[operator].Allow, found)
			}
		}
	}
}
