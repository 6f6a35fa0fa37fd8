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

// A signature with the result of its check. Its state is Signed if the signature and
// its key are valid now, and otherwise the reason why not.
type signature struct {
	key    string // fingerprint
	person string // empty unless the signature is valid
	state  Reason
	why    string // if the state is not Signed
	fido   FIDO   // what it proves
	offWeb bool   // not made by a passkey
}

// judge determines the state of each signature at a time. The outcomes come from
// verifying with all enrolled keys.
func (p *Policy) judge(now time.Time, outcomes []signedop.Outcome) []signature {
	sigs := make([]signature, len(outcomes))
	for i, o := range outcomes {
		s := signature{key: o.KeyID, why: o.Why, fido: FIDO{Touch: o.Touched, PIN: o.PINVerified}}
		switch e := p.keys[o.KeyID]; o.Result {
		case signedop.Valid:
			s.person = e.person
			s.offWeb = e.key.Format != signedop.WebAuthn
			s.state, s.why = e.stateAt(now)
		case signedop.Repeated, signedop.BadSignature:
			// A second signature by the same key never counts.
			s.state = BadSignature
		case signedop.UnknownKey:
			s.state, s.why = UnknownKey, "the policy has no such key"
		}
		sigs[i] = s
	}
	return sigs
}

// stateAt returns Signed if the key is valid at a time, and otherwise why not.
func (e enrolled) stateAt(now time.Time) (state Reason, why string) {
	switch {
	case !e.revokedAt.IsZero() && !now.Before(e.revokedAt):
		return KeyRevoked, fmt.Sprintf("the key of %s was revoked at %s", e.person, stamp(e.revokedAt))
	case e.isAlwaysRevoked: // with the reason that old records have, because the audit repeats their decisions
		return KeyExpired, fmt.Sprintf("the key of %s was revoked at %s", e.person, stamp(e.revokedAt))
	case !e.notAfter.IsZero() && !now.Before(e.notAfter):
		return KeyExpired, fmt.Sprintf("the key of %s expired at %s", e.person, stamp(e.notAfter))
	case !e.notBefore.IsZero() && now.Before(e.notBefore):
		return KeyExpired, fmt.Sprintf("the key of %s is not valid before %s", e.person, stamp(e.notBefore))
	}
	return Signed, ""
}

// unusable returns a reason if no signature is valid. If they have several, it returns
// the most specific one: a revoked key, then an expired one, a bad signature, and an
// unknown key.
func unusable(noun string, sigs []signature) (Reason, string) {
	if len(sigs) == 0 {
		return Unsigned, fmt.Sprintf("signatures: missing, sign the %s first", noun)
	}
	if slices.ContainsFunc(sigs, func(s signature) bool { return s.state == Signed }) {
		return "", ""
	}
	for _, r := range []Reason{KeyRevoked, KeyExpired, BadSignature, UnknownKey} {
		for _, s := range sigs {
			if s.state == r {
				return r, fmt.Sprintf("signatures: none is valid (%s: %s): %s", s.key, s.why, adviceFor(r))
			}
		}
	}
	panic("gate: internal error: signature in no state")
}

// adviceFor says what to do about a signature in a state other than Signed.
func adviceFor(state Reason) string {
	if state == BadSignature {
		return "the document may have changed since it was signed, so get the original or sign it again"
	}
	if state == UnknownKey {
		return "sign with an enrolled key, or enrol this one with writ people add-key"
	}
	return "sign with an enrolled, valid key"
}

// approve checks the role and its quorum. It returns one signer for each person who
// counts, in the order of the signatures, or a reason to refuse.
func (p *Policy) approve(t terms, sigs []signature) ([]op.Signer, Reason, string) {
	r, ok := p.roles[t.role]
	if !ok {
		return nil, RoleNotPermitted, fmt.Sprintf("role: the policy has no role %s: sign in one of %s",
			quote(t.role), quoteAll(slices.Sorted(maps.Keys(p.roles))))
	}
	if why := t.mayNot(r); why.Exists() {
		return nil, RoleNotPermitted, why.String()
	}

	n := r.count(t.requestedBy, sigs)
	switch {
	case len(n.signers) >= r.quorum && len(n.offWeb) >= r.offWeb:
		return n.signers, "", ""
	case len(n.signers) >= r.quorum:
		return nil, QuorumNotMet,
			fmt.Sprintf("signatures: role %s requires %s to sign off the web, %d did: "+
				"let a holder cosign with a key that is not a passkey (writ cosign)",
				r.name, countPeople(r.offWeb), len(n.offWeb))
	case !n.held:
		// No holder has signed, not even with a revoked or expired key.
		return nil, RoleNotPermitted, fmt.Sprintf("role: no signer holds %s (%s); its holders are %s",
			r.name, strings.Join(n.notes, "; "), quoteAll(r.holders))
	}

	why := fmt.Sprintf("signatures: signed by %d of the %s that role %s requires", len(n.signers), countPeople(r.quorum), r.name)
	if len(n.notes) > 0 {
		why += " (" + strings.Join(n.notes, "; ") + ")"
	}
	if r.others(r.holders, t.requestedBy) < r.quorum {
		why += ": too few others hold the role: add holders, or let requesters sign too (requester_counts: true)"
	} else {
		why += ": let other holders cosign"
	}

	// If enough people have signed, but some with revoked or expired keys, that is the
	// more useful reason.
	if len(n.signers)+len(n.lost) >= r.quorum {
		for _, state := range []Reason{KeyRevoked, KeyExpired} {
			for _, s := range n.lost {
				if s == state {
					return nil, state, why
				}
			}
		}
	}
	return nil, QuorumNotMet, why
}

