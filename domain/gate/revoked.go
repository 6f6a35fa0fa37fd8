package gate

import (
	"slices"
	"time"
)

// revoked_at is compared with the clock, so on its own, it lets a key count again if the clock goes back. Commands that revoke a key
// at once therefore also set not_before to one second before the key's end. That leaves it no time to count.
//
// The manual shows this form, and recorded policies have it. not_before must be before not_after, which is why one second remains.

// LastSecond returns the not_before that revokes a key at any time. The key must have an end.
func (k Key) LastSecond() string { return k.EndsAt().Add(-time.Second).Format(stampLayout) }

// IsAlwaysRevoked reports whether the key is revoked whatever the clock says.
func (k Key) IsAlwaysRevoked() bool { return k.RevokedAt != "" && k.NotBefore >= k.LastSecond() }

// IsRevoked reports whether the key is revoked at a time.
func (k Key) IsRevoked(now time.Time) bool { return k.IsAlwaysRevoked() || hasPassed(k.RevokedAt, now) }

func hasPassed(stamp string, now time.Time) bool {
	at, err := time.Parse(time.RFC3339, stamp)
	return err == nil && !now.Before(at)
}

// WithDatedRevocations returns a copy of the policy in which each revoked key counts until its revoked_at. It is for judging past
// decisions by today's policy, and never for new ones.
func (d PolicyDocument) WithDatedRevocations() PolicyDocument {
	people := make(map[string]Person, len(d.People))
	for name, person := range d.People {
		person.Keys = slices.Clone(person.Keys)
		for i, k := range person.Keys {
			if k.RevokedAt != "" && k.NotBefore == k.LastSecond() {
				person.Keys[i].NotBefore = ""
			}
		}
		people[name] = person
	}

	d.People = people
	return d
}
