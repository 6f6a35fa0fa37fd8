package gate

import (
	"fmt"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// mayRecycle returns why an op must not put a guest into the recycle bin, keep it, or protect its backup; empty if it may.
// Only the request desk can order that: a guest without a request would be listed nowhere.
func mayRecycle(in op.Intent, doc *signedop.Document) (Reason, string) {
	if doc == nil {
		return NotPermitted, cannotBeSubmitted(in.Class)
	}
	if err := in.Check(); err != nil {
		return Malformed, "intent." + err.Error()
	}
	sameStay := doc.Class == op.GuestDestroy && string(doc.SetAside) == in.Params.SetAside
	otherGuest := sameStay && in.Target.Guest != nil && *doc.Target.Guest != *in.Target.Guest
	if !sameStay || otherGuest {
		return NotPermitted, "set_aside: the request is for another guest, or for another stay in the recycle bin"
	}
	return "", ""
}

func cannotBeSubmitted(c op.Class) string {
	return fmt.Sprintf("intent.class: %s can't be submitted: use %s", c, c.OrderedBy())
}

// permitRecycling runs the checks that need the policy and facts. People may keep a guest whatever the policy says.
func (p *Policy) permitRecycling(site Site, a *Authenticated, facts op.Facts) Decision {
	in, role := a.intent, a.recycling.Role
	detail := "its request was withdrawn by " + quote(a.caller)
	if in.Class == op.BackupProtect { // a guest keeps the terms of its entry, even if the policy has dropped them since
		detail = "its guest is about to be destroyed; requested by " + quote(a.caller)
	}
	if in.Class == op.GuestSetAside {
		if p == nil || p.roles[role] == nil {
			return p.refuse(RoleNotPermitted, fmt.Sprintf("role: the policy has no role %s", quote(role)))
		}
		undo, granted := p.roles[role].undo(op.GuestDestroy, in.Target, facts, !a.recycling.AtOnce)
		if !granted {
			return p.refuse(OutOfScope, fmt.Sprintf("target: no rule of role %s with undo lets it destroy %s", role, in.Target))
		}
		if why := site.touchesSelf(in.Class, in.Target, facts); why.Exists() {
			return p.refuse(Self, why.String())
		}
		detail = fmt.Sprintf("roles.%s can have it destroyed after %s; requested by %s", role, undo, quote(a.caller))
	}
	return Decision{Reason: Benign, Detail: detail, PolicySerial: p.Serial(), permitted: true}
}
