package gate

import (
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A document's requested_by is only a statement of its signers. So in a role that demands a second person, one person could name
// another, and then sign and submit the document alone. This file refuses that.
//
// Authenticate and AcceptStandingOrder must not apply this rule. The audit runs old decisions through them again, and would report
// the honest records of earlier versions.

// SubmitsAlone returns why a person may not submit a writ that the gate permits; "" if they may.
func SubmitsAlone(now time.Time, p *Policy, u *signedop.Unverified, person string) string {
	doc := u.UnverifiedDocument()
	return p.submitsAlone(termsOf(&doc), CountApprovals(now, p, u), person)
}

// AddsAlone is SubmitsAlone for a standing order.
func AddsAlone(now time.Time, p *Policy, u *signedop.Unproven[signedop.StandingOrder], person string) string {
	return p.submitsAlone(termsOfStandingOrder(u.Unverified()), CountStandingOrderApprovals(now, p, u), person)
}

func (p *Policy) submitsAlone(t terms, count Approvals, person string) string {
	if !p.NeedsSecondPerson(t.role) || !count.Enough {
		return ""
	}

	showsSecondPerson := func(s SignatureState) bool {
		isValid := slices.Contains([]Fault{SelfApproval, NotAHolder}, s.Fault) // although it doesn't count
		isRequester := isValid && strings.EqualFold(s.Person, t.requestedBy)
		return (s.Fault == "" || isRequester) && !strings.EqualFold(s.Person, person)
	}
	if slices.ContainsFunc(count.Signatures, showsSecondPerson) {
		return ""
	}

	return op.Obstaclef("roles."+t.role, "it demands a second person, but %[1]s has both signed and submitted this %[2]s, and "+
		"nothing shows that %[3]s has asked for it. Let %[3]s submit it, or let %[3]s or another holder of the role cosign it",
		person, t.noun, quote(t.requestedBy)).String()
}

// NeedsSecondPerson reports whether the policy has a role, and that role doesn't count a requester's own signature.
func (p *Policy) NeedsSecondPerson(role string) bool {
	return p != nil && p.roles[role] != nil && !p.roles[role].requesterCounts
}

// PeopleByKey returns the person of each enrolled key by its fingerprint, including revoked and expired keys.
func (p *Policy) PeopleByKey() map[string]string {
	people := make(map[string]string, len(p.keys))
	for fingerprint, e := range p.keys {
		people[fingerprint] = e.person
	}
	return people
}
