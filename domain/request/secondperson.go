package request

import (
	"context"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/signedop"
)

// The gate rules out a requester's own approval by name. This file covers the two cases in which that name is of no use. The rules
// stay outside the gate, because the audit runs the decisions of earlier versions through it again.

// SharedRoot is the login that every host has, and that names no person.
const SharedRoot = "root@pam"

// countWrit counts the signatures of the request's writ.
func (h History) countWrit(at time.Time, p *gate.Policy, u *signedop.Unverified) gate.Approvals {
	if !h.needsTwoSigners(p) {
		return gate.CountApprovals(at, p, u)
	}

	count := gate.CountApprovalsAtLeast(at, p, u, 2)
	role := p.Document().Roles[h.Order.Role]
	switch {
	case count.Enough || count.Needed == 0 || role.Quorum > 1:
	case len(role.Holders) < 2:
		count.Missing = "2 people must sign a request of the shared login " + SharedRoot + ", but the role has only one holder: " +
			"decline it, and ask again with a personal login to Proxmox VE"
	default:
		count.Missing += " (a request of the shared login " + SharedRoot + " needs two)"
	}
	return count
}

// needsTwoSigners reports whether any one signer may be the person who has made the request as root@pam, in a role that demands a
// second person.
func (h History) needsTwoSigners(p *gate.Policy) bool {
	if h.Made.AskedBy != SharedRoot || h.isStanding() || !p.NeedsSecondPerson(h.Order.Role) {
		return false
	}
	if _, hasRun := h.End.(*Submitted); hasRun && len(h.Approvals) < 2 { // under an earlier version or policy
		return false
	}
	return p.Document().WarnAboutRequester(h.Order.RequestedBy) != nil
}

// refuseRenamedRequester refuses a signature by the request's own requester, whom the policy has given another name since.
func (d *Desk) refuseRenamedRequester(ctx context.Context, h History, p *gate.Policy, signer gate.SignatureState) error {
	if !p.NeedsSecondPerson(h.Order.Role) || p.Serial() == h.Made.PolicySerial {
		return nil
	}

	keys := make(map[string]bool) // that the requester has had
	for serial := max(1, h.Made.PolicySerial); serial <= p.Serial(); serial++ {
		loaded, err := engine.LoadPolicy(ctx, d.cfg.Store, serial)
		if err != nil {
			return err
		}
		if then, unreadable := gate.Compile(loaded.Policy, serial); unreadable == nil {
			followKeys(keys, h.Order.RequestedBy, then.PeopleByKey())
		}
	}

	if !keys[signer.Key] {
		return nil
	}
	return refused(string(gate.SelfApproval), "signature",
		"%s has made this request under the name %s, and the role demands a second person", signer.Person, h.Order.RequestedBy)
}

// followKeys adds the keys that a person has in a policy, whether under the same name, or beside one of their earlier keys.
func followKeys(keys map[string]bool, name string, peopleByKey map[string]string) {
	names := map[string]bool{strings.ToLower(name): true}
	for key, person := range peopleByKey {
		if keys[key] {
			names[strings.ToLower(person)] = true
		}
	}

	for key, person := range peopleByKey {
		if names[strings.ToLower(person)] {
			keys[key] = true
		}
	}
}
