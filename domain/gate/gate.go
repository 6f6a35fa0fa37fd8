// Package gate decides whether an intent may run.
//
// The decision has two steps. Authenticate needs only the submission, the policy and
// the time. If it passes, the caller reads the facts about the target from the host,
// and Permit decides with them. Both are pure: the same arguments always return the
// same Decision, including its detail, so an auditor can repeat every decision from
// the record. They only cache which signatures are valid.
//
// The checks have a fixed order, and the first that fails determines the reason:
//
//  1. the class is known                                   unknown-class
//  2. it is signed, and there is an envelope               unsigned
//  3. the envelope is well formed                          malformed
//  4. a known, valid key has signed                        key-revoked, key-expired, bad-signature, unknown-key
//  5. the role exists, allows the class, is held           role-not-permitted
//     by enough distinct people among the signers          quorum-not-met (or key-revoked, key-expired)
//  6. the document is for this agent and ledger            wrong-audience
//  7. it is valid now, and not for too long                not-yet-valid, expired, lifetime-too-long
//  8. the intent says exactly what the document says       intent-mismatch
//  9. one rule of the role grants the target as it is now  out-of-scope
//  10. the target is not part of writ itself                self
//  11. a guest to destroy was in the recycle bin as long    not-yet-valid, out-of-scope
//     as the rule demands (undo), and backed up (backup)
//
// An unreadable envelope without a class fails check 3, not check 1.
//
// Authenticate runs checks 1 to 8. Permit repeats them with its own time and policy,
// and then runs 9 to 11. The engine calls Permit again right before a launch, with the
// newest policy and facts, so a key revoked in the meantime stops the op. The envelope
// is parsed only once, and each signature verified once.
//
// A benign class removes nothing and is submitted without an envelope. For it, these
// checks replace 2 to 9:
//
//   - there is no envelope, and one rule of the policy
//     names caller and class                              not-permitted
//   - the intent is well formed                           malformed
//   - one such rule grants the target as it is now        not-permitted
//
// Only the request desk can put guests into the recycle bin, and keep them: see
// recycling.go. Only the recycle bin can pin their backups: see pins.go.
//
// The checks of ops under a standing order are in standing.go and standingundo.go.
//
// For other signed documents, one function runs checks 2 to 7: Resolve for resolutions,
// AcceptStandingOrder for standing orders, and EndFreeze for the end of a freeze.
//
// PolicyDocument describes the policy file. The gate refuses whatever is missing, empty,
// unknown or undecidable.
package gate

