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

// LoadObstacle returns why a policy file would undo the change of another instance than the given one. The result completes "The file
// ...", and is empty if it wouldn't. [History.CheckFile] also covers an instance's own changes.
func (h History) LoadObstacle(file PolicyDocument, instance string, now time.Time) op.Obstacle {
	byAnother := func(_ PolicyDocument, later Loaded) bool { return later.Instance != instance }
	if err := h.checkFile(file, now, byAnother); err != nil {
		return op.Because(err.Why)
	}
	if base, found := h.olderBaseOf(file); found && h.wasReplaced(base.SameAs, byAnother) {
		return op.Because(editOfReplaced)
	}
	return op.Obstacle{}
}

// Outdated is like LoadObstacle, but returns the obstacle's text.
func (h History) Outdated(file PolicyDocument, instance string, now time.Time) string {
	return h.LoadObstacle(file, instance, now).String()
}

// An OutdatedError means that a policy file would undo a change.
type OutdatedError struct {
	Why string // completes "The file ..."
}

func (e *OutdatedError) Error() string { return "the policy file " + e.Why }

// CheckFile returns an *OutdatedError if a policy file would bring back a person, a key, or a version that a stricter one has
// replaced. Such a file may come from a backup, so only a reload shows that people mean it.
func (h History) CheckFile(file PolicyDocument, now time.Time) error {
	// Going back to a stricter version undoes no restriction. Neither does a new installation, which begins with the template.
	stricter := func(earlier PolicyDocument, later Loaded) bool {
		onlyWeaker := every(Changes(earlier, later.Policy), func(c Change) bool { return c.Weaker }) && !earlier.IsWeakerThan(later.Policy)
		return !earlier.IsTemplate() && !later.Policy.IsTemplate() && !onlyWeaker && later.Policy.MayBeStricterThan(earlier)
	}
	if err := h.checkFile(file, now, stricter); err != nil {
		return err
	}
	if base, found := h.olderBaseOf(file); found && h.wasReplaced(base.SameAs, stricter) {
		// The base is only a guess, so the file must repeat one of its weaknesses.
		newest := h[len(h)-1].Policy
		inBase := Changes(newest, base)
		if slices.ContainsFunc(Changes(newest, file), func(c Change) bool { return c.Weaker && slices.Contains(inBase, c) }) {
			return &OutdatedError{editOfReplaced}
		}
	}
	return nil
}

const editOfReplaced = "is an edit of a version that was replaced"

// wasReplaced finds the newest policy for which isTrue holds, and reports whether counts accepts any policy after it.
func (h History) wasReplaced(isTrue func(PolicyDocument) bool, counts func(earlier PolicyDocument, later Loaded) bool) bool {
	for i, l := range slices.Backward(h) {
		if isTrue(l.Policy) {
			return slices.ContainsFunc(h[i+1:], func(later Loaded) bool { return counts(l.Policy, later) })
		}
	}
	return false
}

func (h History) checkFile(file PolicyDocument, now time.Time, counts func(PolicyDocument, Loaded) bool) *OutdatedError {
	undoes := func(isTrue func(PolicyDocument) bool) bool { return h.wasReplaced(isTrue, counts) }
	for _, name := range slices.Sorted(maps.Keys(file.People)) {
		if file.HasPerson(name, now) && undoes(func(d PolicyDocument) bool { return d.HasPerson(name, now) }) {
			return &OutdatedError{"would bring back " + name + ", who was removed"}
		}
		for _, k := range file.People[name].Keys {
			fingerprint := k.Fingerprint()
			if !k.HasEnded(now) && undoes(func(d PolicyDocument) bool { return d.hasKey(fingerprint, now) }) {
				return &OutdatedError{"would bring back a retired " + k.noun() + " of " + name}
			}
		}
	}
	if undoes(file.SameAs) {
		return &OutdatedError{"is a version that was replaced"}
	}
	return nil
}

// olderBaseOf returns the earlier policy from which a file was probably edited, unless that is the newest one. A file doesn't name
// its base, so the policy with the fewest differences counts. In a tie, the newest one only counts if the file doesn't weaken it.
func (h History) olderBaseOf(file PolicyDocument) (base PolicyDocument, found bool) {
	if len(h) == 0 || file.SameAs(h[len(h)-1].Policy) {
		return base, false
	}
	newest := h[len(h)-1].Policy
	fewest := len(Changes(newest, file))
	if file.IsWeakerThan(newest) {
		fewest++
	}
	for _, l := range slices.Backward(h) {
		if n := len(Changes(l.Policy, file)); n < fewest && !l.Policy.SameAs(newest) {
			base, found, fewest = l.Policy, true, n
		}
	}
	return base, found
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
