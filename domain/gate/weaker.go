package gate

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// This file answers questions about policies by comparing their powers.

// always is a time before the end of any key.
var always time.Time

// gainsOver compares every member, including lifetimes and clock_skew. Removing a rule with undo is a gain if a laxer rule then
// decides. So is replacing standing with standing_undo, which can revive an old standing order.
func (d PolicyDocument) gainsOver(before PolicyDocument, now time.Time) bool {
	return !every(d.powers(now), before.powers(now).include)
}

// IsWeakerThan reports whether the policy gains a power over an earlier one. New people, keys and holders don't count.
func (d PolicyDocument) IsWeakerThan(before PolicyDocument) bool {
	return d.gainsOver(before.withNewcomersOf(d, func(string) bool { return true }), always)
}

// MayUndo reports whether the policy gains a power over one that a restore has lost. The versions before that one are lost too, so
// no gain counts as a new edit. Only new people and keys do: had they been retired, they would have traces of their own.
func (d PolicyDocument) MayUndo(lost PolicyDocument, now time.Time) bool {
	return d.gainsOver(lost.withNewcomersOf(d, func(holder string) bool { return !lost.HasPerson(holder, now) }), now)
}

// MayBeStricterThan reports whether the policy loses a power of an earlier one.
func (d PolicyDocument) MayBeStricterThan(before PolicyDocument) bool {
	return before.gainsOver(d, always)
}

// withNewcomersOf returns the policy with the people and keys that a later one adds, and with those of its holders that count.
func (d PolicyDocument) withNewcomersOf(later PolicyDocument, counts func(holder string) bool) PolicyDocument {
	d = d.withOwnMaps()
	for name, person := range later.People {
		for _, k := range person.Keys {
			if _, had := d.People[name].Key(k.Fingerprint()); !had {
				d.People[name] = Person{Keys: append(slices.Clip(d.People[name].Keys), k)}
			}
		}
	}
	for name, role := range d.Roles {
		for _, holder := range later.Roles[name].Holders {
			if counts(holder) {
				role.Holders = append(slices.Clip(role.Holders), holder)
			}
		}
		d.Roles[name] = role
	}
	return d
}

// withOwnMaps returns a copy whose people and roles can be replaced.
func (d PolicyDocument) withOwnMaps() PolicyDocument {
	d.People, d.Roles = maps.Collect(maps.All(d.People)), maps.Collect(maps.All(d.Roles))
	return d
}

// Undercuts describes each rule that a role with fewer demands makes pointless, because it allows the same classes on all
// of the rule's targets. A weaker role for only some of the targets is a usual exception, and isn't listed.
func (d PolicyDocument) Undercuts() (all []string) {
	powers := d.powers(always).where(func(p power) bool { return p.route == byApproval })
	names := slices.Sorted(maps.Keys(d.Roles))
	for _, strict := range names {
		for _, weak := range names {
			s, w := d.Roles[strict], d.Roles[weak]
			if !w.DemandsLessThan(s) || s.DemandsLessThan(w) {
				continue
			}

			weaker, asWeak := powers.where(func(p power) bool { return p.role == weak }), d.signersOf(w, always)
			for i, rule := range s.Allow {
				var classes []op.Class
				for _, p := range powers {
					p.signers = asWeak
					if p.role == strict && p.rule == i && weaker.include(p) {
						classes = append(classes, p.class)
					}
				}
				if len(classes) > 0 {
					all = append(all, fmt.Sprintf("role %s needs %s for %s, but role %s allows the same with %s",
						strict, s.Approvers(), scopeText(classes, rule.On, rule.Only), weak, w.Approvers()))
				}
			}
		}
	}
	return all
}

// Withdraws names the people, keys and powers of the policy in force that this one lacks.
func (d PolicyDocument) Withdraws(inForce PolicyDocument, now time.Time) (all []string) {
	for _, name := range slices.Sorted(maps.Keys(inForce.People)) {
		if !d.HasPerson(name, now) {
			if inForce.HasPerson(name, now) {
				all = append(all, name)
			}
			continue
		}
		for _, k := range inForce.People[name].Keys {
			if !k.HasEnded(now) && !d.hasKey(k.Fingerprint(), now) {
				all = append(all, fmt.Sprintf("%s's %s %s", name, k.noun(), k.short()))
			}
		}
		for _, role := range slices.Sorted(maps.Keys(inForce.Roles)) {
			if slices.Contains(inForce.Roles[role].Holders, name) && !slices.Contains(d.Roles[role].Holders, name) {
				all = append(all, name+" as "+role)
			}
		}
	}
	for _, s := range inForce.powers(now).beyond(d.withPeopleOf(inForce).powers(now)).Statements(now) {
		all = append(all, "“"+strings.TrimSuffix(s.Sentence, ".")+"”")
	}
	return all
}