import (
	"fmt"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// A Site identifies an instance and what its ops must not touch.
type Site struct {
	Agent  string // name of the agent
	Ledger string // id of the ledger
	// Self are the guests that writ itself runs in. Only their VMIDs are compared, which
	// are unique in a cluster, so a wrong type does no harm.
	Self []op.Guest
	// SelfStorages are the storages with the ledger. The gate refuses ops on them and on
	// their volumes and backups, on any node, as the facts don't distinguish storages of
	// one name. It allows ops on guests with disks there, which touch only those disks.
	SelfStorages []string
}

// Audience returns the audience that a signed document must name.
func (s Site) Audience() string { return s.Agent + "/" + s.Ledger }

// A Submission is an op to decide on. Only the caller's name in it is trusted.
type Submission struct {
	Intent op.Intent
	// Envelope is the writ as received; empty if there was none.
	Envelope []byte
	// Parsed is the parsed envelope, if the caller has it. The gate ignores it if it was
	// parsed from other bytes.
	Parsed *signedop.Unverified
	// Caller is the verified name of the submission's API token. It matters only for
	// benign classes. For a host-call, it is the user or token of the host that repeats the call.
	Caller string
	// Standing is the record of the standing order that the writ names; nil if it names none.
	Standing *StandingRecord
	// SetAside is the record that the writ names as set_aside; nil if there is none.
	SetAside *op.SetAside
	// Recycling is the requested destroy for which the request desk puts the guest into the recycle bin, or keeps it. It may
	// be unsigned. Nil for all other callers.
	Recycling *signedop.Document
	// Pinning means that the recycle bin sets or lifts the temporary protection of a backup. It is false for all other callers.
	Pinning bool
}

// Authenticated is a submission that passed Authenticate, so that writ may query the
// host about its target. It does not allow the op. It is immutable and may be used
// concurrently.
type Authenticated struct {
	intent    op.Intent
	caller    string
	writ      *signedop.Unverified // caches which signatures are valid; nil for a benign op
	document  signedop.Document
	standing  *StandingRecord    // only of an op under a standing order
	setAside  *op.SetAside       // only of a guest in the recycle bin
	recycling *signedop.Document // only of an op that puts a guest there, or keeps it
	pinning   bool
}

// Document returns the verified op document; the zero one for a benign op. Changes to
// it have no effect on decisions.
func (a *Authenticated) Document() signedop.Document { return a.document }

// Authenticate runs checks 1 to 8 of the package comment, which need no facts. If one
// fails, the result is nil and the Decision says why. Otherwise the Decision is the zero
// one, which allows nothing: Permit decides. The caller must not change the intent while
// it uses the result; the envelope is copied.
//
// It may be called concurrently. It parses the envelope at most once, and verifies at
// most signedop.MaxSignatures signatures.
func Authenticate(now time.Time, p *Policy, site Site, s Submission) (*Authenticated, Decision) {
	if s.Intent.Class == "" && len(s.Envelope) > 0 { // a file's intent comes from its document, so an unreadable file has none
		if _, err := signedop.Parse(s.Envelope); err != nil {
			return nil, p.refuse(Malformed, err.Error())
		}
	}
	if !s.Intent.Class.Known() {
		return nil, p.refuse(UnknownClass, fmt.Sprintf("intent.class: %s is not one of %v", quote(string(s.Intent.Class)), op.Orderable()))
	}
	if s.Intent.Class.Benign() {
		return p.authenticateBenign(s)
	}

	if len(s.Envelope) == 0 {
		return nil, p.refuse(Unsigned, fmt.Sprintf("envelope: missing, %s runs only with a signed writ", s.Intent.Class))
	}
	if s.Intent.About().UsesCallersCredential && s.Caller != s.Intent.Params.Caller {
		return nil, p.refuse(NotPermitted,
			fmt.Sprintf("params.caller: only %s can run this %s, by repeating the call at the gateway",
				quote(s.Intent.Params.Caller), s.Intent.Class))
	}

	u := s.Parsed
	if u == nil || !u.IsOf(s.Envelope) {
		var err error
		if u, err = signedop.Parse(s.Envelope); err != nil {
			return nil, p.refuse(Malformed, err.Error())
		}
	}

	if u.StandingOrder() != "" || s.Standing != nil {
		doc, d := p.authenticateStanding(now, site, s.Intent, u, s.Standing)
		if d.Reason != Standing {
			return nil, d
		}
		return &Authenticated{intent: s.Intent, caller: s.Caller, writ: u, document: doc, standing: s.Standing, setAside: s.SetAside},
			Decision{}
	}

	doc, d := p.authenticate(now, site, s.Intent, u)
	if d.Reason != Signed {
		return nil, d
	}
	return &Authenticated{intent: s.Intent, caller: s.Caller, writ: u, document: doc, setAside: s.SetAside}, Decision{}
}

// Permit decides whether an op may run. It repeats the checks of Authenticate with the
// given time, policy and site, and then runs 9 to 11. The caller must have read the
// facts for this decision.
func Permit(now time.Time, p *Policy, site Site, a *Authenticated, facts op.Facts) Decision {
	switch {
	case a == nil:
		return p.refuse(Unsigned, "nothing was authenticated: a refusal of Authenticate must not be passed on")
	case a.pinning:
		return p.permitPin()
	case a.recycling != nil:
		return p.permitRecycling(site, a, facts)
	case a.intent.Class.Benign():
		return p.permitBenign(site, a, facts)
	case a.writ == nil:
		return p.refuse(Unsigned, "nothing was authenticated: pass the result of Authenticate")
	case a.standing != nil:
		return p.permitStanding(now, site, a, facts)
	}

	doc, d := p.authenticate(now, site, a.intent, a.writ)
	if d.Reason != Signed {
		return d
	}

	granted, why := p.roles[doc.Role].grantsSigned(doc.Intent(), facts)
	if granted == "" {
		return p.refuse(OutOfScope, why)
	}
	if why := site.signedTouchesSelf(doc.Intent(), facts); why.Exists() {
		return p.refuse(Self, why.String())
	}
	if r, why := p.checkUndo(now, doc, facts, a.setAside); r != "" {
		return p.refuse(r, why)
	}

	// Verified must contain only the keys that counted. The results are cached, so this
	// verifies no signature again.
	if d.Verified, _ = a.writ.Verify(p.keysOf(d.Signers)); d.Verified == nil {
		panic("gate: internal error: signatures that counted do not verify")
	}
	d.Detail = text.Shorten(fmt.Sprintf("roles.%s.%s; signed by %s", doc.Role, granted, people(d.Signers)), MaxDetailBytes)
	d.permitted = true
	return d
}

// authenticate runs checks 4 to 8 for a parsed writ. If they pass, it returns the
// document, and a Decision with the reason Signed for Permit to complete.
func (p *Policy) authenticate(now time.Time, site Site, intent op.Intent, u *signedop.Unverified) (signedop.Document, Decision) {
	if p == nil {
		p = &Policy{}
	}
	refuse := func(r Reason, why string) (signedop.Document, Decision) { return signedop.Document{}, p.refuse(r, why) }
	signed, outcomes := u.Verify(p.trusted)
	sigs := p.judge(now, outcomes)
	if r, why := unusable("writ", sigs); r != "" {
		if claimed := u.UnverifiedDocument().Audience; r == UnknownKey && claimed != site.Audience() {
			why += fmt.Sprintf(". But first check the installation: the writ's audience is %s, and this is %s",
				quote(claimed), quote(site.Audience()))
		}
		return refuse(r, why)
	}
	doc := signed.Document()
	signers, r, why := p.agree(now, site, termsOf(&doc), sigs)
	if r != "" {
		return refuse(r, why)
	}
	if why := mismatch(intent, doc.Intent()); why.Exists() {
		return refuse(IntentMismatch, why.String())
	}
	return doc, Decision{Reason: Signed, Signers: signers, Role: doc.Role, PolicySerial: p.Serial()}
}

// mismatch describes the first field in which the submitted intent differs from the
// signed one; empty if there is none.
func mismatch(asked, signed op.Intent) op.Obstacle {
	differ := func(field string, asked, signed any) string {
		return fmt.Sprintf("intent.%s: %v was submitted, %v was signed: submit what the writ says, or sign another", field, asked, signed)
	}

	switch a, s := asked.Target.Guest, signed.Target.Guest; {
	case asked.Class != signed.Class:
		return op.Because(differ("class", asked.Class, signed.Class))
	case asked.Target.Node != signed.Target.Node:
		return op.Because(differ("target.node", quote(asked.Target.Node), quote(signed.Target.Node)))
	case (a == nil) != (s == nil):
		return op.Because(differ("target", asked.Target, signed.Target))
	case a != nil && a.Type != s.Type:
		return op.Because(differ("target.guest.type", quote(string(a.Type)), quote(string(s.Type))))
	case a != nil && a.VMID != s.VMID:
		return op.Because(differ("target.guest.vmid", a.VMID, s.VMID))
	case asked.Target.Volume != signed.Target.Volume:
		return op.Because(differ("target.volume", quote(asked.Target.Volume), quote(signed.Target.Volume)))
	case asked.Target.Disk != signed.Target.Disk:
		return op.Because(differ("target.disk", quote(asked.Target.Disk), quote(signed.Target.Disk)))
	// Any other field of a target.
	case !asked.Target.Equal(signed.Target):
		return op.Because(differ("target", asked.Target, signed.Target))
	}

	if name := asked.Params.Differs(signed.Params); name != "" {
		return op.Because(differ("params."+name, given(asked.Params, name), given(signed.Params, name)))
	}
	return op.Obstacle{}
}

// given formats one parameter.
func given(p op.Params, name string) string {
	data, err := op.Marshal(p)
	if err != nil {
		return "something else"
	}
	var all map[string]jsontext.Value
	if op.Unmarshal(data, &all) != nil || all[name] == nil {
		return "nothing"
	}
	return text.Shorten(string(all[name]), 64)
}
