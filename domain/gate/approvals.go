package gate

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A Fault says why a signature does not count: one of the gate's reasons, or one of those below.
// It is empty if the signature counts.
type Fault string

// The faults that are not reasons.
const (
	NotAHolder    Fault = "not-a-holder"
	SelfApproval  Fault = "self-approval"
	NoTouch       Fault = "no-touch"
	NoPIN         Fault = "no-pin"
	SignedAlready Fault = "signed-already"
)

// Approvals are the progress of a writ toward the quorum of its role.
type Approvals struct {
	// Signatures describes the writ's signatures, in their order.
	Signatures []SignatureState
	// Needed is how many people must sign; 0 if the role can't order it.
	Needed int
	// Enough reports whether the signatures meet the quorum now.
	Enough bool
	// Missing says in words who still has to sign; empty if enough have signed.
	Missing string
	// MaySign are the people whose signatures would still help, sorted by name.
	MaySign []string
}

// A SignatureState says whether a signature counts.
type SignatureState struct {
	Key    string // claimed fingerprint
	Person string // empty unless the signature is one by an enrolled key
	OffWeb bool   // not made by a passkey
	Fault  Fault  // empty if it counts
	Why    string // of the fault, for people
}

// CountApprovals returns the progress of a writ toward its quorum. It counts signatures as
// Authenticate does, but does not check the document's audience, validity or target. It is pure
// and may be called concurrently.
func CountApprovals(now time.Time, p *Policy, u *signedop.Unverified) Approvals {
	return CountApprovalsAtLeast(now, p, u, 0)
}

// CountApprovalsAtLeast is CountApprovals for a caller that demands a number of signers, even if the role's quorum is lower.
func CountApprovalsAtLeast(now time.Time, p *Policy, u *signedop.Unverified, signers int) Approvals {
	doc := u.UnverifiedDocument()
	t := termsOf(&doc)
	t.leastSigners = signers

	_, outcomes := u.Verify(p.trustedKeys())
	return p.countApprovals(now, t, outcomes)
}

// CountResolutionApprovals is CountApprovals for a resolution.
func CountResolutionApprovals(now time.Time, p *Policy, u *signedop.UnverifiedResolution) Approvals {
	_, outcomes := u.Verify(p.trustedKeys())
	return p.countApprovals(now, termsOfResolution(u.UnverifiedResolution()), outcomes)
}

// CountStandingOrderApprovals is CountApprovals for a standing order.
func CountStandingOrderApprovals(now time.Time, p *Policy, u *signedop.Unproven[signedop.StandingOrder]) Approvals {
	_, outcomes := u.Verify(p.trustedKeys())
	order := u.Unverified()
	return p.countApprovals(now, termsOfStandingOrder(order, order.Classes...), outcomes)
}

// CountUnfreezeApprovals is CountApprovals for the end of a freeze.
func CountUnfreezeApprovals(now time.Time, p *Policy, u *signedop.Unproven[signedop.Unfreeze]) Approvals {
	_, outcomes := u.Verify(p.trustedKeys())
	return p.countApprovals(now, termsOfUnfreeze(u.Unverified()), outcomes)
}

func (p *Policy) countApprovals(now time.Time, t terms, outcomes []signedop.Outcome) Approvals {
	if p == nil {
		p = &Policy{}
	}

	sigs := p.judge(now, outcomes)
	r := p.roles[t.role]
	if r == nil || t.mayNot(r).Exists() {
		_, _, why := p.approve(t, sigs)
		return Approvals{Signatures: states(sigs, slices.Repeat([]worth{{Fault(RoleNotPermitted), why}}, len(sigs))), Missing: why}
	}

	n := r.count(t.requestedBy, sigs)
	a := Approvals{Signatures: states(sigs, n.each), Needed: max(r.quorum, t.leastSigners)}
	people, offWeb := max(0, a.Needed-len(n.signers)), max(0, r.offWeb-len(n.offWeb))
	a.Enough = people == 0 && offWeb == 0
	if a.Enough {
		return a
	}

	left, leftOffWeb := 0, 0
	for _, h := range r.holders {
		signed := slices.ContainsFunc(n.signers, func(s op.Signer) bool { return s.Person == h })
		helpsQuorum := !signed && people > 0 && p.canSign(now, r, h, t.requestedBy, false)
		helpsOffWeb := offWeb > 0 && !n.offWeb[h] && p.canSign(now, r, h, t.requestedBy, true)
		if helpsQuorum {
			left++
		}
		if helpsOffWeb {
			leftOffWeb++
		}
		if helpsQuorum || helpsOffWeb {
			a.MaySign = append(a.MaySign, h)
		}
	}

	slices.Sort(a.MaySign)
	a.Missing = missing(people, offWeb, len(n.signers))
	if left < people || leftOffWeb < offWeb {
		a.Missing += ", but too few other people can: the role needs more holders with valid keys"
	}
	return a
}

func states(sigs []signature, each []worth) []SignatureState {
	all := make([]SignatureState, len(sigs))
	for i, s := range sigs {
		all[i] = SignatureState{Key: s.key, Person: s.person, OffWeb: s.offWeb, Fault: each[i].fault}
		if each[i].fault != "" {
			all[i].Why = each[i].why
		}
	}
	return all
}

// canSign reports whether a person has a key whose signature would count now.
func (p *Policy) canSign(now time.Time, r *role, person, requestedBy string, offWeb bool) bool {
	if !r.requesterCounts && strings.EqualFold(person, requestedBy) {
		return false
	}
	return p.hasKey(person, func(e enrolled) bool {
		state, _ := e.stateAt(now)
		return state == Signed && r.takes(e.key, offWeb)
	})
}

// Shortages describes each role that can't reach its quorum at a time, because keys have expired
// or are revoked. Compile doesn't treat this as an error, as a recorded policy must always compile.
func (p *Policy) Shortages(now time.Time) []string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(p.roles)) {
		if why := p.shortage(now, p.roles[name], ""); why.Exists() {
			all = append(all, why.String())
		}
	}
	return all
}

// missing says how many people still have to sign.
func missing(people, offWeb, signed int) string {
	count := countPeople
	if signed > 0 {
		count = countMorePeople
	}

	switch {
	case offWeb == 0:
		return count(people) + " must sign"
	case people > offWeb:
		return fmt.Sprintf("%s must sign, %d of them off the web (with another key than a passkey)", count(people), offWeb)
	}
	return count(offWeb) + " must sign off the web (with another key than a passkey)"
}

func countMorePeople(people int) string {
	if people == 1 {
		return "1 more person"
	}
	return fmt.Sprintf("%d more people", people)
}
