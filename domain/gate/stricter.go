package gate

import (
	"maps"
	"reflect"
	"slices"

	"github.com/writ-pve/writ/domain/op"
)

// This file finds the permissions that a new policy withdraws.

// MayBeStricterThan reports whether a policy does more than add people, keys, holders and roles to an earlier one. Even a new rule
// can be stricter, because it can demand undo. The template, which a new installation begins with, doesn't count.
func (d PolicyDocument) MayBeStricterThan(before PolicyDocument) bool {
	if before.IsTemplate() {
		return false
	}
	for name, person := range before.People {
		for _, was := range person.Keys {
			if is, _ := d.People[name].Key(was.Fingerprint()); !reflect.DeepEqual(is, was) {
				return true
			}
		}
	}
	withoutAdditions := d
	withoutAdditions.People, withoutAdditions.Roles = before.People, maps.Clone(before.Roles)
	for name, was := range before.Roles {
		is := d.Roles[name]
		if isSubset(was.Holders, is.Holders) {
			is.Holders = was.Holders
		}
		withoutAdditions.Roles[name] = is
	}
	return !withoutAdditions.SameAs(before)
}

// Tag returns 16 hex digits that identify the key.
func (k Key) Tag() string { return op.DigestOf([]byte(k.Fingerprint())).String()[:16] }

// A RetiredKey is a key that a policy has ended.
type RetiredKey struct {
	Tag        string
	PersonLeft bool // its holder was removed
}

// RetiredSince returns the keys that the policy has ended, and all keys of the people whom it has removed.
func (l Loaded) RetiredSince(before Loaded) (all []RetiredKey) {
	now := l.At.Add(MaxClockSkew) // as in Removals
	for _, name := range slices.Sorted(maps.Keys(before.Policy.People)) {
		left := before.Policy.HasPerson(name, now) && !l.Policy.HasPerson(name, now)
		for _, k := range before.Policy.People[name].Keys {
			if (left || !k.HasEnded(now)) && !l.Policy.hasKey(k.Fingerprint(), now) {
				all = append(all, RetiredKey{k.Tag(), left})
			}
		}
	}
	return all
}

// HasValidKey reports whether the key with a tag was valid when the policy was loaded.
func (l Loaded) HasValidKey(tag string) bool {
	for _, p := range l.Policy.People {
		if slices.ContainsFunc(p.Keys, func(k Key) bool { return k.Tag() == tag && !k.HasEnded(l.At.Add(MaxClockSkew)) }) {
			return true
		}
	}
	return false
}
