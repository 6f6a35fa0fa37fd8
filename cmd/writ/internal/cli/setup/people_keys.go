package setup

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/gate"
)

// A listedKey is one of a person's keys in the policy file.
type listedKey struct {
	gate.Key

	index       int
	fingerprint string
}

func (k listedKey) String() string { return kindOfKey(k.Format) + " " + shortKey(k.fingerprint) }

func (k listedKey) isValid(now time.Time) bool { return config.WhyKeyDoesNotCount(now, k.Key) == "" }

func (k listedKey) isRevoked(now time.Time) bool {
	at, err := time.Parse(time.RFC3339, k.RevokedAt)
	return err == nil && !now.Before(at)
}

func listKeys(p gate.Person) []listedKey {
	keys := make([]listedKey, len(p.Keys))
	for i, k := range p.Keys {
		parsed, _ := config.ParseKey(k) // the policy has compiled
		keys[i] = listedKey{Key: k, index: i, fingerprint: parsed.Fingerprint}
	}
	return keys
}

func (p policyDraft) keysOf(person string) []listedKey { return listKeys(p.Document().People[person]) }

// spellingOf returns a name as the policy spells it.
func (p policyDraft) spellingOf(person string) string {
	for known := range p.Document().People {
		if strings.EqualFold(known, person) {
			return known
		}
	}
	return person
}

// chooseKey returns the key whose fingerprint begins with the argument. Without one, it returns the only key that isn't revoked.
func chooseKey(person string, keys []listedKey, args []string, now time.Time) (listedKey, error) {
	fitting := slices.DeleteFunc(slices.Clone(keys), func(k listedKey) bool {
		if len(args) == 0 {
			return k.isRevoked(now)
		}
		start := strings.TrimPrefix(strings.TrimSpace(args[0]), fingerprintPrefix)
		return start == "" || !strings.HasPrefix(k.fingerprint, fingerprintPrefix+start)
	})
	if len(args) == 0 && len(fitting) == 0 {
		return keys[len(keys)-1], nil // all are revoked, but the service may not know that
	}
	if len(fitting) == 1 {
		return fitting[0], nil
	}
	var commands []string
	for _, k := range keys {
		if !k.isRevoked(now) {
			commands = append(commands, fmt.Sprintf("\n  writ people revoke %s %s    # %s",
				person, shortKey(k.fingerprint), kindOfKey(k.Format)))
		}
	}
	return listedKey{}, console.Usagef("name exactly one key of %s; writ people shows when each was last used%s",
		person, strings.Join(commands, ""))
}

// revoke revokes a key from now on, unless it is revoked already. The key stays listed, so that it can't be added again
// by mistake.
func (p policyDraft) revoke(person string, k listedKey, now time.Time) {
	if !k.isRevoked(now) {
		p.Set(strconv.Quote(now.UTC().Format(time.RFC3339)), "people", person, "keys", k.index, "revoked_at")
	}
}

// removePerson removes a person, and returns the roles that would be invalid without them. Those keep the name, because
// lowering a quorum would let fewer people destroy. The person's keys are then revoked.
func (p policyDraft) removePerson(person string, now time.Time) (kept []string) {
	doc := p.Document()
	for _, role := range rolesOf(doc, person) {
		if !p.tryRemove("roles", role, "holders", slices.Index(doc.Roles[role].Holders, person)) {
			kept = append(kept, role)
		}
	}
	if len(kept) == 0 && p.tryRemove("people", person) {
		return nil
	}
	for _, k := range p.keysOf(person) {
		p.revoke(person, k, now)
	}
	return kept
}

// tryRemove removes a value if the policy stays valid.
func (p policyDraft) tryRemove(path ...any) bool {
	before := *p.Draft
	p.Set("", path...)
	if p.Check() != nil {
		*p.Draft = before
		return false
	}
	return true
}

// newShortages describes the roles that could be met before the changes, and can't afterwards.
func (p policyDraft) newShortages(now time.Time) []string {
	file, err := config.ParsePolicy(p.Path, []byte(p.Before))
	if err != nil {
		return nil // readPolicyDraft has parsed it
	}
	before, after := file.Document, p.Document()
	var all []string
	for _, shortage := range shortages(after, now) {
		if !slices.Contains(shortages(before, now), shortage) {
			all = append(all, shortage+", so it can no longer be met")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after.Roles)) {
		role, able := after.Roles[name], ableHolders(after, name, now)
		if !role.RequesterCounts && len(able) == role.Quorum && len(ableHolders(before, name, now)) > role.Quorum {
			all = append(all,
				fmt.Sprintf("role %s can no longer be met for requests of %s, because another person must approve them",
					name, strings.Join(able, " or ")))
		}
	}
	return all
}

func shortages(doc gate.PolicyDocument, now time.Time) []string {
	policy, err := gate.Compile(doc, 1)
	if err != nil {
		return nil // check reports it
	}
	return policy.Shortages(now)
}

// ableHolders returns the holders of a role who have a valid key.
func ableHolders(doc gate.PolicyDocument, role string, now time.Time) []string {
	return slices.DeleteFunc(slices.Clone(doc.Roles[role].Holders), func(holder string) bool {
		return !slices.ContainsFunc(listKeys(doc.People[holder]), func(k listedKey) bool { return k.isValid(now) })
	})
}
