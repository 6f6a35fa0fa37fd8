package period

import (
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

// A Proof is what shows that a second person approved, as the CSV names it.
type Proof string

// The proofs.
const (
	// TwoSignatures: two different people signed.
	TwoSignatures Proof = "two-signatures"
	// RecordedRequest: the service took the request from one person of the policy, and another one signed.
	RecordedRequest Proof = "request"
	// NamedRequester: one signature counts, and the requester is only a claim: a name in a signed file, or after --as.
	NamedRequester Proof = "named-in-file"
)

// An Approval says who allowed something.
type Approval struct {
	Requester string
	Approvers []string
	Keys      []string // their fingerprints
	Role      string
	Policy    uint64
	// Proof is empty unless the record shows a second person. New keys prove nothing.
	Proof Proof

	// doubt is why there is no proof: NewKey, UnknownRequester or RequesterAlone.
	doubt   Kind
	newKeys []newKey
	claimed bool // as in requester
}

// Second reports whether the record shows that a second person approved.
func (a Approval) Second() bool { return a.Proof != "" }

// A requester is the name in a document, with what the record shows about it.
type requester struct {
	name     string
	known    bool // the name belongs to one person in the policy
	recorded bool // the service took the request, and chose the name
	claimed  bool // an administrator gave the name with --as
}

// sharedNames don't show who called, even if the policy has a person of that name.
var sharedNames = []string{gate.Tokenless, "root", "root@pam"}

// requesterNamed looks a name up in the policy that is in force.
func (p *replay) requesterNamed(name string) requester {
	r := requester{name: name}
	if slices.Contains(sharedNames, strings.ToLower(name)) {
		return r
	}
	for person := range p.newest.Policy.People {
		if strings.EqualFold(person, name) {
			r.known = true
			break
		}
	}
	return r
}

// newAmong returns the signatures whose keys are new at a time, or were new when the record first showed the signature.
func (p *replay) newAmong(signers []op.Signer, at time.Time, earlier []newKey) (all []newKey) {
	for _, s := range signers {
		if i := slices.IndexFunc(earlier, func(k newKey) bool { return k.Signer == s }); i >= 0 {
			all = append(all, earlier[i])
		} else if k := p.keys.isNew(s, at); k != nil {
			all = append(all, *k)
		}
	}
	return all
}

// approvalOf describes signatures, and judges whether they show a second person.
func approvalOf(by requester, signers []op.Signer, newKeys []newKey, role string, policy uint64) Approval {
	a := Approval{Requester: audit.SafeLine(by.name), Role: audit.SafeLine(role), Policy: policy, newKeys: newKeys, claimed: by.claimed}
	var established []op.Signer
	for _, s := range signers {
		a.Approvers = append(a.Approvers, audit.SafeLine(s.Person))
		a.Keys = append(a.Keys, audit.SafeLine(s.Key))
		if !slices.ContainsFunc(newKeys, func(k newKey) bool { return k.Signer == s }) {
			established = append(established, s)
		}
	}
	a.Proof = proofOf(by, established)
	switch {
	case a.Second():
	case proofOf(by, signers) != "":
		a.doubt = NewKey
	case len(signers) > 0 && !by.known:
		a.doubt = UnknownRequester
	default:
		a.doubt = RequesterAlone
	}
	return a
}

func proofOf(by requester, signers []op.Signer) Proof {
	if len(signers) == 0 {
		return ""
	}
	first := signers[0].Person
	isAnother := func(s op.Signer) bool { return !strings.EqualFold(s.Person, first) }
	switch {
	case slices.ContainsFunc(signers, isAnother):
		return TwoSignatures
	case !by.known || strings.EqualFold(by.name, first):
		return ""
	case by.recorded:
		return RecordedRequest
	}
	return NamedRequester
}
