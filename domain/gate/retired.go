package gate

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// This file finds out from the recorded policies who was removed, and which files are out of date.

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
func (k Key) HasEnded(now time.Time) bool {
	return slices.ContainsFunc([]string{k.RevokedAt, k.NotAfter}, func(end string) bool {
		at, err := time.Parse(time.RFC3339, end)
		return err == nil && !now.Before(at)
	})
}

// hasLeft reports whether the person is only listed because a role needs the name. All of their keys then expire at the moment of
// their revocation. That distinguishes them from a person who has lost their only phone, in a way that older versions can read.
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

// An Undoing says how a policy file would take back a change.
type Undoing struct {
	// Why completes the sentence "The file ...".
	Why string
	// Undone are the policies from that change on. There is at least one.
	Undone History
}

// UndoneBy returns the changes that a file would take back: it is a version that was replaced, or it has a person or a key that
// was retired.
func (h History) UndoneBy(file PolicyDocument, now time.Time) (all []Undoing) {
	// undoes adds an undoing if a statement was true of an earlier policy, and isn't of the newest.
	undoes := func(why string, isTrue func(PolicyDocument) bool) {
		for i, l := range slices.Backward(h) {
			if isTrue(l.Policy) {
				if i < len(h)-1 {
					all = append(all, Undoing{why, h[i+1:]})
				}
				return
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(file.People)) {
		if file.HasPerson(name, now) {
			undoes("would bring back "+name+", who was removed", func(d PolicyDocument) bool { return d.HasPerson(name, now) })
		}
		for _, k := range file.People[name].Keys {
			if fingerprint := k.Fingerprint(); !k.HasEnded(now) {
				undoes("would bring back a retired "+k.noun()+" of "+name,
					func(d PolicyDocument) bool { return d.hasKey(fingerprint, now) })
			}
		}
	}
	undoes("is a version that was replaced", file.SameAs)
	return all
}

// A Removal says when a person was last removed from the policy.
type Removal struct {
	At time.Time
	// Back means that the newest policy has the person again.
	Back bool
}

// Removals returns the people who were ever removed, by their names in lower case.
func (h History) Removals() map[string]Removal {
	all := make(map[string]Removal)
	for i := 1; i < len(h); i++ {
		before, after := h[i-1], h[i]
		for _, name := range namesOf(before.Policy.People, after.Policy.People) {
			key := strings.ToLower(name)
			// The command's clock may be ahead of the service's.
			had, has := before.Policy.HasPerson(name, before.At.Add(MaxClockSkew)), after.Policy.HasPerson(name, after.At.Add(MaxClockSkew))
			if removal, was := all[key]; was && has {
				all[key] = Removal{At: removal.At, Back: true}
			} else if had && !has {
				all[key] = Removal{At: after.At}
			}
		}
	}
	return all
}

// Ends reports whether the removal ends a credential that was made at a time. If that time is unknown, the credential works
// again once the person is back.
func (r Removal) Ends(made time.Time) bool {
	if made.IsZero() {
		return !r.At.IsZero() && !r.Back
	}
	return made.Before(r.At)
}
