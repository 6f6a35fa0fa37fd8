package gate

import (
	"fmt"
	"slices"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// IsForShells reports whether the rule lets shells on nodes pass, and not calls that stop guests.
func (r PowerRule) IsForShells() bool { return slices.ContainsFunc(r.Classes, isGrantedByTopic) }

// shellRule checks a rule of without_approval that names host-call.
func (c *compiler) shellRule(path string, rule Rule) {
	c.policy.shells = append(c.policy.shells, c.scope(path, rule, func(op.Class) op.Obstacle { return op.Obstacle{} }))
	for i, topic := range rule.On.Topics {
		if topic != class.Shell {
			c.problem(fmt.Sprintf("%s.on.topics[%d]", path, i), "%s can't be listed here: only %s can", quote(string(topic)), class.Shell)
		}
	}
	if rule.Only.Names != nil || rule.Only.Tags != nil {
		c.problem(path+".only", "a node has no guest's name or tags: limit shells with only.nodes")
	}
}

// ShellPasses reports whether people may open a shell on a node without approval.
func (p *Policy) ShellPasses(node string) bool {
	return p != nil && slices.ContainsFunc(p.shells, func(s scope) bool { return len(s.nodes) == 0 || slices.Contains(s.nodes, node) })
}

// MissingTopics returns the topics of host-call that no role grants.
func (d PolicyDocument) MissingTopics() []class.Topic {
	missing := class.Topics()
	for _, role := range d.Roles {
		for _, rule := range role.Allow {
			missing = slices.DeleteFunc(missing, func(t class.Topic) bool { return slices.Contains(rule.On.Topics, t) })
		}
	}
	return missing
}
