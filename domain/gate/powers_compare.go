package gate

import (
	"cmp"
	"slices"

	"github.com/writ-pve/writ/domain/internal/region"
	"github.com/writ-pve/writ/domain/signedop"
)

// Compare returns the powers that are gained and lost, wholly or in part. A power counts as gained unless the earlier ones provably
// allow the same. Both sets must be for the same time.
func Compare(before, after Powers) (gained, lost Powers) {
	return after.beyond(before), before.beyond(after)
}

// beyond returns the powers that others don't include.
func (all Powers) beyond(others Powers) Powers {
	return all.where(func(p power) bool { return !others.include(p) })
}

// include reports whether the powers together allow everything that p allows.
func (all Powers) include(p power) bool {
	return all.where(p.demandsAllOf).haveTargetsOf(p)
}

func (all Powers) haveTargetsOf(p power) bool {
	// The same targets with more exceptions need no search, so equal policies are equal at any size.
	plainly := func(o power) bool {
		rest := o.except
		for _, t := range p.except {
			if len(rest) > 0 && rest[0].equal(t) {
				rest = rest[1:]
			}
		}
		return len(rest) == 0
	}
	sameTargets := all.where(func(o power) bool { return o.guest == p.guest && slices.EqualFunc(o.on, p.on, targets.equal) })
	have := func(some Powers) bool { return region.Any(some, power.region).Contains(p.region()) }
	return slices.ContainsFunc(sameTargets, plainly) || have(sameTargets) || have(all)
}

// demandsAllOf reports whether meeting the demands of p also meets those of o. It ignores their targets.
func (p power) demandsAllOf(o power) bool {
	switch {
	case p.route != o.route, p.class != o.class, p.actor != o.actor, p.atLeast(o.binTerms) != p.binTerms, o.frozen && !p.frozen:
		return false
	case p.route == byStandingOrder:
		return sharesLimits(p.order, o.order)
	case p.route == byDelegation && p.role != o.role: // it would revive the orders that were signed in that role
		return false
	}
	return p.signers.satisfy(o.signers)
}

// sharesLimits reports whether an order stays within the limits of another one. Only renewals count each other's ops.
func sharesLimits(s, other *signedop.StandingOrder) bool {
	return s.Nonce == other.Nonce || s.Renews(*other) && every(other.Limits, func(l signedop.Limit) bool {
		return l.Per != "" && slices.ContainsFunc(s.Limits, func(own signedop.Limit) bool { return own.Per == l.Per && own.Ops <= l.Ops })
	})
}

// satisfy reports whether all signatures that are enough for s are enough for o.
func (s signers) satisfy(o signers) bool {
	for fingerprint, k := range s.keys {
		other := o.keys[fingerprint]
		inPeriod := k.NotBefore >= other.NotBefore && k.end() <= other.end()
		if k.person != other.person || k.Format != other.Format || !isSubset(k.Origins, other.Origins) || !inPeriod {
			return false
		}
	}
	return isSubset(s.Holders, o.Holders) && !s.DemandsLessThan(o.Role) && s.lifetime <= o.lifetime && s.skew <= o.skew
}

// end returns when a key ends. The times of a policy have one format, so they sort as texts, and "never" sorts after them.
func (k Key) end() string { return min(cmp.Or(k.NotAfter, "never"), cmp.Or(k.RevokedAt, "never")) }

// DemandsLessThan reports whether the role lacks a demand that another role has.
func (r Role) DemandsLessThan(o Role) bool {
	if r.RequesterCounts && !o.RequesterCounts { // one of its signatures may not count there
		r.Quorum, r.OffWeb = r.Quorum-1, max(0, r.OffWeb-1)
	}
	return r.Quorum < o.Quorum || r.OffWeb < o.OffWeb || (o.FIDO.Touch && !r.FIDO.Touch) || (o.FIDO.PIN && !r.FIDO.PIN)
}

func every[T any](items []T, is func(T) bool) bool {
	return !slices.ContainsFunc(items, func(item T) bool { return !is(item) })
}

func isSubset[T comparable](some, all []T) bool {
	return every(some, func(item T) bool { return slices.Contains(all, item) })
}
