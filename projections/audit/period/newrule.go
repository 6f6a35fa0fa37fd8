package period

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

// keptPolicies limits how many earlier policies are asked about each op.
const keptPolicies = 16

// An earlierPolicy is one that another has replaced.
type earlierPolicy struct {
	*gate.Policy

	replaced time.Time
}

// earlierPolicies holds the newest of them, oldest first.
type earlierPolicies struct {
	kept []earlierPolicy
	// lostUntil is when the newest policy that is invalid, or was dropped from kept, was replaced.
	lostUntil time.Time
}

// retirePolicy notes that the next policy replaces the one in force.
func (p *replay) retirePolicy(next gate.Loaded) {
	all := &p.earlier
	if unreadable := next.Serial != p.newest.Serial+1; unreadable || (p.newest.Serial > 0 && p.policy == nil) {
		all.lostUntil = next.At
	}
	if p.policy == nil || len(p.keys) == 0 { // setup's policy has no keys yet, and refuses everything
		return
	}
	if all.kept = append(all.kept, earlierPolicy{p.policy, next.At}); len(all.kept) > keptPolicies {
		if at := all.kept[0].replaced; at.After(all.lostUntil) {
			all.lostUntil = at
		}
		all.kept = all.kept[1:]
	}
}

// newRule returns the exception for a claim that a policy of the day before would have refused, if there is one.
func (p *replay) newRule(e audit.Observed) []Exception {
	claim := e.Op.Started
	for _, old := range slices.Backward(p.earlier.kept) {
		if claim.At.Sub(old.replaced) >= newFor {
			break
		}
		if why, refused := e.RefusedBy(p.withNewKeys(old.Policy, claim)); refused {
			said := fmt.Sprintf("Policy %d was in force until %s, and would have refused this", old.Serial(), when(old.replaced))
			x := Exception{Kind: NewRule, At: claim.At, Text: fmt.Sprintf("%s: “%s”.", said, text(why)), topic: said}
			if claim.Standing == nil { // a harmless refusal must not hide a worse one on its card
				x.topic = x.Text
			}
			return []Exception{x}
		}
	}
	if claim.At.Sub(p.earlier.lostUntil) < newFor {
		said := fmt.Sprintf("The report can't tell whether the rules were loosened. A policy of the 24 hours before is no longer at hand: "+
			"it is unreadable, or more than %d others followed it.", keptPolicies)
		return []Exception{{Kind: NewRule, At: claim.At, Text: said, topic: said, rank: 1}}
	}
	return nil
}

// withNewKeys gives an earlier policy the new keys that have signed a claim, because those have their own exception. A new person also
// gets the claim's role. Whatever else has changed with them still shows.
func (p *replay) withNewKeys(old *gate.Policy, claim *op.Started) *gate.Policy {
	added := p.newAmong(claim.Signers, claim.At, nil)
	if len(added) == 0 {
		return old
	}
	doc := old.Document()
	doc.People, doc.Roles = maps.Collect(maps.All(doc.People)), maps.Clone(doc.Roles)
	for _, k := range added {
		_, known := doc.People[k.Person]
		if role, exists := doc.Roles[claim.Role]; exists && !known {
			role.Holders = append(slices.Clip(role.Holders), k.Person)
			doc.Roles[claim.Role] = role
		}
		doc.People[k.Person] = p.newest.Policy.People[k.Person]
	}
	if with, err := gate.Compile(doc, old.Serial()); err == nil {
		return with
	}
	return old // such as if the key was another person's
}
