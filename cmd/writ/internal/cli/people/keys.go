package people

import (
	"fmt"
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

func (k listedKey) isValid(now time.Time) bool {
	return !config.WhyKeyDoesNotCount(now, k.Key).Exists()
}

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
	for _, k := range p.keysOf(person) { // so that every instance knows that the person has left: see gate.PolicyDocument.HasPerson
		end := strconv.Quote(k.RevokedAt)
		p.Set(end, "people", person, "keys", k.index, "not_after")
		if k.NotBefore >= k.RevokedAt { // it must be before not_after
			p.Set("", "people", person, "keys", k.index, "not_before")
		}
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
