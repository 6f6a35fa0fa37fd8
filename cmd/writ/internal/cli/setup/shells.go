package setup

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// shellsPass reports whether people can open a shell on some node without approval.
func (p policyDraft) shellsPass() bool {
	return slices.ContainsFunc(p.Document().WithoutApproval, gate.PowerRule.IsForShells)
}

func (p policyDraft) setShellsPass(pass bool) {
	switch {
	case !pass:
		p.removeUnapproved(gate.PowerRule.IsForShells)
	case !p.shellsPass():
		p.Add(ruleText([]op.Class{op.HostCall}, gate.Rule{On: gate.On{Topics: []class.Topic{class.Shell}}}), "without_approval")
	}
}

// removeUnapproved removes some rules of without_approval, and the section with its last rule.
func (p policyDraft) removeUnapproved(matches func(gate.PowerRule) bool) {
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

// askShells asks whether shells need approval, once a second person must approve. It returns the answer as the flag's value, or ""
// if there was no question.
func (e enrolment) askShells(ctx context.Context, given string, secondIsNew bool) (string, error) {
	if given == "" && (!secondIsNew || !e.policy.shellsPass()) {
		return "", nil
	}
	if given == "" && e.CanAsk() {
		e.say("In a node's shell, root can destroy anything without a second person.\nSSH stays open either way.")
	}
	needs, err := e.yesOrNo(ctx, e.CanAsk(), "approve-shell", given, "Does a shell on a node need approval", true)
	if err != nil {
		return "", err
	}
	e.policy.setShellsPass(!needs)
	return yesOrNoWord(needs), nil
}
