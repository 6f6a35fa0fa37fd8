package gate

import (
	"fmt"
	"slices"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// StopsGuests reports whether the rule is about calls that stop guests, and not about a topic.
func (r PowerRule) StopsGuests() bool { return !slices.ContainsFunc(r.Classes, isGrantedByTopic) }

// IsForShells reports whether the rule lets shells on nodes pass.
func (r PowerRule) IsForShells() bool {
	return !r.StopsGuests() && slices.Contains(r.On.Topics, class.Shell)
}

// topicRule checks a rule of without_approval that names host-call. It has one topic, because commands remove whole rules.
func (c *compiler) topicRule(path string, rule Rule) {
	c.policy.topics = append(c.policy.topics, c.scope(path, rule, func(op.Class) op.Obstacle { return op.Obstacle{} }))
	for i, topic := range rule.On.Topics {
		switch at := fmt.Sprintf("%s.on.topics[%d]", path, i); {
		case topic != class.Shell && topic != class.Files:
			c.problem(at, "%s can't be listed here: only %s and %s can", quote(string(topic)), class.Shell, class.Files)
		case topic == class.Files && len(rule.On.Topics) > 1:
			c.problem(at, "%s needs a rule of its own", class.Files)
		}
	}
	if rule.Only.Names != nil || rule.Only.Tags != nil {
		c.problem(path+".only", "a node has no guest's name or tags: limit this rule with only.nodes")
	}
}

// ShellPasses reports whether people may open a shell on a node without approval.
func (p *Policy) ShellPasses(node string) bool { return p.topicPasses(class.Shell, node) }

// FilesPass reports whether callers may delete images, templates and snippets through a node without approval.
func (p *Policy) FilesPass(node string) bool { return p.topicPasses(class.Files, node) }

func (p *Policy) topicPasses(topic class.Topic, node string) bool {
	return p != nil && slices.ContainsFunc(p.topics, func(s scope) bool {
		return slices.Contains(s.topics, topic) && (len(s.nodes) == 0 || slices.Contains(s.nodes, node))
	})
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