// A tally is the result of counting a document's signatures in a role.
type tally struct {
	signers []op.Signer       // one for each person who counts
	offWeb  map[string]bool   // those of them who signed off the web
	lost    map[string]Reason // people who don't count because their key is revoked or expired
	held    bool              // a holder made a valid signature, perhaps with a revoked or expired key
	notes   []string          // why signatures do not count
	each    []worth           // of the signatures, in their order
}

// worth says whether a signature counts.
type worth struct {
	fault Fault // empty if it does
	why   string
}

func (r *role) count(requestedBy string, sigs []signature) tally {
	t := tally{lost: make(map[string]Reason), offWeb: make(map[string]bool)}
	for _, s := range sigs {
		note := s.why
		if s.person == "" {
			t.notes = append(t.notes, s.key+": "+note)
			t.each = append(t.each, worth{Fault(s.state), note})
			continue
		}

		fault, unfit := r.accepts(requestedBy, s)
		countsOffWeb := s.state == Signed && !unfit.Exists() && s.offWeb
		// A second signature of a person can still count as one off the web.
		offWebToo := countsOffWeb && !t.offWeb[s.person] && len(t.offWeb) < r.offWeb
		if countsOffWeb {
			t.offWeb[s.person] = true
		}
		t.held = t.held || slices.Contains(r.holders, s.person)

		switch {
		case s.state != Signed:
			fault = Fault(s.state)
			if !unfit.Exists() && (t.lost[s.person] == "" || s.state == KeyRevoked) {
				t.lost[s.person] = s.state
			}
		case unfit.Exists():
			note = unfit.String()
		case slices.ContainsFunc(t.signers, func(o op.Signer) bool { return o.Person == s.person }):
			note = s.person + " has signed already and counts once"
			if !offWebToo {
				fault = SignedAlready
				break
			}
			// The record must show the key that met the role's off_web.
			for i := range t.signers {
				if t.signers[i].Person == s.person {
					t.signers[i].Key = s.key
				}
			}
		default:
			t.signers = append(t.signers, op.Signer{Person: s.person, Key: s.key})
			t.each = append(t.each, worth{})
			continue
		}

		t.notes = append(t.notes, note)
		t.each = append(t.each, worth{fault, note})
	}

	for _, s := range t.signers {
		delete(t.lost, s.Person)
	}
	return t
}

// others returns how many of the holders may sign a person's request.
func (r *role) others(holders []string, requestedBy string) int {
	n := len(holders)
	if !r.requesterCounts && slices.ContainsFunc(holders, func(h string) bool { return strings.EqualFold(h, requestedBy) }) {
		n--
	}
	return n
}

// takes reports whether a key can meet the role's requirements fido and off_web.
func (r *role) takes(k signedop.Key, offWeb bool) bool {
	fido := strings.HasPrefix(k.Public.Type(), "sk-")
	meetsFIDO := fido || r.fido == FIDO{}
	meetsOffWeb := !offWeb || k.Format != signedop.WebAuthn
	return meetsFIDO && meetsOffWeb
}

// hasKey reports whether a person has a key with some property.
func (p *Policy) hasKey(person string, is func(enrolled) bool) bool {
	for _, e := range p.keys {
		if e.person == person && is(e) {
			return true
		}
	}
	return false
}

// accepts returns why a person's signature does not count in the role, or no obstacle. It
// ignores the state of the key.
func (r *role) accepts(requestedBy string, s signature) (fault Fault, why op.Obstacle) {
	switch {
	case !slices.Contains(r.holders, s.person):
		return NotAHolder, op.Because(s.person + " does not hold the role")
	case !r.requesterCounts && strings.EqualFold(s.person, requestedBy):
		return SelfApproval, op.Because(s.person + " is the requester, who does not count in this role without requester_counts")
	case r.fido.Touch && !s.fido.Touch:
		return NoTouch, op.Because(s.person + " signed without a FIDO touch, which the role requires")
	case r.fido.PIN && !s.fido.PIN:
		return NoPIN, op.Because(s.person + " signed without a FIDO PIN, which the role requires")
	}
	return "", op.Obstacle{}
}

// keysOf returns the enrolled keys of signers.
func (p *Policy) keysOf(signers []op.Signer) []signedop.Key {
	keys := make([]signedop.Key, len(signers))
	for i, s := range signers {
		keys[i] = p.keys[s.Key].key
	}
	return keys
}

// WarnAboutRequester returns a warning if the policy does not know the requester of a
// document, and nil otherwise. It is no reason to refuse: people who may not sign may still
// request.
func (d PolicyDocument) WarnAboutRequester(name string) error {
	for person := range d.People {
		if strings.EqualFold(person, name) {
			return nil
		}
	}
	return op.FieldErrorf("requested_by",
		"%s is not among the policy's people. If one of them is meant, sign again with the name in the policy "+
			"(--requested-by): otherwise that person's own signature counts as another person's", quote(name))
}
