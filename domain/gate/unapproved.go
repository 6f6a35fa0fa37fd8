package gate

import (
	"fmt"
	"slices"

	"github.com/writ-pve/writ/domain/op"
)

// A PowerRule lets calls that stop or restart guests, or shells on nodes, pass the gateway without approval. They don't become
// ops: the host gets them with the caller's own credential.
type PowerRule struct {
	// Classes are some of PowerClasses, at least one. A rule for shells has only host-call.
	Classes []op.Class `json:"classes" yaml:"classes"`
	// On and Only are as in a Rule.
	On   On   `json:"on" yaml:"on"`
	Only Only `json:"only,omitzero" yaml:"only,omitempty"`
}

// PowerClasses returns the classes that a PowerRule can name.
func PowerClasses() []op.Class {
	return []op.Class{op.GuestStop, op.GuestShutdown, op.GuestReboot, op.GuestReset}
}

// powerRules checks the section without_approval.
func (c *compiler) powerRules(rules []PowerRule) {
	for i, said := range rules {
		rule := Rule{Classes: said.Classes, On: said.On, Only: said.Only}
		path := fmt.Sprintf("without_approval[%d]", i)
		if said.IsForShells() {
			c.shellRule(path, rule)
			continue
		}
		c.policy.power = append(c.policy.power, c.scope(path, rule, func(class op.Class) op.Obstacle {
			if slices.Contains(PowerClasses(), class) {
				return op.Obstacle{}
			}
			return op.Becausef("can't be listed here: only %v can", PowerClasses())
		}))
	}
}

// MayPass reports whether a class passes without approval for some guests. If not, Passes needs no facts.
func (p *Policy) MayPass(c op.Class) bool {
	return p != nil && slices.ContainsFunc(p.power, func(s scope) bool { return slices.Contains(s.classes, c) })
}

// Passes reports whether a call with this intent needs no approval, by the present facts of its guest.
func (p *Policy) Passes(site Site, in op.Intent, facts op.Facts) bool {
	foundThere := facts.Found && facts.Node == in.Target.Node
	if p == nil || !foundThere || site.touchesSelf(in.Class, in.Target, facts).Exists() {
		return false
	}
	passes := func(c op.Class) bool {
		return slices.ContainsFunc(p.power, func(s scope) bool {
			by, _ := s.grants(c, in.Target, facts)
			return by != "" && slices.Contains(s.classes, c)
		})
	}
	// With a short timeout, a forced shutdown is a stop.
	forced := in.Params.ForceStop != nil && *in.Params.ForceStop
	return passes(in.Class) && (!forced || passes(op.GuestStop))
}
