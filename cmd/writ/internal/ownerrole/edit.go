package ownerrole

import (
	"slices"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// OwnerRole is the name of the role that empties the recycle bin.
const OwnerRole = "owner"

// Destroys reports whether a rule allows destroying guests.
func Destroys(r gate.Rule) bool { return slices.Contains(r.Classes, op.GuestDestroy) }

// DestroysAtOnce reports whether a role can skip the recycle bin.
func DestroysAtOnce(r gate.Role) bool {
	return slices.ContainsFunc(r.Allow, func(rule gate.Rule) bool { return Destroys(rule) && rule.Undo == "" })
}

// ShellsPass reports whether people can open a shell on some node without approval.
func ShellsPass(p *policychange.Change) bool {
	return slices.ContainsFunc(p.Document().WithoutApproval, gate.PowerRule.IsForShells)
}

// SetShellsPass changes whether shells need approval.
func SetShellsPass(p *policychange.Change, pass bool) {
	switch {
	case !pass:
		RemoveUnapproved(p, gate.PowerRule.IsForShells)
	case !ShellsPass(p):
		p.Add(RuleText([]op.Class{op.HostCall}, gate.Rule{On: gate.On{Topics: []class.Topic{class.Shell}}}), "without_approval")
	}
}

// RemoveUnapproved removes some rules of without_approval, and the section with its last rule.
func RemoveUnapproved(p *policychange.Change, matches func(gate.PowerRule) bool) {
	rules := p.Document().WithoutApproval
	if !slices.ContainsFunc(rules, func(r gate.PowerRule) bool { return !matches(r) }) {
		p.Set("", "without_approval")
		return
	}
	for i, rule := range slices.Backward(rules) {
		if matches(rule) {
			p.Set("", "without_approval", i)
		}
	}
}

// RuleText returns a rule for some classes, with the scope of another rule.
func RuleText(classes []op.Class, like gate.Rule) string {
	text := "classes: " + yamledit.List(classes) + "\non: " + OnText(like.On)
	if only := onlyText(like.Only); only != "{}" {
		text += "\nonly: " + only
	}
	return text
}

// OnText returns a scope as YAML.
func OnText(on gate.On) string {
	if len(on.Topics) > 0 {
		return "{topics: " + yamledit.List(on.Topics) + "}"
	}
	return listsText([]string{"vmids", "pools", "storages"}, on.VMIDs, on.Pools, on.Storages)
}

func onlyText(only gate.Only) string {
	return listsText([]string{"names", "tags", "nodes"}, only.Names, only.Tags, only.Nodes)
}

// listsText returns a mapping of the lists that aren't empty.
func listsText(keys []string, lists ...[]string) string {
	var members []string
	for i, list := range lists {
		if len(list) > 0 {
			members = append(members, keys[i]+": "+yamledit.List(list))
		}
	}
	return "{" + strings.Join(members, ", ") + "}"
}
