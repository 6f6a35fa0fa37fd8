package gate

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// An UnmetRole is a role whose holders can't approve some or all requests.
type UnmetRole struct {
	Role string
	// Text says why, without a capital or a full stop.
	Text string
	// Requesters are the holders whose own requests can't be approved. It is empty if no request can be.
	Requesters []string
	// Everyone means that the role can't be met for any person of the policy who has a valid key. Programs and other people
	// may still be able to get approvals, if Requesters isn't empty.
	Everyone bool
}

// UnmetRoles returns the roles that can't be met at a time, sorted by name. Beyond Shortages, it finds the roles that need a
// second person and have none.
func (p *Policy) UnmetRoles(now time.Time) []UnmetRole {
	var all []UnmetRole
	for _, name := range slices.Sorted(maps.Keys(p.roles)) {
		r := p.roles[name]
		if why := p.shortage(now, r, ""); why.Exists() {
			all = append(all, UnmetRole{Role: name, Text: why.String(), Everyone: true})
			continue
		}
		stuck := slices.DeleteFunc(slices.Clone(r.holders), func(h string) bool { return !p.shortage(now, r, h).Exists() })
		if len(stuck) == 0 {
			continue
		}
		everyone := every(slices.Collect(maps.Values(p.keys)), func(e enrolled) bool {
			state, _ := e.stateAt(now)
			return state != Signed || slices.Contains(stuck, e.person)
		})
		all = append(all, UnmetRole{
			Role: name, Requesters: stuck, Everyone: everyone,
			Text: fmt.Sprintf("role %s can't be met for requests of %s, because too few other people can approve them",
				name, strings.Join(stuck, " or ")),
		})
	}
	return all
}

// shortage returns why a role can't reach its quorum for a requester; empty if it can.
func (p *Policy) shortage(now time.Time, r *role, requestedBy string) op.Obstacle {
	able, offWeb := 0, 0
	for _, h := range r.holders {
		if p.canSign(now, r, h, requestedBy, false) {
			able++
		}
		if p.canSign(now, r, h, requestedBy, true) {
			offWeb++
		}
	}
	switch {
	case able < r.quorum:
		return op.Becausef("role %s requires %s, but %s a valid key", r.name, countPeople(r.quorum), holdersHave(able))
	case offWeb < r.offWeb:
		return op.Becausef("role %s: %d must sign off the web, but %s a valid key for that, other than a passkey",
			r.name, r.offWeb, holdersHave(offWeb))
	}
	return op.Obstacle{}
}
