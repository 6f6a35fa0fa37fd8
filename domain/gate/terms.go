package gate

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// terms are the common members of all signed documents: role, audience and validity.
type terms struct {
	noun                 string // the kind of document, for texts
	role, requestedBy    string
	audience             string
	notBefore, expiresAt time.Time
	mayNot               func(*role) op.Obstacle // why the role may not sign it; empty if it may
	standing             bool                    // it is a standing order, which may be valid for longer
	leastSigners         int                     // only for countApprovals, which demands them even if the quorum is lower
}

func termsOf(d *signedop.Document) terms {
	class := d.Class
	return terms{
		noun: "writ", role: d.Role, requestedBy: d.RequestedBy, audience: d.Audience,
		notBefore: d.NotBefore, expiresAt: d.ExpiresAt,
		mayNot: func(r *role) op.Obstacle {
			if r.allows(class) {
				return op.Obstacle{}
			}
			return op.Becausef("role: %s does not allow %s: sign in a role that does", r.name, class)
		},
	}
}

func termsOfResolution(s signedop.Resolution) terms {
	return terms{
		noun: "resolution", role: s.Role, requestedBy: s.RequestedBy, audience: s.Audience,
		notBefore: s.NotBefore, expiresAt: s.ExpiresAt,
		mayNot: func(r *role) op.Obstacle {
			if r.resolves {
				return op.Obstacle{}
			}
			return op.Becausef("role: %s may not resolve: sign in a role with resolve: true", r.name)
		},
	}
}

// termsOfStandingOrder returns the terms for some of a standing order's classes.
func termsOfStandingOrder(s signedop.StandingOrder, classes ...op.Class) terms {
	return terms{
		noun: "standing order", role: s.Role, requestedBy: s.RequestedBy, audience: s.Audience,
		notBefore: s.NotBefore, expiresAt: s.ExpiresAt, standing: true,
		mayNot: func(r *role) op.Obstacle {
			for _, c := range classes {
				if !r.allowsStanding(c, orderedUnder(s)) {
					return op.Because(r.whyNoStanding(c, s))
				}
			}
			return op.Obstacle{}
		},
	}
}

func termsOfUnfreeze(f signedop.Unfreeze) terms {
	return terms{
		noun: "end of the freeze", role: f.Role, requestedBy: f.RequestedBy, audience: f.Audience,
		notBefore: f.NotBefore, expiresAt: f.ExpiresAt,
		mayNot: func(r *role) op.Obstacle {
			if r.unfreezes {
				return op.Obstacle{}
			}
			return op.Becausef("role: %s may not end a freeze: sign in a role with unfreeze: true", r.name)
		},
	}
}

// agree runs checks 5 to 7. It returns one signer for each person who counts, or a
// reason to refuse.
func (p *Policy) agree(now time.Time, site Site, t terms, sigs []signature) ([]op.Signer, Reason, string) {
	signers, r, why := p.approve(t, sigs)
	if r != "" {
		return nil, r, why
	}
	if r, why := p.checkPlaceAndTime(now, site, t); r != "" {
		return nil, r, why
	}
	return signers, "", ""
}

// checkPlaceAndTime runs checks 6 and 7. The role must exist.
func (p *Policy) checkPlaceAndTime(now time.Time, site Site, t terms) (Reason, string) {
	if want := site.Audience(); t.audience != want {
		return WrongAudience, fmt.Sprintf("audience: the %s is for %s, this is %s: sign one for this ledger",
			t.noun, quote(t.audience), quote(want))
	}
	return p.checkTime(now, t)
}

// checkTime returns a reason if a document is not valid now. The policy's clock skew
// applies only to the start of its validity; expiry is exact.
func (p *Policy) checkTime(now time.Time, t terms) (Reason, string) {
	if now.Add(p.skew).Before(t.notBefore) {
		return NotYetValid, fmt.Sprintf("not_before: the %s is valid from %s, now it is %s: submit it then",
			t.noun, stamp(t.notBefore), stamp(now))
	}
	if !now.Before(t.expiresAt) {
		return Expired, fmt.Sprintf("expires_at: the %s expired at %s, now it is %s: sign a new one",
			t.noun, stamp(t.expiresAt), stamp(now))
	}
	limit, member := p.roles[t.role].maxLifetime, "max_lifetime"
	if t.standing {
		limit, member = p.roles[t.role].maxStanding, "max_standing_lifetime, or else max_lifetime"
	}
	if t.expiresAt.Sub(t.notBefore) > limit {
		return LifetimeTooLong, fmt.Sprintf("expires_at: %s after not_before, role %s allows at most %s (%s): sign a shorter one",
			text.FormatDuration(t.expiresAt.Sub(t.notBefore)), t.role, text.FormatDuration(limit), member)
	}
	return "", ""
}
