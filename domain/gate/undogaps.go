package gate

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// An UndoGap is a way in which a rule takes data at once, although the policy has undo.
type UndoGap struct {
	Role    string     `json:"role"`
	Rule    int        `json:"rule"` // index in the role's allow
	Classes []op.Class `json:"classes"`
	Why     string     `json:"why"`
}

// Path names the rule, as problems of a policy do.
func (g UndoGap) Path() string { return rulePath(g.Role, g.Rule) }

func rulePath(role string, rule int) string { return fmt.Sprintf("roles.%s.allow[%d]", role, rule) }

// UndoGaps lists what the recycle bin doesn't cover, by role and rule. It is empty for a policy without undo.
func (p *Policy) UndoGaps() []UndoGap {
	if !p.Document().HasUndo() {
		return nil
	}
	var gaps []UndoGap
	for _, name := range slices.Sorted(maps.Keys(p.roles)) {
		for i, s := range p.roles[name].rules {
			if why := p.destroysAtOnce(s); why.Exists() {
				gaps = append(gaps, UndoGap{name, i, []op.Class{op.GuestDestroy}, why.String()})
			}
			others := slices.DeleteFunc(slices.Clone(s.classes), func(c op.Class) bool { return c == op.GuestDestroy || !takesData(c) })
			if len(others) > 0 {
				gaps = append(gaps, UndoGap{name, i, others, "undo covers only " + string(op.GuestDestroy)})
			}
		}
	}
	return gaps
}

func takesData(c op.Class) bool { return class.Find(string(c), 0).Takes != class.TakesNothing }

// destroysAtOnce returns why a rule lets guests skip the recycle bin; empty if it doesn't.
func (p *Policy) destroysAtOnce(s scope) op.Obstacle {
	if !slices.Contains(s.classes, op.GuestDestroy) {
		return op.Obstacle{}
	}
	var why []string
	if s.undo == 0 {
		why = append(why, "the rule has no undo")
		if beaten := p.undoRulesOverlapping(s); len(beaten) > 0 {
			why = append(why, "a signed file or --now can use it to bypass the undo of "+strings.Join(beaten, ", "))
		}
	}
	if s.standing {
		why = append(why, "standing orders without undo don't use the recycle bin")
	}
	return op.Because(strings.Join(why, "; "))
}

// undoRulesOverlapping names the rules with undo that may grant a guest that s grants too.
func (p *Policy) undoRulesOverlapping(s scope) []string {
	var paths []string
	for _, name := range slices.Sorted(maps.Keys(p.roles)) {
		for i, other := range p.roles[name].rules {
			if other.undo > 0 && s.mayOverlap(other) {
				paths = append(paths, rulePath(name, i))
			}
		}
	}
	return paths
}

// mayOverlap reports whether one guest can be in the On of both rules. It ignores Only, because a guest can get another
// name, other tags or another node.
func (s scope) mayOverlap(o scope) bool {
	// A guest has a VMID, a pool and storages at the same time, so grants of different kinds can always meet.
	differentKinds := func(a, b scope) bool {
		vmidsAndOthers := len(a.vmids) > 0 && len(b.pools)+len(b.stores) > 0
		poolsAndStorages := len(a.pools) > 0 && len(b.stores) > 0
		return vmidsAndOthers || poolsAndStorages
	}
	if differentKinds(s, o) || differentKinds(o, s) {
		return true
	}
	share := func(a, b []string) bool {
		return slices.ContainsFunc(a, func(name string) bool { return slices.Contains(b, name) })
	}
	shareStorage := slices.ContainsFunc(s.stores, o.hasStorage) || slices.ContainsFunc(o.stores, s.hasStorage)
	shareVMID := slices.ContainsFunc(s.vmids, func(a vmidRange) bool {
		return slices.ContainsFunc(o.vmids, func(b vmidRange) bool { return a.first <= b.last && b.first <= a.last })
	})
	return share(s.pools, o.pools) || shareStorage || shareVMID
}
