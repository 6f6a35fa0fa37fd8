package gate

import (
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// Foresee returns the refusal that a request will get on its day; the zero Decision if there is none. It assumes that enough people
// sign, that the guest has waited and is backed up, and that nothing is frozen. If the facts aren't known, it skips the checks that
// need them. The record only matters under a standing order.
//
// The result allows nothing.
func Foresee(day time.Time, p *Policy, u *signedop.Unverified, record StandingRecord, facts op.Facts) Decision {
	doc := u.UnverifiedDocument()
	site := SiteOf(doc.Audience)

	if doc.StandingOrder != "" {
		record.Frozen = ""
		_, d := p.authenticateStanding(day, site, doc.Intent(), u, &record)
		if facts.Found {
			d = p.coverStanding(day, site, &Authenticated{intent: doc.Intent(), writ: u, standing: &record}, facts)
		}
		if d.Reason == Standing {
			return Decision{}
		}
		return d
	}

	r := p.roles[doc.Role]
	if r == nil || !r.allows(doc.Class) {
		_, reason, why := p.approve(termsOf(&doc), nil)
		return p.refuse(reason, why)
	}
	if reason, why := p.checkTime(day, termsOf(&doc)); reason != "" {
		return p.refuse(reason, why)
	}

	if !facts.Found {
		return Decision{}
	}
	if granted, why := r.grantsSigned(doc.Intent(), facts); granted == "" {
		return p.refuse(OutOfScope, why)
	}
	if reason, why := p.checkUndo(day, doc, facts, nil); reason == OutOfScope {
		return p.refuse(reason, why)
	}
	return Decision{}
}
