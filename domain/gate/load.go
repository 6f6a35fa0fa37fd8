package gate

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/internal/region"
	"github.com/writ-pve/writ/domain/op"
)

// An Occasion is a start, a takeover or a restore. The policy file may then come from a backup or from a standby that missed a
// change. Only a reload shows that people mean it.
type Occasion struct {
	Now time.Time
	// Instance is the instance that has the file. It is empty if no other instance can share the ledger.
	Instance string
	// Agreed means that a command wrote the file while the newest policy was in force.
	Agreed bool
	// Lost is a policy that a restore has taken from the ledger; nil if there is none.
	Lost *Loaded
	// Retired are keys that people have retired, according to the host's traces. After a restore, no recorded policy may have them.
	Retired []RetiredKey
}

// An OutdatedError means that a policy file would undo a change.
type OutdatedError struct {
	Why string // completes "The file ..."
}

func (e *OutdatedError) Error() string { return "the policy file " + e.Why }

const (
	replacedVersion = "is a version that was replaced"
	editOfReplaced  = "is an edit of a version that was replaced"
	bringsBack      = "would bring back what people have withdrawn (%s)"
)

// CheckLoad decides whether a valid policy file loads. If it doesn't, the result is an *OutdatedError. Standing orders and a freeze
// don't matter, because they can change while the policy stays. testdata/load.txt has examples.
func (h History) CheckLoad(file PolicyDocument, on Occasion) error {
	var why op.Obstacle
	if on.Instance != "" {
		why = h.LoadObstacle(file, on.Instance, on.Now)
	}

	// The lost policy is the newest, unless people have changed the policy in the copy since.
	lostIsNewest := on.Lost != nil && every(h, func(l Loaded) bool { return l.At.Before(on.Lost.At) })
	if !why.Exists() && !on.Agreed && !lostIsNewest {
		why = h.withdrawnIn(file, on.Now)
	}

	if lost := on.Lost; lost != nil && !why.Exists() {
		earlier := slices.DeleteFunc(slices.Clone(h), func(l Loaded) bool { return l.At.After(lost.At) })
		why = append(earlier, *lost).withdrawnIn(file, on.Now)
		if !why.Exists() && file.MayUndo(lost.Policy, on.Now) {
			why = op.Because("allows more than the lost policy")
		}
	}

	if !why.Exists() && !on.Agreed {
		why = h.retiredIn(file, on)
	}

	if why.Exists() {
		return &OutdatedError{why.String()}
	}
	return nil
}

// CheckFile is CheckLoad for the start of a lone instance.
func (h History) CheckFile(file PolicyDocument, now time.Time) error {
	return h.CheckLoad(file, Occasion{Now: now})
}

// retiredIn names a retired key that the file has, and that people haven't put in force again.
func (h History) retiredIn(file PolicyDocument, on Occasion) op.Obstacle {
	var newest PolicyDocument
	if on.Lost != nil {
		newest = on.Lost.Policy
	} else if len(h) > 0 {
		newest = h[len(h)-1].Policy
	}
	for _, name := range slices.Sorted(maps.Keys(file.People)) {
		for _, k := range file.People[name].Keys {
			isRetired := slices.ContainsFunc(on.Retired, func(r RetiredKey) bool { return r.Tag == k.Tag() })
			if isRetired && !k.HasEnded(on.Now) && !newest.hasKey(k.Fingerprint(), on.Now) {
				return bringsBackKey(k, name)
			}
		}
	}
	return op.Obstacle{}
}

func bringsBackKey(k Key, person string) op.Obstacle {
	return op.Because("would bring back a retired " + k.noun() + " of " + person)
}

// withdrawnIn names a permission that the file would bring back from an earlier policy. Any other added permission is a new edit.
func (h History) withdrawnIn(file PolicyDocument, now time.Time) op.Obstacle {
	// A new installation begins with the template, which withdraws nothing.
	h = slices.DeleteFunc(slices.Clone(h), func(l Loaded) bool { return l.Policy.IsTemplate() })
	if len(h) == 0 {
		return op.Obstacle{}
	}

	newest := h[len(h)-1].Policy
	if !file.gainsOver(newest, now) {
		return op.Obstacle{}
	}
	if why := h.undoneBy(file, now, func(Loaded) bool { return true }); why.Exists() {
		return why
	}

	gains := slices.DeleteFunc(editsOf(newest, file), func(e edit) bool { return !e.appliedTo(newest).gainsOver(newest, now) })
	for _, l := range slices.Backward(h) {
		for _, back := range editsOf(newest, l.Policy) {
			if slices.ContainsFunc(gains, func(e edit) bool { return e.text == back.text }) {
				return op.Becausef(bringsBack, strings.TrimSuffix(back.text, "."))
			}
		}
	}

	// Edits of an old file's people or lifetimes must not hide its rules.
	for _, view := range []func(PolicyDocument) Powers{
		func(d PolicyDocument) Powers { return d.powers(now) },
		func(d PolicyDocument) Powers { return d.withPeopleOf(file).powers(now) },
		func(d PolicyDocument) Powers { return d.withPeopleOf(file).powers(now).withoutLifetimes() },
	} {
		if why := h.withdrawnPower(file, view); why.Exists() {
			return why
		}
	}
	return op.Obstacle{}
}

