package gate

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// This file finds out from the recorded policies which people were removed, and which keys were retired.

// SameAs reports whether two policies say the same. An empty list is the same as none.
func (d PolicyDocument) SameAs(o PolicyDocument) bool {
	a, b := d.asRecorded(), o.asRecorded()
	return a != "" && a == b
}

func (d PolicyDocument) asRecorded() string {
	var read PolicyDocument
	data, err := op.Marshal(d)
	if err != nil || op.Unmarshal(data, &read) != nil {
		return ""
	}
	data, _ = op.Marshal(read) // it was just decoded
	return string(data)
}

// HasEnded reports whether the key is revoked or has expired at a time.
func (k Key) HasEnded(now time.Time) bool { return k.IsRevoked(now) || hasPassed(k.NotAfter, now) }

// EndsAt returns when the key expires or is revoked; zero if it has no end.
func (k Key) EndsAt() time.Time {
	end, _ := time.Parse(stampLayout, k.end())
	return end
}

// hasLeft reports whether the person is only listed because a role needs the name. All of their keys then expire at the moment of
// their revocation. That distinguishes them from a person who has lost their only phone. People also write this form by hand.
func (p Person) hasLeft(now time.Time) bool {
	return every(p.Keys, func(k Key) bool { return k.RevokedAt == k.NotAfter && k.HasEnded(now) })
}

// HasPerson reports whether a person is in the policy and hasn't left. Names are compared without regard to case.
func (d PolicyDocument) HasPerson(name string, now time.Time) bool {
	for known, p := range d.People {
		if strings.EqualFold(known, name) {
			return !p.hasLeft(now)
		}
	}
	return false
}

// hasKey reports whether any person has a key that hasn't ended.
func (d PolicyDocument) hasKey(fingerprint string, now time.Time) bool {
	for _, p := range d.People {
		if k, has := p.Key(fingerprint); has {
			return !k.HasEnded(now)
		}
	}
	return false
}

// A History is the recorded policies, oldest first.
type History []Loaded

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

// Removals has the people who were removed from the policy, by their names in lower case.
type Removals map[string]removal

type removal struct {
	at   time.Time
	keys []Key // that the person had
	back bool  // the newest policy has the name again
}

// Removals finds the removed people. A person who returns with a key that they had before was removed by mistake, and isn't
// listed. A policy without people, which a new installation begins with, removes no one.
func (h History) Removals() Removals {
	all := make(Removals)
	h = slices.DeleteFunc(slices.Clone(h), func(l Loaded) bool { return len(l.Policy.People) == 0 })
	for i := 1; i < len(h); i++ {
		before, after := h[i-1], h[i]
		// The command that wrote a time may have had a clock that is ahead of the service's.
		then, now := before.At.Add(MaxClockSkew), after.At.Add(MaxClockSkew)
		for name, person := range before.Policy.People {
			if before.Policy.HasPerson(name, then) && !after.Policy.HasPerson(name, now) {
				all[strings.ToLower(name)] = removal{at: after.At, keys: person.Keys}
			}
		}
		for name, r := range all {
			r.back = after.Policy.HasPerson(name, now)
			all[name] = r
			if r.back && slices.ContainsFunc(r.keys, func(k Key) bool { return after.Policy.hasKey(k.Fingerprint(), now) }) {
				delete(all, name)
			}
		}
	}
	return all
}

// End reports whether a person's removal ends a credential that was made at a time. If that time is unknown, the credential
// works again once the policy has the name again.
func (all Removals) End(person string, made time.Time) bool {
	r, removed := all[strings.ToLower(person)]
	if made.IsZero() {
		return removed && !r.back
	}
	return made.Before(r.at)
}
