package gate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// benignRule is one compiled rule of the section benign.
type benignRule struct {
	callers []string
	scope   scope
}

// names reports whether the rule names this caller and class. No rule can name a
// caller without a token.
func (r benignRule) names(caller string, c op.Class) bool {
	if caller == "" || caller == Tokenless {
		return false
	}
	return slices.Contains(r.callers, caller) && slices.Contains(r.scope.classes, c)
}

// authenticateBenign runs the checks of a benign class that need no facts.
func (p *Policy) authenticateBenign(s Submission) (*Authenticated, Decision) {
	if len(s.Envelope) > 0 {
		return nil, p.refuse(NotPermitted,
			fmt.Sprintf("intent.class: %s is benign and needs no writ: submit it without an envelope", s.Intent.Class))
	}
	if s.Intent.Class.ChangesPin() {
		return p.authenticatePin(s)
	}
	if s.Intent.Class.OrderedBy() != "" {
		if r, why := mayRecycle(s.Intent, s.Recycling); r != "" {
			return nil, p.refuse(r, why)
		}
		return &Authenticated{intent: s.Intent, caller: s.Caller, recycling: s.Recycling}, Decision{}
	}
	if r, why := p.mayAsk(s.Caller, s.Intent); r != "" {
		return nil, p.refuse(r, why)
	}
	return &Authenticated{intent: s.Intent, caller: s.Caller}, Decision{}
}

// mayAsk returns the reason why writ must not query the host for this caller, if
// any.
func (p *Policy) mayAsk(caller string, in op.Intent) (Reason, string) {
	if p == nil || !slices.ContainsFunc(p.benign, func(r benignRule) bool { return r.names(caller, in.Class) }) {
		return NotPermitted, fmt.Sprintf("caller: no rule under benign allows %s to call %s: add one to the policy",
			callerText(caller), in.Class)
	}
	// An unsigned intent was not checked by the parser of documents. Check allows a
	// benign class only harmless parameters.
	if err := in.Check(); err != nil {
		return Malformed, "intent." + err.Error()
	}
	return "", ""
}

// permitBenign runs all checks of a benign class. They do not depend on the time.
func (p *Policy) permitBenign(site Site, a *Authenticated, facts op.Facts) Decision {
	in := a.intent
	if r, why := p.mayAsk(a.caller, in); r != "" {
		return p.refuse(r, why)
	}
	granted, why := p.grantsBenign(a.caller, in, facts)
	if granted == "" {
		return p.refuse(NotPermitted, why)
	}
	if why := site.touchesSelf(in.Class, in.Target, facts); why.Exists() {
		return p.refuse(Self, why.String())
	}
	return Decision{Reason: Benign, Detail: granted, PolicySerial: p.Serial(), permitted: true}
}

// grantsBenign describes the rule that grants the caller the target. If there is
// none, granted is empty, and why explains it.
func (p *Policy) grantsBenign(caller string, in op.Intent, facts op.Facts) (granted, why string) {
	var missed []string
	for i, r := range p.benign {
		if !r.names(caller, in.Class) {
			continue
		}
		by, not := r.scope.grants(in.Class, in.Target, facts)
		if by != "" {
			return fmt.Sprintf("benign[%d] grants it by %s; unsigned, submitted by %s", i, by, caller), ""
		}
		missed = append(missed, fmt.Sprintf("benign[%d]: %s", i, not))
	}
	return "", fmt.Sprintf("target: %s is not in the scope of %s for %s: %s", in.Target, caller, in.Class, strings.Join(missed, "; "))
}

// callerText formats a caller's name.
func callerText(caller string) string {
	switch caller {
	case "", Tokenless:
		return "a caller without a token"
	}
	return quote(caller)
}