// withdrawnPower names an earlier power or role that a file brings back. It compares all policies through a view.
func (h History) withdrawnPower(file PolicyDocument, view func(PolicyDocument) Powers) op.Obstacle {
	newest := h[len(h)-1].Policy
	inForce := view(newest)
	gained := view(file).beyond(inForce)
	for _, l := range slices.Backward(h) {
		for _, old := range view(l.Policy) {
			if gained.bringBack(old, inForce) {
				return op.Becausef(bringsBack, old)
			}
		}
		for _, p := range gained {
			_, had := l.Policy.Roles[p.role]
			if _, has := newest.Roles[p.role]; had && !has {
				return op.Becausef(bringsBack, "the role "+p.role)
			}
		}
	}
	return op.Obstacle{}
}

// bringBack reports whether the powers have the demands of an old one for any target that it has lost.
func (all Powers) bringBack(old power, inForce Powers) bool {
	same := all.where(func(p power) bool { return p.demandsAllOf(old) && old.demandsAllOf(p) })
	if len(same) == 0 || inForce.include(old) {
		return false
	}
	returning := region.And(old.region(), region.Any(same, power.region))
	return !region.Any(inForce.where(old.demandsAllOf), power.region).Contains(returning)
}

func (all Powers) withoutLifetimes() Powers {
	all = slices.Clone(all)
	for i := range all {
		all[i].signers.lifetime, all[i].signers.skew = 0, 0
	}
	return all
}

// withPeopleOf returns the policy with the people, keys and holders of another one.
func (d PolicyDocument) withPeopleOf(other PolicyDocument) PolicyDocument {
	d = d.withOwnMaps()
	maps.Copy(d.People, other.People)
	for name, role := range d.Roles {
		if same, has := other.Roles[name]; has {
			role.Holders = same.Holders
			d.Roles[name] = role
		}
	}
	return d
}

// LoadObstacle returns why a policy file would undo the change of another instance than the given one. The result completes "The file
// ...", and is empty if it wouldn't. [History.CheckLoad] also covers an instance's own changes.
func (h History) LoadObstacle(file PolicyDocument, instance string, now time.Time) op.Obstacle {
	if len(h) == 0 || file.SameAs(h[len(h)-1].Policy) {
		return op.Obstacle{}
	}
	// An instance that records the same policy again has changed nothing.
	h = slices.CompactFunc(slices.Clone(h), func(a, b Loaded) bool { return a.Policy.SameAs(b.Policy) })
	byAnother := func(later Loaded) bool { return later.Instance != instance }
	why := h.undoneBy(file, now, byAnother)
	if !why.Exists() && h.wasReplaced(h.baseOf(file).SameAs, byAnother) {
		return op.Because(editOfReplaced)
	}
	return why
}

// wasReplaced finds the newest policy that matches, and reports whether a later policy is a replacement for it.
func (h History) wasReplaced(matches func(PolicyDocument) bool, isReplacement func(later Loaded) bool) bool {
	for i, l := range slices.Backward(h) {
		if matches(l.Policy) {
			return slices.ContainsFunc(h[i+1:], isReplacement)
		}
	}
	return false
}

// undoneBy names a person, key or version that a replacement has removed, and that the file would bring back.
func (h History) undoneBy(file PolicyDocument, now time.Time, isReplacement func(later Loaded) bool) op.Obstacle {
	undoes := func(matches func(PolicyDocument) bool) bool {
		return matches(file) && h.wasReplaced(matches, isReplacement)
	}
	for _, name := range slices.Sorted(maps.Keys(file.People)) {
		if undoes(func(d PolicyDocument) bool { return d.HasPerson(name, now) }) {
			return op.Because("would bring back " + name + ", who was removed")
		}
		for _, k := range file.People[name].Keys {
			if fingerprint := k.Fingerprint(); undoes(func(d PolicyDocument) bool { return d.hasKey(fingerprint, now) }) {
				return bringsBackKey(k, name)
			}
		}
	}
	if undoes(file.SameAs) {
		return op.Because(replacedVersion)
	}
	return op.Obstacle{}
}

// baseOf returns the policy from which a file was probably edited. A file doesn't name its base, so the policy with the fewest
// differences counts. In a tie, the newest one only counts if the file doesn't weaken it.
func (h History) baseOf(file PolicyDocument) PolicyDocument {
	newest := h[len(h)-1].Policy
	base, fewest := newest, len(editsOf(newest, file))
	if file.IsWeakerThan(newest) {
		fewest++
	}
	for _, l := range slices.Backward(h) {
		if n := len(editsOf(l.Policy, file)); n < fewest && !l.Policy.SameAs(newest) {
			base, fewest = l.Policy, n
		}
	}
	return base
}
