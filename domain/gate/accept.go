package gate

import (
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// An Acceptance is the gate's answer about a standing order, or about the end of a freeze. The
// zero value accepts nothing.
type Acceptance struct {
	Reason Reason
	Detail string // as in a Decision
	// Signers are the signatures that counted: one for each person.
	Signers      []op.Signer
	Role         string
	PolicySerial uint64

	accepted bool // only this package sets it, so no other can forge an acceptance
}

// Accepted reports whether enough people with the right to sign have signed.
func (a Acceptance) Accepted() bool { return a.accepted && a.Reason == Signed }

// AcceptStandingOrder decides whether a standing order may be recorded. Enough people must have
// signed it for this agent and ledger, in a role whose rules allow standing orders for all its
// classes, and it must be neither expired nor valid for too long. The checks and reasons are in
// the order of Authenticate. It is pure. The gate decides each op under the order separately.
func AcceptStandingOrder(now time.Time, p *Policy, site Site, u *signedop.Unproven[signedop.StandingOrder]) Acceptance {
	order := u.Unverified()
	if err := CheckStandingOrder(order); err != nil {
		return refuseSigned(p, Malformed, err.Error())
	}
	if p != nil && order.SignedAt.After(now.Add(p.skew)) {
		// The order would lift keeps that its signers can't have known about.
		return refuseSigned(p, NotYetValid, fmt.Sprintf(
			"signed_at: %s is in the future, now it is %s: correct the signer's clock, and sign it again",
			stamp(order.SignedAt), stamp(now)))
	}
	valid := now
	if valid.Before(order.NotBefore) {
		valid = order.NotBefore // it may be recorded before it is valid
	}
	_, outcomes := u.Verify(p.trustedKeys())
	return p.accept(now, valid, site, termsOfStandingOrder(order, order.Classes...), outcomes)
}

// EndFreeze decides in the same way whether a freeze may be ended. The caller checks that the
// document names the present freeze.
func EndFreeze(now time.Time, p *Policy, site Site, u *signedop.Unproven[signedop.Unfreeze]) Acceptance {
	_, outcomes := u.Verify(p.trustedKeys())
	return p.accept(now, now, site, termsOfUnfreeze(u.Unverified()), outcomes)
}

// accept runs checks 4 to 7: the keys at the time now, the document's validity at the time valid.
func (p *Policy) accept(now, valid time.Time, site Site, t terms, outcomes []signedop.Outcome) Acceptance {
	if p == nil {
		p = &Policy{}
	}
	sigs := p.judge(now, outcomes)
	if r, why := unusable(t.noun, sigs); r != "" {
		return refuseSigned(p, r, why)
	}
	signers, r, why := p.agree(valid, site, t, sigs)
	if r != "" {
		return refuseSigned(p, r, why)
	}
	return Acceptance{
		Reason: Signed, Detail: text.Shorten(fmt.Sprintf("roles.%s may sign it; signed by %s", t.role, people(signers)), MaxDetailBytes),
		Signers: signers, Role: t.role, PolicySerial: p.Serial(), accepted: true,
	}
}

// EnrolledKeys returns the keys that the gate verifies signatures with, including revoked and expired ones.
func (p *Policy) EnrolledKeys() []signedop.Key { return slices.Clone(p.trustedKeys()) }

func (p *Policy) trustedKeys() []signedop.Key {
	if p == nil {
		return nil
	}
	return p.trusted
}

// CheckStandingOrder returns an error if the targets of a standing order are malformed.
func CheckStandingOrder(order signedop.StandingOrder) error {
	_, err := scopeOf(order)
	return err
}

func refuseSigned(p *Policy, r Reason, why string) Acceptance {
	d := p.refuse(r, why)
	return Acceptance{Reason: d.Reason, Detail: d.Detail, PolicySerial: d.PolicySerial}
}
