package gate

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// This file compares what roles demand and what rules grant. The results are advice for people: no op is decided by them.

// DemandsLessThan reports whether the role lacks a demand that another role has.
func (r Role) DemandsLessThan(o Role) bool {
	lacksFIDO := (o.FIDO.Touch && !r.FIDO.Touch) || (o.FIDO.PIN && !r.FIDO.PIN)
	return r.Quorum < o.Quorum || r.fewestPeople() < o.fewestPeople() || r.OffWeb < o.OffWeb || lacksFIDO
}

// fewestPeople returns how many people it takes to request and approve.
func (r Role) fewestPeople() int {
	if r.RequesterCounts {
		return r.Quorum
	}
	return r.Quorum + 1
}

// Undercuts describes each rule that a role with fewer demands makes pointless, because it allows the same classes on all
// of the rule's targets. A weaker role for only some of the targets is a usual exception, and isn't listed.
func (d PolicyDocument) Undercuts() []string {
	var all []string
	names := slices.Sorted(maps.Keys(d.Roles))
	for _, strict := range names {
		for _, weak := range names {
			s, w := d.Roles[strict], d.Roles[weak]
			if !w.DemandsLessThan(s) || s.DemandsLessThan(w) {
				continue
			}
			for _, rule := range s.Allow {
				rule.Standing, rule.StandingUndo = false, false // the weaker role undercuts it without these
				classes := slices.DeleteFunc(slices.Clone(rule.Classes), func(c op.Class) bool { return !w.includesClass(rule, c) })
				if len(classes) > 0 {
					all = append(all, fmt.Sprintf("role %s needs %s for %s, but role %s allows the same with %s",
						strict, s.Approvers(), scopeText(classes, rule.On, rule.Only), weak, w.Approvers()))
				}
			}
		}
	}
	return all
}

// hasEqualOf reports whether a role of the policy lets the same people do as much as r, with no more demands.
func (d PolicyDocument) hasEqualOf(r Role) bool {
	for _, o := range d.Roles {
		hasPowers := (o.Resolve || !r.Resolve) && (o.Unfreeze || !r.Unfreeze) && every(r.Allow, o.includes)
		if hasPowers && isSubset(r.Holders, o.Holders) && !r.DemandsLessThan(o) {
			return true
		}
	}
	return false
}

// includes reports whether the role allows everything that a rule allows.
func (r Role) includes(rule Rule) bool {
	return every(rule.Classes, func(c op.Class) bool { return r.includesClass(rule, c) })
}

func (r Role) includesClass(rule Rule, c op.Class) bool {
	narrow := scopeOfRule(rule)
	return slices.ContainsFunc(r.Allow, func(own Rule) bool {
		if !slices.Contains(own.Classes, c) || (rule.Standing && !own.Standing) || (rule.StandingUndo && !own.StandingUndo) {
			return false
		}
		wide := scopeOfRule(own)
		return (c != op.GuestDestroy || wide.waitsNoLongerThan(narrow)) && wide.hasTargetsOf(narrow)
	})
}

// waitsNoLongerThan reports whether a rule demands neither more days nor more of a backup than another one.
func (s scope) waitsNoLongerThan(o scope) bool {
	return s.undo <= o.undo && s.backup.AtLeast(o.backup) == o.backup
}

// fallbacks describes the unchanged rules that may take over the guests of a stricter rule, which was removed or narrowed.
func fallbacks(before, after PolicyDocument) (all []string) {
	var lost []scope
	for name, was := range before.Roles {
		is := after.Roles[name]
		powers, had := is.Powers(), was.Powers()
		for _, rule := range was.Allow {
			old, hasSuccessor := scopeOfRule(rule), false
			for i := range is.Allow {
				s, isNew := scopeOfRule(is.Allow[i]), !slices.Contains(had, powers[i]) // the diff judges a new rule itself
				takesOver := slices.Contains(s.classes, op.GuestDestroy) && s.hasTargetsOf(old)
				hasSuccessor = hasSuccessor || (takesOver && (isNew || old.waitsNoLongerThan(s)))
			}
			if !hasSuccessor {
				lost = append(lost, old)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after.Roles)) {
		powers, had := after.Roles[name].Powers(), before.Roles[name].Powers()
		for i, rule := range after.Roles[name].Allow {
			s := scopeOfRule(rule)
			undercuts := slices.ContainsFunc(lost, func(old scope) bool { return old.mayOverlap(s) && !old.waitsNoLongerThan(s) })
			if undercuts && slices.Contains(s.classes, op.GuestDestroy) && slices.Contains(had, powers[i]) {
				all = append(all, fmt.Sprintf("Removals may now fall under a weaker rule of the role %s: %s.", name, powers[i]))
			}
		}
	}
	return all
}

// scopeOfRule compiles as much of a rule as is valid.
func scopeOfRule(rule Rule) scope {
	c := compiler{policy: &Policy{}}
	return c.rule("", rule)
}

// hasTargetsOf reports whether a rule certainly grants every target that another one grants.
func (s scope) hasTargetsOf(o scope) bool {
	hasRange := func(r vmidRange) bool {
		return slices.ContainsFunc(s.vmids, func(own vmidRange) bool { return own.contains(r.first) && own.contains(r.last) })
	}
	hasPools := isSubset(o.pools, s.pools) || hasRange(vmidRange{op.MinVMID, op.MaxVMID})
	on := every(o.vmids, hasRange) && hasPools && every(o.stores, s.hasStorage) && isSubset(o.topics, s.topics)
	names := len(s.names) == 0 || (len(o.names) > 0 && isSubset(o.names, s.names))
	nodes := len(s.nodes) == 0 || (len(o.nodes) > 0 && isSubset(o.nodes, s.nodes))
	return on && names && nodes && isSubset(s.tags, o.tags)
}

func every[T any](items []T, is func(T) bool) bool {
	return !slices.ContainsFunc(items, func(item T) bool { return !is(item) })
}

func isSubset[T comparable](some, all []T) bool {
	return every(some, func(item T) bool { return slices.Contains(all, item) })
}

// endsLater compares two times of a key. They have one format, and an empty one means never.
func endsLater(was, is string) bool { return was != "" && (is == "" || strings.Compare(is, was) > 0) }

func lastsLonger(was, is string) bool {
	before, _ := text.ParseDuration(was) // an invalid duration is 0
	after, _ := text.ParseDuration(is)
	return after > before
}
