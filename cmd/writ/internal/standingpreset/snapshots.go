package standingpreset

import (
	"fmt"
	"slices"

	"github.com/writ-pve/writ/cmd/writ/internal/ownerrole"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// SnapshotsPerDay is the usual limit of a tool that rotates snapshots. It suffices for hourly snapshots of 40 guests.
const SnapshotsPerDay = 1000

func deletesSnapshots(r gate.Rule) bool { return slices.Contains(r.Classes, op.SnapshotDelete) }

// CanRotate reports whether the everyday role may delete snapshots.
func CanRotate(doc gate.PolicyDocument) bool {
	return slices.ContainsFunc(doc.Roles[ownerrole.Role].Allow, deletesSnapshots)
}

// AllowRotation returns the order that lets a client delete the snapshots with some names, or without names its own. It changes the
// policy so that it permits the order.
func AllowRotation(c *policychange.Change, client string, perDay int, names []string) (signedop.StandingOrder, error) {
	s := signedop.StandingOrder{
		Version: signedop.StandingOrderVersion, Client: client, Classes: []op.Class{op.SnapshotDelete}, Role: ownerrole.Role,
		Only: signedop.Only{OwnSnapshots: true}, Limits: []signedop.Limit{{Ops: perDay, Per: "1d"}},
		Reason: client + " rotates its own snapshots",
	}
	if len(names) > 0 {
		s.Only, s.Reason = signedop.Only{Snapshots: names}, client+" rotates snapshots"
	}
	rules := c.Document().Roles[ownerrole.Role].Allow
	i := slices.IndexFunc(rules, deletesSnapshots)
	if i < 0 {
		return s, fmt.Errorf("role %s doesn't allow %s: add that class to one of its rules", ownerrole.Role, op.SnapshotDelete)
	}
	allowLifetime(c)
	// It takes a rule of its own: in the everyday rule, standing would also permit orders that skip the recycle bin.
	if !slices.ContainsFunc(rules, func(r gate.Rule) bool { return r.Standing && deletesSnapshots(r) }) {
		c.Add(ownerrole.RuleText(s.Classes, rules[i])+"\nstanding: true", "roles", ownerrole.Role, "allow")
	}
	return s, nil
}
