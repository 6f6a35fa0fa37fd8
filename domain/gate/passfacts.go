package gate

import (
	"slices"

	"github.com/writ-pve/writ/domain/op"
)

// A stop must not wait for a storage or a node that has nothing to do with it. Missing facts grant nothing, so callers can read
// them one by one, the cheapest first, until a rule lets the call pass.

// PassesByVMID reports whether a call needs no approval, whichever guest has its VMID. That takes no facts.
func (p *Policy) PassesByVMID(site Site, in op.Intent) bool {
	if p == nil || in.Target.Guest == nil {
		return false
	}
	byVMID := Policy{power: slices.DeleteFunc(slices.Clone(p.power), func(s scope) bool { return s.except(op.Facts{}).Exists() })}
	return byVMID.Passes(site, in, op.Facts{Found: true, Node: in.Target.Node})
}

// MayPassWith reports whether a guest's pool, or its storages, could let a call pass. known has its name, tags and node.
func (p *Policy) MayPassWith(site Site, in op.Intent, known op.Facts) (pool, storages bool) {
	if p == nil || !known.Found || site.touchesSelf(in.Class, in.Target, known).Exists() {
		return false, false
	}
	forced := in.Params.ForceStop != nil && *in.Params.ForceStop
	for _, s := range p.power {
		applies := slices.Contains(s.classes, in.Class) || (forced && slices.Contains(s.classes, op.GuestStop))
		if applies && !s.except(known).Exists() {
			pool = pool || len(s.pools) > 0
			storages = storages || len(s.stores) > 0
		}
	}
	return pool, storages
}
