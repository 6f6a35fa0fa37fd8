// Package ownerrole reads the role for everyday work that setup writes into a policy. Setup completes that role, and doctor
// warns if it is incomplete.
package ownerrole

import (
	"slices"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// Role is the name of the role.
const Role = "operator"

// AllGuests is the range of all VMIDs.
const AllGuests = "100-999999999"

// Rule returns the first rule by which the role destroys guests. Rules that setup adds have the same scope.
func Rule(doc gate.PolicyDocument) (gate.Rule, bool) {
	for _, rule := range doc.Roles[Role].Allow {
		if slices.Contains(rule.Classes, op.GuestDestroy) {
			return rule, true
		}
	}
	return gate.Rule{}, false
}

// CoversAllGuests reports whether a rule has no limits on guests or nodes.
func CoversAllGuests(rule gate.Rule) bool {
	limits := slices.Concat(rule.Only.Nodes, rule.Only.Names, rule.Only.Tags)
	return slices.Equal(rule.On.VMIDs, []string{AllGuests}) && len(limits) == 0
}

// MissingTopics returns the topics that setup would add to the role. Policies without the role are written by hand, and may
// leave topics out on purpose. A role for only some guests gets no topics, unless it has some already.
func MissingTopics(doc gate.PolicyDocument) []class.Topic {
	rule, found := Rule(doc)
	if !found {
		return nil
	}
	hasTopics := slices.ContainsFunc(doc.Roles[Role].Allow, func(r gate.Rule) bool { return len(r.On.Topics) > 0 })
	if !CoversAllGuests(rule) && !hasTopics {
		return nil
	}
	return doc.MissingTopics()
}
